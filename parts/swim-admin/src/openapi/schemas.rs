//! Derives the JSON schemas of parameters and bodies from their Rust types.

use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform as _};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

/// The place of the schemas in the document.
const COMPONENTS: &str = "/components/schemas";

/// Returns the schema of one type.
pub(super) type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

/// Returns a reference to the schema of a type, and records that schema in the generator.
pub(super) fn reference<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    generator.subschema_for::<T>()
}

/// The schemas that the operations refer to.
///
/// Requests and responses need a generator each. A field with a default is optional in a request,
/// but a response always has it. So no type may be used for both.
pub(super) struct Schemas {
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

impl Schemas {
    pub(super) fn new() -> Self {
        let mut settings = SchemaSettings::draft2020_12();
        settings.definitions_path = COMPONENTS.into();
        Self {
            requests: settings.clone().for_deserialize().into_generator(),
            responses: settings.for_serialize().into_generator(),
        }
    }

    pub(super) fn request(&mut self, schema_of: SchemaOf) -> Value {
        schema_of(&mut self.requests).to_value()
    }

    pub(super) fn response(&mut self, schema_of: SchemaOf) -> Value {
        schema_of(&mut self.responses).to_value()
    }

    /// Returns a query parameter for each field of a struct.
    pub(super) fn query_parameters(&mut self, schema_of: SchemaOf) -> Vec<Value> {
        let mut query = schema_of(&mut self.requests);
        RecursiveTransform(simplify).transform(&mut query);
        let query = query.to_value();
        let required = query["required"].as_array().cloned().unwrap_or_default();
        let mut parameters = Vec::new();
        for (name, mut schema) in query["properties"].as_object().cloned().unwrap_or_default() {
            // An `Option` has the type `[T, "null"]`, but a query cannot express `null`.
            if schema["type"].is_array() {
                schema["type"] = schema["type"][0].take();
            }
            let description = schema.as_object_mut().and_then(|it| it.remove("description"));
            parameters.push(json!({
                "name": name,
                "in": "query",
                "required": required.contains(&json!(name)),
                "description": description,
                "schema": schema,
            }));
        }
        parameters
    }

    /// Returns all schemas by name.
    pub(super) fn into_components(mut self) -> Map<String, Value> {
        let mut components = self.requests.take_definitions(false);
        let mut responses = self.responses.take_definitions(false);
        for schema in responses.values_mut().flat_map(<&mut Schema>::try_from) {
            RecursiveTransform(remove_default).transform(schema);
        }
        components.append(&mut responses);
        for schema in components.values_mut().flat_map(<&mut Schema>::try_from) {
            RecursiveTransform(simplify).transform(schema);
        }
        let mut variants = Map::new();
        for schema in components.values_mut() {
            merge_constants(schema);
            extract_variants(schema, &mut variants);
        }
        components.append(&mut variants);
        components
    }
}

/// Replaces a `oneOf` of constant texts by an `enum`. Some generated clients accept only the first
/// of the constants.
fn merge_constants(schema: &mut Value) {
    let Some(schema) = schema.as_object_mut() else { return };
    let Some(Value::Array(variants)) = schema.get("oneOf") else { return };
    let mut description =
        schema.get("description").and_then(Value::as_str).unwrap_or("").to_owned();
    let mut names = Vec::new();
    for variant in variants {
        let Some(name) = variant["const"].as_str() else { return };
        let meaning = variant["description"].as_str().unwrap_or_default();
        description = format!("{description}\n\n`{name}`: {meaning}");
        names.push(json!(name));
    }
    schema.remove("oneOf");
    schema.insert("type".to_owned(), json!("string"));
    schema.insert("enum".to_owned(), Value::Array(names));
    schema.insert("description".to_owned(), json!(description));
}

/// Makes each variant of a `oneOf` that has a title a schema of that name. Some generators fail on
/// objects that are defined in place.
fn extract_variants(schema: &mut Value, extracted: &mut Map<String, Value>) {
    let Some(Value::Array(variants)) = schema.get_mut("oneOf") else { return };
    for variant in variants {
        let Some(name) = variant["title"].as_str().map(str::to_owned) else { continue };
        let reference = json!({ "$ref": format!("#{COMPONENTS}/{name}") });
        extracted.insert(name, std::mem::replace(variant, reference));
    }
}

/// The defaults of responses exist only for the commands, which read them.
fn remove_default(schema: &mut Schema) {
    schema.remove("default");
}

/// Removes the traces of Rust from one schema.
fn simplify(schema: &mut Schema) {
    // OpenAPI has only signed formats. For others, some generators choose 32 bits.
    let maximum = schema.get("maximum").and_then(Value::as_u64);
    if maximum.is_some_and(|maximum| i64::try_from(maximum).is_err()) {
        schema.remove("format");
    }
    if let Some(Value::String(format)) = schema.get_mut("format") {
        match format.as_str() {
            "uint8" | "uint16" => "int32".clone_into(format),
            "uint" | "uint32" | "uint64" => "int64".clone_into(format),
            _ => {}
        }
    }
    if let Some(Value::String(description)) = schema.get_mut("description") {
        *description = description.replace('\n', " ");
    }
    if schema.get("default") == Some(&Value::Null) {
        schema.remove("default");
    }
}
