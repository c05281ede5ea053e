//! Flags of the agents of Serf and Consul, with what `swim agent` has instead.

const METADATA: &str = "use --meta K=V";
const CONFIG: &str = "use --config FILE.toml";
const DATA: &str = "use --data-dir DIR, which keeps the state across restarts";
const RETRIES: &str = "leave it out, because --join retries without end";
const NO_SETTING: &str = "leave it out, because there is no such setting";
const EQUAL: &str = "leave it out, because all members are equal";

const FLAGS: [(&str, &str); 36] = [
    ("tag", METADATA),
    ("node-meta", METADATA),
    ("role", "use --meta role=ROLE"),
    ("node", "use --name NAME"),
    ("node-name", "use --name NAME"),
    ("iface", "use --advertise IFACE"),
    ("advertise-addr", "use --advertise ADDR"),
    ("port", "use --bind IP:PORT"),
    ("serf-lan-port", "use --bind IP:PORT"),
    ("mdns-iface", "use --discover-interface IFACE"),
    ("config-file", CONFIG),
    ("config-dir", CONFIG),
    ("snapshot", DATA),
    ("rejoin", DATA),
    ("tags-file", DATA),
    ("start-join", "use --join HOST:PORT"),
    ("retry-interval", RETRIES),
    ("retry-max", RETRIES),
    ("rpc-addr", "use --http-addr ADDR"),
    ("client", "use --http-addr ADDR"),
    ("http-port", "use --http-addr ADDR"),
    ("rpc-auth", "use --http-token-file FILE"),
    ("encrypt", "use --keyring-file FILE, which `swim keygen` writes"),
    ("datacenter", "use --cluster NAME"),
    ("domain", "use --cluster NAME"),
    ("log-json", "use --log-format json"),
    ("log-file", "redirect standard error"),
    ("syslog", "redirect standard error"),
    ("server", EQUAL),
    ("bootstrap", EQUAL),
    ("bootstrap-expect", EQUAL),
    ("dev", "use --profile local"),
    ("protocol", NO_SETTING),
    ("replay", NO_SETTING),
    ("disable-compression", NO_SETTING),
    ("broadcast-timeout", NO_SETTING),
];

/// Returns an unknown flag of a command line, and what to write instead. `invalid` is the part that
/// clap reports: of `-tag`, that is `-t`.
pub(crate) fn replacement(invalid: &str, line: &[String]) -> Option<(String, String)> {
    if !invalid.starts_with('-') {
        return None;
    }
    let is_flag = |word: &&String| word.len() > 2 && word.starts_with(invalid);
    let flag = line.iter().find(is_flag)?.split('=').next()?;
    let name = flag.trim_start_matches('-');
    let is_agent = line.get(1).is_some_and(|command| command == "agent");
    let instead = match FLAGS.iter().find(|(known, _)| is_agent && *known == name) {
        Some((_, instead)) => (*instead).to_owned(),
        None if flag.starts_with("--") => return None,
        None => format!("flags begin with two dashes: --{name}"),
    };
    Some((flag.to_owned(), instead))
}
