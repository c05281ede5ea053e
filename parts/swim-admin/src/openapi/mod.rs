//! Builds the OpenAPI 3.1 description of the HTTP API.
//!
//! The schemas are derived from the types that the routes parse and serialize, so the comments of
//! these types are public text. Clients are generated from the IDs of operations and the names of
//! schemas: do not rename them. `.ci/agents/openapi` compares the description with a running agent.

mod operation;
mod responses;
mod schemas;

use axum::http::Method;
use serde_json::{Value, json};

pub(crate) use operation::Operation;
use schemas::Schemas;

use crate::{Admin, body};

/// Name of the security scheme.
const TOKEN: &str = "token";

const INTRODUCTION: &str = "\
The HTTP API of one swim agent. This description lists the operations that this agent has.

- Request bodies are JSON in UTF-8, and must not have unknown fields.
- Integers must be written without a fraction: `1`, not `1.0`.
- Later versions may add fields to responses. Ignore those that you do not know.
- Limits for the length of a text count its bytes in UTF-8.
- Incarnations are decimal strings, because they exceed the integers of JavaScript.
- Each `GET` also works as `HEAD`. `OPTIONS` gets 204, and any other method 405. Both responses \
have the header `Allow`.

The files of the web page are not described here. Neither is the API for Consul's clients, \
which has its own port (`consul_listen`). Consul's documentation describes it.";

/// Returns the description of these operations, each with its method and path.
///
/// `prefix` is the path below which a service has mounted the API. It is empty in the program.
pub(crate) fn document(
    admin: &Admin,
    prefix: &str,
    operations: Vec<(Method, &str, Operation)>,
) -> Value {
    let (mut paths, mut schemas) = (json!({}), Schemas::new());
    for (method, path, operation) in operations {
        let is_open = operation.is_open;
        let mut operation = operation.into_json(&mut schemas, body::large_limit(admin));
        // An empty requirement makes the token optional. So a client that is generated from an
        // agent without a token also works with agents that have one.
        if is_open || admin.settings.access.borrow().tokens.is_none() {
            operation["security"] = json!([{}, { TOKEN: [] }]);
        } else {
            operation["security"] = json!([{ TOKEN: [] }]);
        }
        paths[path][method.as_str().to_ascii_lowercase()] = operation;
    }
    let url = if prefix.is_empty() { "/" } else { prefix };
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "swim",
            "version": env!("CARGO_PKG_VERSION"),
            "description": INTRODUCTION,
            "license": { "name": "MIT or Apache 2.0", "identifier": env!("CARGO_PKG_LICENSE") },
        },
        "servers": [{ "url": url }],
        "paths": paths,
        "components": {
            "schemas": schemas.into_components(),
            "securitySchemes": {
                TOKEN: {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "The text of one of the agent's token files, or the token \
                        that a service has passed to `AdminApi::new`.",
                },
            },
        },
    })
}
