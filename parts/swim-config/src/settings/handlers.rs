//! The event handlers of the flags, followed by those of the tables `[[event_handlers]]`.

use std::time::Duration;

use swim_handlers::filter::{self, Draining, Filters, Handler};

use crate::settings::document::Entry;
use crate::settings::hints;
use crate::settings::kind::{self, Kind};
use crate::settings::report::{Place, Report};
use crate::settings::setting::Input;

const KEYS: [&str; 5] = ["filter", "command", "timeout", "drain", "drain_wait"];

/// A handler, and its timeout if it has its own.
#[derive(Debug, Clone, PartialEq)]
pub struct Configured {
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
    let [filter, command, timeout, drain, drain_wait] =
        KEYS.map(|key| entries.iter().find(|entry| entry.key == key));
    let timeout = timeout.and_then(|entry| self::timeout().read(entry, report));
    let filter_kind = kind::text("FILTER", Filters::parse);
    let filters = match filter {
        Some(entry) => filter_kind.read(entry, report),
        None => Some(filter_kind.parse_default("*")),
    };
    let missing = || table.place_of_missing("command");
    let place = command.map_or_else(missing, |entry| entry.place().without_value());
    let text = command.and_then(|entry| entry.value().as_str()).unwrap_or_default();
    let draining = read_draining(drain, drain_wait, report);
    let Some(mut handler) = Handler::new(filters.clone().unwrap_or_default(), text) else {
        report.error(place, "expected a command for the shell, in quotes");
        return None;
    };
    if let Some(drain) = drain.filter(|_| filters.is_some() && handler.only_query().is_none()) {
        report.error(drain.place(), "this needs a filter of only query:NAME, such as query:deploy");
    }
    handler.drain = draining;
    let places = Places { filter: filter.map_or(place.clone(), Entry::place), command: place };
    // An invalid filter ends the reading only here, so that the command gets its error too.
    filters.is_some().then_some((Configured { handler, timeout }, places))
}

fn read_draining(
    drain: Option<&Entry<'_>>,
    wait: Option<&Entry<'_>>,
    report: &mut Report,
) -> Option<Draining> {
    if let Some(wait) = wait.filter(|_| drain.is_none()) {
        report.error(wait.place(), "this needs `drain`, with the name of a service");
    }
    let wait = wait.and_then(|entry| kind::time("0s"..="10m").read(entry, report));
    let service = kind::text("SERVICE", service_name).read(drain?, report)?;
    Some(Draining { service, wait, dns_ttl: Duration::ZERO })
}

#[cfg(feature = "catalog")]
fn service_name(text: &str) -> Result<String, String> {
    swim_catalog::Service::without_port(text).validate().map_err(|error| error.to_string())?;
    Ok(text.to_ascii_lowercase())
}

#[cfg(not(feature = "catalog"))]
fn service_name(_: &str) -> Result<String, String> {
    Err("this program was built without the feature `catalog`".to_owned())
}

/// Refuses a second handler that drains a service for the same query, because the first one would
/// always be in its way. Warns of a name that is probably mistyped, because its command would then
/// update a service that has clients.
#[cfg(feature = "catalog")]
pub(crate) fn check_drains(
    handlers: &[Configured],
    services: &[swim_catalog::Service],
    report: &mut Report,
) {
    let mut seen = std::collections::BTreeSet::new();
    for (index, Configured { handler, .. }) in handlers.iter().enumerate() {
        let Some(Draining { service, .. }) = &handler.drain else { continue };
        let place = report.place(&filter_key(index));
        let is_configured = services.iter().any(|it| it.name.eq_ignore_ascii_case(service));
        if !seen.insert((service, handler.only_query())) {
            report.error(place, format!("another handler drains {service:?} for this query"));
        } else if !is_configured && !services.is_empty() {
            let why = format!("it drains {service:?}, but no configured service has that name");
            report.warn(place, why);
        }
    }
}
