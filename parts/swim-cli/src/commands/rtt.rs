//! `swim rtt`: shows the round-trip time between two members.

use swim_admin::routes::rtt::RttBody;

use crate::client::Client;
use crate::output;
use crate::output::failure::Failure;

/// Show the round-trip time between two members, measured or estimated.
#[derive(clap::Args)]
pub struct Args {
    /// Name of a member.
    #[arg(value_name = "A")]
    one: String,
    /// Name of another member [default: the agent itself].
    #[arg(value_name = "B")]
    other: Option<String>,
    #[command(flatten)]
    client: Client,
}

/// Sends one request and prints the answer.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let query = match &args.other {
        None => vec![("to", args.one.clone())],
        Some(other) => vec![("from", args.one.clone()), ("to", other.clone())],
    };
    args.client.get("/v1/rtt", &query)?.print(to_text)
}

fn to_text(body: &RttBody) -> String {
    let from = output::printable(&body.from);
    let to = output::printable(&body.to);
    let RttBody { round_trip_ms, source, error_ms, .. } = body;
    let error = match error_ms {
        Some(error) => format!(", give or take {error:.2} ms"),
        None => String::new(),
    };
    format!("{from} to {to}: {round_trip_ms:.2} ms, {source}{error}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimate_has_an_error_margin() {
        let (from, to) = ("a".to_owned(), "b\u{1b}".to_owned());
        let source = "estimated".to_owned();
        let body = RttBody { from, to, round_trip_ms: 12.345, source, error_ms: Some(1.5) };
        assert_eq!(to_text(&body), "a to b\\u{1b}: 12.35 ms, estimated, give or take 1.50 ms");
        let source = "measured".to_owned();
        let body = RttBody { source, error_ms: None, ..body };
        assert_eq!(to_text(&body), "a to b\\u{1b}: 12.35 ms, measured");
    }
}
