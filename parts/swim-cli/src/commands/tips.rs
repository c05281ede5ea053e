//! Chooses the tip for a wrong command line.
//!
//! Clap suggests any word with a few common letters, such as `top` for `stop`. Its suggestions
//! stay only for typing errors. A table translates the words of Serf and Consul.

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Stands for an argument that is missing or unexpected.
const ARGUMENT: &str = "ARGUMENT";

/// A command, the wrong words for it, and their tip. A row applies to subcommands too, and the
/// first one that matches counts. Flags have one dash here, and match with one or two.
#[rustfmt::skip]
const TIPS: &[(&str, &str, &str)] = &[
    ("swim agent", "-tag -tags -node-meta", "use --meta K=V"),
    ("swim agent", "-role", "use --meta role=ROLE"),
    ("swim agent", "-node -node-name -node-id", "use --name NAME"),
    ("swim agent", "-iface", "use --bind IFACE"),
    ("swim agent", "-advertise-addr", "use --advertise ADDR"),
    ("swim agent", "-port -serf-lan-port", "use --bind IP:PORT"),
    ("swim agent", "-mdns-iface", "use --discover-interface IFACE"),
    ("swim agent", "-config-file -config-dir", "use --config FILE.toml, or --config DIRECTORY"),
    ("swim agent", "-snapshot -rejoin -tags-file", "use --data-dir DIR, which keeps the state across restarts"),
    ("swim agent", "-start-join", "use --join HOST:PORT"),
    ("swim agent", "-retry-interval -retry-max", "leave it out, because --join retries without end"),
    ("swim agent", "-client -http-port", "use --consul-listen ADDR for the clients of Consul, and --http-addr ADDR for swim's commands"),
    ("swim agent", "-rpc-auth -token", "use --http-token-file FILE"),
    ("swim agent", "-encrypt", "use --keyring-file FILE, which `swim keygen` writes"),
    ("swim agent", "-datacenter", "use --cluster NAME"),
    ("swim agent", "-domain", "use --dns-domain DOMAIN"),
    ("swim agent", "-log-json", "use --log-format json"),
    ("swim agent", "-log-file -syslog", "redirect standard error"),
    ("swim agent", "-server -bootstrap -bootstrap-expect", "leave it out, because all members are equal"),
    ("swim agent", "-dev", "use --profile local"),
    ("swim agent", "-ui", "leave it out, because the HTTP API always serves the web page"),
    ("swim agent", "-protocol -disable-compression -broadcast-timeout", NO_SETTING),
    ("swim members", "-status", "use --state STATE; Serf's alive includes paused members, so write --state alive,suspect"),
    ("swim members", "leaving", "a member that leaves has the state 'left'"),
    ("swim members", "-tag -filter", "use --meta 'K=^REGEX$'; without ^ and $, a part of the value matches too"),
    ("swim members", "-name -node -member", "use --name '^REGEX$'; without ^ and $, a part of the name matches too"),
    ("swim members", "-detailed", "use --format json, or `swim info NAME` for one member"),
    ("swim members", ARGUMENT, "`swim info NAME` shows one member"),
    ("swim leave", ARGUMENT, "`swim force-leave NAME` removes another member"),
    ("swim ready", "-timeout", "use --wait TIME"),
    ("swim monitor", "-log-level -log-json", "this command prints events; the agent logs to its standard error"),
    ("swim event", "-node -member -tag -service", "all members get an event; `swim query` selects members"),
    ("swim event", "-coalesce", "leave it out, because events are never merged"),
    ("swim query", "-node", "use --member NAME"),
    ("swim query", "-tag", "use --meta K=REGEX"),
    ("swim query", "-relay-factor", "use --relay N"),
    ("swim query", "-wait", "use --timeout TIME"),
    ("swim meta", "get", "use `swim meta list`"),
    ("swim meta", "add put", "use `swim meta set K=V`"),
    ("swim kv", "put add", "use `swim kv set KEY VALUE`"),
    ("swim kv", "export -recurse -keys", "`swim kv list --prefix TEXT` lists keys"),
    ("swim kv get", ARGUMENT, "each member has its own keys: use `swim kv get MEMBER KEY`, or `swim kv list --prefix KEY`"),
    ("swim kv set", ARGUMENT, "use `swim kv set KEY VALUE`"),
    ("swim kv list", ARGUMENT, "use --prefix TEXT"),
    ("swim kv watch", ARGUMENT, "use --prefix TEXT"),
    ("swim keys", "-install add", INSTALL_KEY),
    ("swim keys install", ARGUMENT, INSTALL_KEY),
    ("swim keygen", ARGUMENT, "use --out FILE"),
    ("swim service", "register", "use `swim service add NAME --port PORT`"),
    ("swim service", "deregister", "use `swim service rm ID`"),
    ("swim service", "-enable -disable enable disable", "use `swim service maintenance ID on`, or `off`"),
    ("swim maintenance", "-enable -disable", "use `swim maintenance on`, or `off`"),
    ("swim maintenance", "-service", "use `swim service maintenance ID on`, or `off`"),
    ("swim service add", "-check -http -tcp -ttl", "use --check-http URL, --check-tcp HOST:PORT or --check-ttl TIME"),
    ("swim service add", ARGUMENT, "use `swim service add NAME --port PORT`"),
    ("swim services", "-passing", "use --healthy, which also lists the instances with a warning"),
    ("swim services", "-name -id -port", "`swim services NAME` lists a service, and `swim service` changes one"),
    ("swim tls", "ca", "use `swim tls init`"),
    ("swim tls", "cert", "use `swim tls issue NAME`"),
    ("swim check-config", "-config-file", "give FILE without a flag"),
    ("swim", "-rpc-addr", "use --http-addr ADDR"),
    ("swim", "-rpc-auth -token", "use --token-file FILE"),
    ("swim", "-replay -wan", NO_SETTING),
];

/// Commands of other programs, and their tip.
const COMMAND_TIPS: &[(&str, &str)] = &[
    ("tags tag metadata", "use `swim meta`"),
    ("nodes node list ls", "use `swim members`"),
    ("catalog", "use `swim services` or `swim members`"),
    ("status stats", "use `swim info`"),
    ("health", "use `swim ready` for the agent, or `swim services`"),
    ("keyring key", "use `swim keys`"),
    ("validate config", "use `swim check-config FILE`"),
    ("maint", "use `swim maintenance on`, or `swim service maintenance ID on`"),
    ("watch events", "use `swim monitor`, or `swim agent --event-handler`"),
    ("exec", "use `swim query`, with `swim agent --event-handler`"),
    ("ping", "use `swim reachability` or `swim rtt`"),
    ("start run", "use `swim agent`"),
    ("stop", "use `swim leave`"),
    ("rm remove", "`swim force-leave NAME` removes a failed member"),
];

const NO_SETTING: &str = "leave it out, because there is no such setting";
const INSTALL_KEY: &str = "use `swim keys install --key-file FILE`, with a file from `swim keygen`";

/// Replaces the tips in an error that `program` returned for the arguments of this process.
pub fn improve(mut error: clap::Error, mut program: Command) -> clap::Error {
    let line: Vec<_> = std::env::args_os().filter_map(|word| word.into_string().ok()).collect();
    program.build();
    let (path, command) = find_command(&program, &line);
    let kind = match error.kind() {
        ErrorKind::UnknownArgument | ErrorKind::MissingRequiredArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        ErrorKind::InvalidValue => ContextKind::InvalidValue,
        ErrorKind::MissingSubcommand => {
            // Clap lists the hidden aliases too.
            let names = command.get_subcommands().filter(|inner| !inner.is_hide_set());
            let names = names.map(|inner| inner.get_name().to_owned()).collect();
            error.insert(ContextKind::ValidSubcommand, ContextValue::Strings(names));
            return error;
        }
        _ => return error,
    };
    let mut wrong = error.get(kind).map(ToString::to_string).unwrap_or_default();
    let is_flag = error.kind() == ErrorKind::UnknownArgument && wrong.starts_with('-');
    if is_flag && !wrong.starts_with("--") {
        // Of `-tag=a`, clap reports only `-t`.
        let word = line.iter().find(|word| word.starts_with(&wrong));
        wrong = word.and_then(|word| word.split('=').next()).map_or(wrong, str::to_owned);
        error.insert(kind, ContextValue::String(wrong.clone()));
    }
    let tip = match error.kind() {
        _ if is_flag => flag_tip(&path, command, &wrong),
        ErrorKind::InvalidSubcommand if path == "swim" => {
            let row = COMMAND_TIPS.iter().find(|(words, _)| has_word(words, &wrong));
            row.map(|(_, tip)| (*tip).to_owned())
        }
        ErrorKind::InvalidSubcommand => match error.get(ContextKind::SuggestedSubcommand) {
            Some(_) => look_up(&path, &wrong),
            None => look_up(&path, &wrong).or_else(|| look_up(&path, ARGUMENT)),
        },
        ErrorKind::InvalidValue => look_up(&path, &wrong),
        _ => look_up(&path, ARGUMENT),
    };

    let suggestions =
        [ContextKind::SuggestedSubcommand, ContextKind::SuggestedArg, ContextKind::SuggestedValue];
    for kind in suggestions {
        let Some(words) = error.remove(kind).map(|words| words.to_string()) else { continue };
        let similar = words.split(", ").filter(|word| is_typing_error(&wrong, word));
        let similar: Vec<_> = similar.map(str::to_owned).collect();
        if tip.is_none() && !similar.is_empty() {
            error.insert(kind, ContextValue::Strings(similar));
        }
    }
    if let Some(tip) = tip {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    } else if path != "swim" && wrong.trim_start_matches('-').starts_with(char::is_alphabetic) {
        // Clap explains how to pass the word as a value. That suits `-5`, but not a wrong flag.
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Returns the command that a command line selects, with its whole name.
fn find_command<'a>(program: &'a Command, line: &[String]) -> (String, &'a Command) {
    let (mut path, mut command) = ("swim".to_owned(), program);
    for word in line.iter().skip(1) {
        match command.find_subcommand(word) {
            Some(inner) => (path, command) = (format!("{path} {}", inner.get_name()), inner),
            // Options may precede a subcommand, but nothing precedes the command.
            None if path == "swim" => break,
            None => {}
        }
    }
    (path, command)
}

fn flag_tip(path: &str, command: &Command, flag: &str) -> Option<String> {
    let name = flag.trim_start_matches('-');
    let has_flag = |long: &str| {
        let mut flags = command.get_arguments().filter_map(clap::Arg::get_long_and_visible_aliases);
        flags.any(|longs| longs.contains(&long))
    };
    let tip = look_up(path, &format!("-{name}"));
    if has_flag(name) {
        // The table may say how our flag of this name differs.
        let long = format!("--{name}");
        let difference = tip.filter(|tip| has_word(tip, &long));
        return difference.or(Some(format!("flags begin with two dashes: {long}")));
    }
    if tip.is_some() {
        return tip;
    }
    if name == "json" && has_flag("format") {
        return Some("use --format json".to_owned());
    }
    if command.get_positionals().any(|argument| argument.get_id() == name) {
        return Some(format!("give {} without a flag", name.to_uppercase()));
    }
    command.find_subcommand(name).map(|inner| format!("use `{path} {}`", inner.get_name()))
}

fn look_up(path: &str, word: &str) -> Option<String> {
    let path = format!("{path} ");
    let applies = |command: &str| path.starts_with(&format!("{command} "));
    let row = TIPS.iter().find(|(command, words, _)| applies(command) && has_word(words, word));
    row.map(|(_, _, tip)| (*tip).to_owned())
}

fn has_word(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known == word)
}

/// Returns whether `typed` is `known` with a slip of the finger, or a part of it.
fn is_typing_error(typed: &str, known: &str) -> bool {
    let (typed, known) = (typed.trim_start_matches('-').to_lowercase(), known.trim_matches('-'));
    let has_same_start = typed.chars().next() == known.chars().next();
    let slips = if typed.len() >= 6 && has_same_start { 2 } else { 1 };
    (typed.len() >= 3 && known.contains(&typed)) || strsim::osa_distance(&typed, known) <= slips
}
