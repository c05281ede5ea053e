//! Describes responses: the content of a success, and the errors that operations share.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::error::ErrorBody;
use crate::openapi::schemas::{SchemaOf, Schemas, reference};

/// The body of a successful response.
pub(super) enum Content {
    Json(SchemaOf),
    /// One JSON value in each line.
    JsonLines(SchemaOf),
    /// Server-sent events with JSON as their data.
    Events(SchemaOf),
    /// Anything else, in one of these media types.
    Other(&'static [&'static str]),
}

impl Content {
    /// Returns the schemas by media type.
    ///
    /// OpenAPI 3.1 cannot describe a sequence. By convention, the schema is that of one item.
    pub(super) fn into_json(self, schemas: &mut Schemas) -> Value {
        let mut content = json!({});
        match self {
            Self::Json(body) => content["application/json"]["schema"] = schemas.response(body),
            Self::JsonLines(line) => {
                content["application/x-ndjson"]["schema"] = schemas.response(line);
            }
            Self::Events(data) => {
                content["text/event-stream"]["schema"] = json!({
                    "description": "One server-sent event.",
                    "type": "object",
                    "required": ["data"],
                    "properties": {
                        "data": {
                            "type": "string",
                            "contentMediaType": "application/json",
                            "contentSchema": schemas.response(data),
                        },
                    },
                });
            }
            Self::Other(media_types) => {
                for media_type in media_types {
                    content[media_type]["schema"] = json!({ "type": "string" });
                }
                if let Some(bytes) = content.get_mut("application/octet-stream") {
                    bytes["schema"]["format"] = json!("binary");
                }
            }
        }
        content
    }
}

/// The causes of each error status, as sentences.
#[derive(Default)]
pub(super) struct Errors(BTreeMap<u16, Vec<String>>);

impl Errors {
    pub(super) fn add(&mut self, status: u16, cause: &str) {
        self.0.entry(status).or_default().push(cause.to_owned());
    }

    /// Adds the errors of a request with a JSON body.
    pub(super) fn add_for_json(&mut self) {
        self.add(400, "The body is not JSON in UTF-8.");
        self.add(415, "The content type is not `application/json`.");
        self.add(422, "A field is missing or unknown, or has the wrong type.");
    }

    /// Adds the errors that any request can get.
    pub(super) fn add_common(&mut self, is_open: bool) {
        self.add(400, "The header `Host` is missing or invalid.");
        if !is_open {
            self.add(401, "The agent has a token, and the request has none or another one.");
        }
        self.add(403, "A web page of another origin has sent the request.");
        self.add(403, "The agent has no token, and `Host` is a DNS name that is not listed.");
        self.add(503, "The agent is stopping.");
    }

    /// Returns the responses by status.
    pub(super) fn into_json(self, schemas: &mut Schemas) -> Value {
        let content = Content::Json(reference::<ErrorBody>).into_json(schemas);
        let mut responses = json!({});
        for (status, causes) in self.0 {
            let description = match causes.as_slice() {
                [cause] => cause.clone(),
                _ => format!("One of these:\n\n- {}", causes.join("\n- ")),
            };
            let mut response = json!({ "description": description, "content": content });
            if status == 401 {
                response["headers"]["WWW-Authenticate"] = json!({
                    "description": "The challenge of the scheme `Bearer`.",
                    "required": true,
                    "schema": { "type": "string" },
                });
            } else if status == 503 {
                response["headers"]["Retry-After"] = json!({
                    "description": "Seconds after which a retry is likely to succeed, if known.",
                    "schema": { "type": "integer" },
                });
            }
            responses[status.to_string()] = response;
        }
        responses
    }
}
