//! The event handlers of the flags, followed by those of the tables `[[event_handlers]]`.

use std::time::Duration;

use swim_handlers::filter::{self, Filters, Handler};

use crate::settings::document::Entry;
use crate::settings::hints;
use crate::settings::kind::{self, Kind};
use crate::settings::report::{Place, Report};
use crate::settings::setting::Input;

const KEYS: [&str; 3] = ["filter", "command", "timeout"];

/// A handler, and its timeout if it has its own.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Configured {
    handler: Handler,
    timeout: Option<Duration>,
}

impl Configured {
    pub(crate) fn handler(&self, default_timeout: Duration) -> Handler {
        let mut handler = self.handler.clone();
        handler.timeout = self.timeout.unwrap_or(default_timeout);
        handler
    }
}

/// Where the parts of a handler were given.
struct Places {
    filter: Place,
    command: Place,
}

pub(crate) fn timeout() -> Kind<Duration> {
    kind::time("1ms"..="1h")
}

pub(crate) fn read(input: &Input<'_>, report: &mut Report) -> Vec<Configured> {
    let (flag, mut handlers) = (kind::text("COMMAND", filter::handler), Vec::new());
    for given in input.overrides {
        let handler =
            flag.parse(given, report).map(|handler| Configured { handler, timeout: None });
        let places = Places { filter: given.place.clone(), command: given.place.clone() };
        handlers.extend(handler.map(|handler| (handler, places)));
    }
    for table in input.tables("[[event_handlers]]", report) {
        handlers.extend(read_table(&table, input, report));
    }
    for (index, (Configured { handler, .. }, places)) in handlers.iter().enumerate() {
        report.set_place(&filter_key(index), places.filter.clone().without_value());
        // The command is not shown, because it may have a secret.
        if let Some(warning) = handler.warning() {
            report.warn(places.command.clone().without_value(), warning);
        }
    }
    handlers.into_iter().map(|(handler, _)| handler).collect()
}

/// Warns of the handlers that are meant for a service without a port.
#[cfg(feature = "catalog")]
pub(crate) fn check_ports(
    handlers: &[Configured],
    services: &[swim_catalog::Service],
    report: &mut Report,
) {
    for (index, Configured { handler, .. }) in handlers.iter().enumerate() {
        for warning in swim_handlers::services::port_warnings(handler, services) {
            report.warn(report.place(&filter_key(index)), warning);
        }
    }
}

/// Returns the key under which the report has the place of a handler's filter.
fn filter_key(index: usize) -> String {
    format!("event_handlers[{index}].filter")
}

fn read_table(
    table: &Entry<'_>,
    input: &Input<'_>,
    report: &mut Report,
) -> Option<(Configured, Places)> {
    let entries = table.entries(report);
    for entry in entries.iter().filter(|entry| !KEYS.contains(&entry.key)) {
        hints::report_unknown(entry, &KEYS, input.table, report);
    }
    let [filter, command, timeout] = KEYS.map(|key| entries.iter().find(|entry| entry.key == key));
    let timeout = timeout.and_then(|entry| self::timeout().read(entry, report));
    let filter_kind = kind::text("FILTER", Filters::parse);
    let filters = match filter {
        Some(entry) => filter_kind.read(entry, report),
        None => Some(filter_kind.parse_default("*")),
    };
    let missing = || table.place_of_missing("command");
    let place = command.map_or_else(missing, |entry| entry.place().without_value());
    let text = command.and_then(|entry| entry.value().as_str()).unwrap_or_default();
    let Some(handler) = Handler::new(filters.clone().unwrap_or_default(), text) else {
        report.error(place, "expected a command for the shell, in quotes");
        return None;
    };
    let places = Places { filter: filter.map_or(place.clone(), Entry::place), command: place };
    // An invalid filter ends the reading only here, so that the command gets its error too.
    filters.is_some().then_some((Configured { handler, timeout }, places))
}
