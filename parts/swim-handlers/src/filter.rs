//! Filters of event handlers: `[filter=]command`, or a table of the configuration file.

use std::time::Duration;

use crate::script;
use crate::trigger::Trigger;

/// Time limit of a command until the settings give it theirs.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of filters that the label of a handler shows.
const LABELLED_FILTERS: usize = 3;

/// A command and the events that trigger it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Handler {
    filters: Vec<EventFilter>,
    pub(crate) input: Input,
    /// Whether commands for member events run side by side.
    pub(crate) is_parallel: bool,
    /// The argument of `/bin/sh -c`.
    pub command: String,
    /// Time limit after which the command is killed.
    pub timeout: Duration,
    /// Makes the command a step of a rolling deploy.
    pub drain: Option<Draining>,
}

/// The service that a handler takes out while its command runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Draining {
    pub service: String,
    /// The time that load balancers need to drop or add an instance, if it is configured.
    pub wait: Option<Duration>,
    /// The time for which clients of this host cache an answer. It adds to the wait.
    pub dns_ttl: Duration,
}

/// The form in which a command gets its event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Input {
    #[default]
    Plain,
    Json,
    /// The variables and columns of Serf.
    Serf,
}

/// The text before a command: the events that trigger it, and words for how it runs.
#[derive(Debug, Clone, Default)]
pub struct Filters {
    events: Vec<EventFilter>,
    input: Input,
    is_parallel: bool,
}

/// A condition for events, such as `user:deploy`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct EventFilter {
    /// One of [`KINDS`]. `*` matches all events.
    kind: String,
    /// Name of the user event, query or service, or prefix of the keys. `None` matches all.
    name: Option<String>,
}

const KINDS: [&str; 13] = [
    "*",
    "member-join",
    "member-leave",
    "member-failed",
    "member-update",
    "member-reap",
    "member-suspect",
    "member-refute",
    "member-conflict",
    "user",
    "query",
    "kv",
    "service",
];

/// Kinds that a script for Serf gets only if its filter names them.
const UNKNOWN_TO_SERF: [&str; 3] = ["member-suspect", "member-refute", "member-conflict"];

impl Filters {
    /// Parses words with commas between them.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut filters = Self::default();
        for word in text.split(',').map(str::trim) {
            match (word, filters.input) {
                ("json", Input::Serf) | ("serf", Input::Json) => {
                    return Err("expected json or serf, not both".to_owned());
                }
                ("json", _) => filters.input = Input::Json,
                ("serf", _) => filters.input = Input::Serf,
                ("parallel", _) => filters.is_parallel = true,
                _ => filters.events.push(parse_filter(word)?),
            }
        }
        Ok(filters)
    }
}

impl Handler {
    /// Returns `None` if the text is no command.
    pub fn new(Filters { events, input, is_parallel }: Filters, command: &str) -> Option<Self> {
        let command = command.trim().to_owned();
        if command.is_empty() || command.contains('\0') {
            return None;
        }
        Some(Self {
            filters: events,
            input,
            is_parallel,
            command,
            timeout: DEFAULT_TIMEOUT,
            drain: None,
        })
    }

    /// Returns a warning if the script cannot run, or was written for Serf and lacks its input.
    pub fn warning(&self) -> Option<String> {
        script::inspect(&self.command, self.input != Input::Serf)
    }

    /// Returns true if a filter names this kind.
    pub(crate) fn wants(&self, kind: &str) -> bool {
        self.filters.iter().any(|filter| filter.kind == kind)
    }

    /// Returns its filters for events, as they are written.
    pub(crate) fn filter_texts(&self) -> impl Iterator<Item = String> {
        self.filters.iter().map(|EventFilter { kind, name }| match name {
            Some(name) => format!("{kind}:{name}"),
            None => kind.clone(),
        })
    }

    /// Returns its script and its filters, as in `./reload (service:web)`. It has no secret.
    pub(crate) fn label(&self) -> String {
        let mut filters = Vec::from_iter(self.filter_texts().take(LABELLED_FILTERS));
        if self.filters.len() > LABELLED_FILTERS {
            filters.push("…".to_owned());
        }
        format!("{} ({})", script::name(&self.command), filters.join(","))
    }

    /// Returns the name in each filter for services. `None` stands for all services.
    #[cfg(feature = "catalog")]
    pub(crate) fn services(&self) -> impl Iterator<Item = Option<&str>> {
        self.filters.iter().filter(|it| it.kind == "service").map(|it| it.name.as_deref())
    }

    /// Returns the name of the query, if its only filter is `query:NAME`.
    pub fn only_query(&self) -> Option<&str> {
        match &self.filters[..] {
            [EventFilter { kind, name }] if kind == "query" => name.as_deref(),
            _ => None,
        }
    }

    /// Returns true if a filter is `query:NAME` with this name.
    pub(crate) fn names_query(&self, name: &str) -> bool {
        self.filters.iter().any(|it| it.kind == "query" && it.name.as_deref() == Some(name))
    }

    /// Returns whether an event triggers the command.
    pub(crate) fn matches(&self, trigger: &Trigger) -> bool {
        let is_known = self.input != Input::Serf || !UNKNOWN_TO_SERF.contains(&trigger.kind());
        let takes_all = self.filters.is_empty() || self.filters.iter().any(|it| it.kind == "*");
        // Handlers for all events were written before there were keys and services.
        let is_known = is_known && !matches!(trigger, Trigger::Key(_) | Trigger::Service(_));
        takes_all && is_known || self.filters.iter().any(|filter| filter.matches(trigger))
    }
}

impl EventFilter {
    fn matches(&self, trigger: &Trigger) -> bool {
        let is_kind = self.kind == trigger.kind();
        let is_name = match (&self.name, trigger) {
            (Some(prefix), Trigger::Key(key)) => key.key.starts_with(prefix),
            (Some(name), Trigger::Service(it)) => it.service.eq_ignore_ascii_case(name),
            (Some(name), _) => trigger.user_event().is_some_and(|event| event.name == *name),
            (None, _) => true,
        };
        is_kind && is_name
    }
}

/// Parses `[filter=]command`.
///
/// The text before the first `=` is part of the command if it contains characters that no filter
/// has, as in `PATH=x command`.
pub fn handler(text: &str) -> Result<Handler, String> {
    let (filters, command) = match text.split_once('=') {
        Some((filters, command)) if is_filter_list(filters) => (filters, command),
        _ => ("*", text),
    };
    let handler = Handler::new(Filters::parse(filters)?, command);
    handler.ok_or_else(|| "expected [FILTER=]COMMAND".to_owned())
}

fn is_filter_list(text: &str) -> bool {
    text.split(',').all(|filter| {
        // The name of an event may contain any character.
        let kind = filter.split(':').next().unwrap_or_default();
        !kind.contains(|char: char| char.is_whitespace() || "/$\"'".contains(char))
            && !kind.contains(|char: char| char.is_ascii_uppercase())
    })
}

fn parse_filter(text: &str) -> Result<EventFilter, String> {
    let (kind, name) = match text.split_once(':') {
        Some((kind @ ("user" | "query" | "kv" | "service"), name)) if !name.is_empty() => {
            (kind, Some(name))
        }
        Some(_) => {
            return Err(format!(
                "only user:NAME, query:NAME, service:NAME and kv:PREFIX take a name, not {text:?}"
            ));
        }
        None => (text, None),
    };
    if KINDS.contains(&kind) {
        Ok(EventFilter { kind: kind.to_owned(), name: name.map(str::to_owned) })
    } else {
        let kinds = KINDS.join(", ");
        Err(format!(
            "unknown filter {text:?}, expected one of {kinds} (write `*=` before the command for all)"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::handler;

    #[test]
    fn filters_and_commands_are_distinguished() {
        for (text, filters, command) in [
            ("user:deploy=./run a=b", 1, "./run a=b"),
            ("member-join,member-leave=x", 2, "x"),
            ("./run", 1, "./run"),
            ("FOO=1 ./run", 1, "FOO=1 ./run"),
            ("/bin/env a=b x", 1, "/bin/env a=b x"),
            ("*=foo=1 x", 1, "foo=1 x"),
            ("json=x", 0, "x"),
            ("json,query=x", 1, "x"),
        ] {
            let parsed = handler(text).unwrap();
            assert_eq!((parsed.filters.len(), parsed.command.as_str()), (filters, command));
            assert_eq!(parsed.input == super::Input::Json, text.starts_with("json"));
        }
    }

    #[test]
    fn invalid_filters_are_rejected() {
        for text in
            ["", "user=", "member-jion=x", "foo=1 ./x", "member-join:a=x", "user:=x", "json,serf=x"]
        {
            assert!(handler(text).is_err(), "{text}");
        }
    }
}
