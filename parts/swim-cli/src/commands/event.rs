//! `swim event`: sends a user event.

use std::io::Read as _;

use swim_admin::payload::{MAX_PAYLOAD, PayloadBody};
use swim_admin::routes::send_event::{EventRequest, SentBody};

use crate::client::Client;
use crate::output;
use crate::output::failure::{Failure, cannot};

/// Send a user event to all members.
#[derive(clap::Args)]
#[command(after_help = "Example: swim event deploy v1.2")]
pub struct Args {
    /// Name of the event.
    name: String,
    /// Content of the event; `-` reads it from standard input.
    payload: Option<String>,
    #[command(flatten)]
    client: Client,
}

/// Sends the event and prints a confirmation.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let PayloadBody { payload, payload_base64 } = read_payload(args.payload.as_deref())?;
    let request = EventRequest { name: args.name.clone(), payload, payload_base64 };
    let body = args.client.post("/v1/event", &request).map_err(with_payload_limit)?;
    body.print(|body: &SentBody| {
        format!("sent {} ({} bytes)", output::printable(&body.name), body.bytes)
    })
}

/// Reads the payload that an argument specifies.
pub(crate) fn read_payload(argument: Option<&str>) -> Result<PayloadBody, Failure> {
    let bytes = match argument {
        Some("-") => {
            let mut bytes = Vec::new();
            // Reads one byte more than the maximum, to detect a payload that is too long.
            let mut input = std::io::stdin().take(MAX_PAYLOAD as u64 + 1);
            input
                .read_to_end(&mut bytes)
                .map_err(cannot("read the payload from standard input"))?;
            bytes
        }
        Some(text) => text.as_bytes().to_vec(),
        None => Vec::new(),
    };
    if bytes.len() > MAX_PAYLOAD {
        return Err(Failure::Usage(too_large()));
    }
    Ok(PayloadBody::new(bytes))
}

/// Names the limit of a payload. Only a program that embeds a node can raise it, up to
/// [`MAX_PAYLOAD`].
fn too_large() -> String {
    let limit = swim_cluster::Options::default().event_limit;
    format!("the payload is above the limit of an agent, {limit} bytes")
}

/// Replaces the limit of a request body, which is far above that of the payload in it.
pub(crate) fn with_payload_limit(failure: Failure) -> Failure {
    match failure {
        Failure::Failed(why) if why.starts_with("a body of ") => Failure::Failed(too_large()),
        other => other,
    }
}

/// Maximum number of characters of a payload in a list.
const MAX_LENGTH_IN_LIST: usize = 200;

/// Formats a payload for a list. A long payload is shortened and followed by its length.
pub(crate) fn shortened_payload(payload: &PayloadBody) -> String {
    let text = payload_text(payload);
    let Some((end, _)) = text.char_indices().nth(MAX_LENGTH_IN_LIST) else { return text };
    let bytes = match (&payload.payload, &payload.payload_base64) {
        (Some(text), _) => text.len(),
        (None, Some(encoded)) => encoded.len() / 4 * 3,
        (None, None) => 0,
    };
    format!("{}\u{2026} ({bytes} bytes)", &text[..end])
}

/// Formats a payload.
pub(crate) fn payload_text(payload: &PayloadBody) -> String {
    match (&payload.payload, &payload.payload_base64) {
        (Some(text), _) => output::printable(text).into_owned(),
        (None, Some(encoded)) => format!("base64:{}", output::printable(encoded)),
        (None, None) => String::new(),
    }
}
