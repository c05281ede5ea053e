//! [`Operation`]: the description of one route.

use schemars::JsonSchema;
use serde_json::{Value, json};
use swim_util::right::Right;

use crate::auth::Needs;
use crate::body::{MAX_LARGE_BODIES, USUAL_LIMIT};
use crate::openapi::responses::{Content, Errors};
use crate::openapi::schemas::{SchemaOf, Schemas, reference};

/// The description of one route. All texts are Markdown.
///
/// The errors that follow from a query, a body or authentication are added for you.
#[must_use]
#[derive(Default)]
pub(crate) struct Operation {
    /// The fields that need no schemas.
    fields: Value,
    parameters: Vec<Value>,
    query: Option<SchemaOf>,
    body: Option<SchemaOf>,
    is_body_large: bool,
    /// The description and the content of status 200.
    success: Option<(&'static str, Content)>,
    errors: Errors,
    /// Whether it needs no token.
    pub(super) is_open: bool,
}

impl Operation {
    /// Starts a description. Generated clients name a function after `id`, and group their
    /// functions by `tag`.
    pub(crate) fn new(tag: &str, id: &str, summary: &str) -> Self {
        let fields = json!({ "tags": [tag], "operationId": id, "summary": summary });
        Self { fields, ..Self::default() }
    }

    /// Sets the clients that may use the route.
    pub(crate) fn needs(mut self, Needs { right, allows_other_users }: Needs) -> Self {
        self.is_open = right == Right::Open;
        if right > Right::Read {
            let cause = format!("The token has too few rights: {}.", right.requirement());
            self.errors.add(403, &cause);
        }
        if !allows_other_users {
            let cause = "The agent has no token, and the client is neither root nor its user.";
            self.errors.add(403, cause);
        }
        self
    }

    /// Adds what a user must know beyond the summary.
    pub(crate) fn details(mut self, text: &str) -> Self {
        self.fields["description"] = json!(text);
        self
    }

    /// Adds a query parameter for each field of a struct.
    pub(crate) fn query<T: JsonSchema>(mut self) -> Self {
        self.query = Some(T::json_schema);
        self.error(400, "A parameter is missing, unknown or invalid.")
    }

    /// Adds a parameter that is no field of a struct. `place` is `path`, `query` or `header`.
    pub(crate) fn parameter(mut self, place: &str, name: &str, text: &str, schema: Value) -> Self {
        self.parameters.push(json!({
            "name": name,
            "in": place,
            "required": place == "path",
            "description": text,
            "schema": schema,
        }));
        self
    }

    /// Adds the body that `RequestBody<T>` or `SecretBody<T>` reads.
    pub(crate) fn body<T: JsonSchema>(self) -> Self {
        Self { body: Some(reference::<T>), ..self }
    }

    /// Adds the body that `LargeBody<T>` reads.
    pub(crate) fn large_body<T: JsonSchema>(self) -> Self {
        Self { is_body_large: true, ..self.body::<T>() }
    }

    /// Sets the successful response to JSON.
    pub(crate) fn json<T: JsonSchema>(self, text: &'static str) -> Self {
        Self { success: Some((text, Content::Json(reference::<T>))), ..self }
    }

    /// Sets the successful response to lines of JSON.
    pub(crate) fn json_lines<T: JsonSchema>(self, text: &'static str) -> Self {
        Self { success: Some((text, Content::JsonLines(reference::<T>))), ..self }
    }

    /// Sets the successful response to server-sent events.
    pub(crate) fn events<T: JsonSchema>(self, text: &'static str) -> Self {
        Self { success: Some((text, Content::Events(reference::<T>))), ..self }
    }

    /// Sets the successful response to text or bytes in one of these media types.
    pub(crate) fn content(self, media_types: &'static [&'static str], text: &'static str) -> Self {
        Self { success: Some((text, Content::Other(media_types))), ..self }
    }

    /// Adds one cause of an error status.
    pub(crate) fn error(mut self, status: u16, cause: &str) -> Self {
        self.errors.add(status, cause);
        self
    }

    /// Adds the error of a request body above the usual size limit.
    pub(crate) fn body_limit_error(self) -> Self {
        self.error(413, &too_large(USUAL_LIMIT))
    }

    pub(super) fn into_json(self, schemas: &mut Schemas, large_body_limit: usize) -> Value {
        let Self {
            mut fields,
            mut parameters,
            query,
            body,
            is_body_large,
            success,
            mut errors,
            is_open,
        } = self;
        if let Some(query) = query {
            parameters.extend(schemas.query_parameters(query));
        }
        if !parameters.is_empty() {
            fields["parameters"] = Value::Array(parameters);
        }
        if let Some(body) = body {
            fields["requestBody"]["required"] = json!(true);
            fields["requestBody"]["content"]["application/json"]["schema"] = schemas.request(body);
            errors.add_for_json();
            errors.add(413, &too_large(if is_body_large { large_body_limit } else { USUAL_LIMIT }));
        }
        if is_body_large {
            let cause = format!(
                "The agent is already reading {MAX_LARGE_BODIES} bodies above {USUAL_LIMIT} bytes."
            );
            errors.add(503, &cause);
        }
        errors.add_common(is_open);
        fields["responses"] = errors.into_json(schemas);
        if let Some((text, content)) = success {
            let content = content.into_json(schemas);
            fields["responses"]["200"] = json!({ "description": text, "content": content });
        }
        fields
    }
}

fn too_large(limit: usize) -> String {
    format!("The body is larger than {limit} bytes.")
}
