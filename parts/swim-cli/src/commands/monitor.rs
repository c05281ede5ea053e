//! `swim monitor`: prints the events of members, users and services as they arrive.

use swim_admin::routes::info::InfoBody;
use swim_cluster::EventStream;

use crate::client::{Client, Format, Lines};
use crate::commands::event_line::{to_screen, to_text};
use crate::commands::info::terminal_size;
use crate::output;
use crate::output::cause::Reader;
use crate::output::failure::{self, Failure};

/// Print member events, user events and service events as they arrive, until Ctrl-C.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    client: Client,
    /// Number of past events to print first, 0 to 512.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(0..=EventStream::KEPT as i64))]
    backlog: u16,
    /// Include service events in the JSON output. The text output always has them.
    #[arg(long)]
    services: bool,
}

/// Prints events until Ctrl-C, or until the agent stops, which is a failure.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let client = &args.client;
    let info: InfoBody = client.get("/v1/info", &[])?.parse()?;
    // A script may not expect further kinds of events.
    let with_services = args.services || client.format == Format::Table;
    let lines = open_stream(client, args.backlog, with_services, None)?;
    // The stream is open, so no later event is missed. The message goes to standard error, because
    // standard output is only for events.
    let name = output::printable(&info.name);
    failure::print_stderr(&format!("watching {name} at {}", client.http_addr));
    let reader = Reader::of_stdout();
    client.print_events(lines, |data| match reader {
        Reader::Person => to_screen(data, terminal_size().0),
        Reader::Script => to_text(data, reader),
    })
}

/// Opens the agent's event stream.
pub(crate) fn open_stream<'a>(
    client: &'a Client,
    backlog: u16,
    with_services: bool,
    last_id: Option<&str>,
) -> Result<impl Lines + use<'a>, Failure> {
    let query = [("backlog", backlog.to_string()), ("services", with_services.to_string())];
    client.get_lines("/v1/events", &query, last_id)
}
