//! The configuration file: everything that flags can set, and the protocol settings.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use serde::de::{DeserializeSeed, Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use swim_admin::address::HttpAddr;
use swim_cli::output::failure::Failure;
use swim_cli::output::secrets;
use swim_cluster::Options;
use swim_cluster::internal::file as limited_file;
use swim_cluster::swim_core::{ConfigError, Mechanisms};
use swim_cluster::utf8_text;
use swim_handlers::filter::{self, HandlerTable};
use toml::de::DeTable;

#[cfg(feature = "catalog")]
use crate::agent::config::catalog::{self, Listeners};
use crate::agent::config::choices::{Profile, SocketMode};
use crate::agent::config::keyring::Sealing;
use crate::agent::config::serf;
use crate::agent::config::size;
use crate::agent::config::tls::{TlsMode, TlsNames, TlsSettings, Transport};
use crate::agent::config::value::{self, Millis};
use crate::agent::logging::{LogFormat, LogLevel};

/// Size limit of the file in MiB. That is room for 30,000 seeds or 10,000 handlers.
const MAX_MEBIBYTES: u64 = 1;
/// Longest key that an error repeats.
const MAX_SHOWN_KEY: usize = 40;

/// A configuration file in TOML. Each key is optional, and unknown ones are errors.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    #[serde(default, deserialize_with = "value::trimmed")]
    pub(crate) name: Option<String>,
    #[serde(default, deserialize_with = "value::bind")]
    pub(crate) bind: Option<SocketAddr>,
    #[serde(default, deserialize_with = "value::trimmed")]
    pub(crate) advertise: Option<String>,
    #[serde(default, deserialize_with = "value::list")]
    pub(crate) join: Option<Vec<String>>,
    #[serde(default, deserialize_with = "value::dns_server")]
    pub(crate) dns_server: Option<SocketAddr>,
    #[serde(default, deserialize_with = "value::trimmed")]
    pub(crate) discover: Option<String>,
    #[serde(default, deserialize_with = "value::trimmed")]
    pub(crate) discover_interface: Option<String>,
    #[serde(default, deserialize_with = "value::list")]
    pub(crate) allow: Option<Vec<String>>,
    #[serde(default, deserialize_with = "value::number")]
    pub(crate) max_members: Option<usize>,
    #[serde(default, deserialize_with = "size::member_limit_key")]
    pub(crate) kv_member_limit: Option<usize>,
    #[serde(default, deserialize_with = "size::key")]
    pub(crate) kv_total_limit: Option<usize>,
    #[serde(default, deserialize_with = "value::failed_retention")]
    pub(crate) failed_retention: Option<Duration>,
    pub(crate) unready_when_isolated: Option<bool>,
    #[serde(default, deserialize_with = "value::tolerate_pause")]
    pub(crate) tolerate_pause: Option<Duration>,
    pub(crate) crash_evidence: Option<bool>,
    #[serde(default, deserialize_with = "value::trimmed")]
    pub(crate) cluster: Option<String>,
    #[serde(default, deserialize_with = "value::choice")]
    pub(crate) profile: Option<Profile>,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) http_addr: Option<HttpAddr>,
    pub(crate) http_token_file: Option<String>,
    #[serde(default, deserialize_with = "value::choice")]
    pub(crate) http_socket_mode: Option<SocketMode>,
    pub(crate) keyring_file: Option<String>,
    #[serde(default, deserialize_with = "value::choice")]
    pub(crate) sealing: Option<Sealing>,
    #[serde(default, deserialize_with = "value::choice")]
    pub(crate) transport: Option<Transport>,
    pub(crate) tls_ca: Option<PathBuf>,
    pub(crate) tls_cert: Option<PathBuf>,
    pub(crate) tls_key: Option<PathBuf>,
    pub(crate) tls_crl: Option<PathBuf>,
    #[serde(default, deserialize_with = "value::list")]
    pub(crate) tls_allowed: Option<Vec<String>>,
    #[serde(default, deserialize_with = "value::choice")]
    pub(crate) tls_mode: Option<TlsMode>,
    #[serde(default, deserialize_with = "value::choice")]
    pub(crate) tls_names: Option<TlsNames>,
    #[serde(default, deserialize_with = "value::list")]
    pub(crate) tls_revoked: Option<Vec<String>>,
    #[serde(default, deserialize_with = "value::number")]
    pub(crate) unknown_peer_datagrams: Option<u32>,
    #[serde(default, deserialize_with = "value::number")]
    pub(crate) unknown_peer_streams: Option<u32>,
    /// Old name of `unknown_peer_datagrams`.
    #[serde(default, deserialize_with = "value::number")]
    pub(crate) stranger_datagrams: Option<u32>,
    /// Old name of `unknown_peer_streams`.
    #[serde(default, deserialize_with = "value::number")]
    pub(crate) stranger_streams: Option<u32>,
    #[serde(default, deserialize_with = "value::number")]
    pub(crate) member_datagrams: Option<u32>,
    #[serde(default, deserialize_with = "value::choice")]
    pub(crate) log_level: Option<LogLevel>,
    #[serde(default, deserialize_with = "value::choice")]
    pub(crate) log_format: Option<LogFormat>,
    #[serde(default, deserialize_with = "metadata")]
    pub(crate) metadata: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) protocol: Protocol,
    #[serde(default, deserialize_with = "handlers")]
    pub(crate) event_handlers: Vec<HandlerTable>,
    #[cfg(feature = "catalog")]
    #[serde(default, deserialize_with = "value::bind")]
    dns_listen: Option<SocketAddr>,
    #[cfg(feature = "catalog")]
    #[serde(default, deserialize_with = "catalog::domain")]
    dns_domain: Option<swim_catalog::dns::Domain>,
    #[cfg(feature = "catalog")]
    #[serde(default, deserialize_with = "value::bind")]
    consul_listen: Option<SocketAddr>,
    #[cfg(feature = "catalog")]
    #[serde(default, deserialize_with = "catalog::services")]
    pub(crate) services: Vec<swim_catalog::Service>,
}

fn handlers<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<HandlerTable>, D::Error> {
    value::tables(from, "[[event_handlers]]")
}

/// Key and value of a setting that needs a restart. A reload compares them to find changes.
pub(crate) type RestartSetting = (&'static str, String);

/// Defines the table `[protocol]`. Each line has a parser, a key, its old name if it has one, its
/// type and its option.
macro_rules! protocol {
    ($($how:literal $key:ident $(or $old:ident)?: $kind:ty => $($option:ident).+,)*) => {
        /// The table `[protocol]`: changes to the profile, in the units of `swim_cluster::Options`.
        /// The old name of a key is the name of the field there.
        #[derive(Debug, Clone, Default, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub(crate) struct Protocol {
            $(
                #[serde(default, deserialize_with = $how)]
                $key: Option<$kind>,
                $(#[serde(default, deserialize_with = $how)] $old: Option<$kind>,)?
            )*
        }

        impl Protocol {
            /// Sets the options that the table contains.
            pub(crate) fn apply(&self, options: &mut Options) {
                $(if let Some(value) = self.$key$(.or(self.$old))? {
                    options.$($option).+ = value.into();
                })*
            }

            /// Returns whether the table contains this key.
            pub(crate) fn has_key(&self, key: &str) -> bool {
                match key {
                    $(
                        stringify!($key) => self.$key.is_some(),
                        $(stringify!($old) => self.$old.is_some(),)?
                    )*
                    _ => false,
                }
            }

            /// Returns the key that the table contains for a field of `swim_cluster::Options`.
            fn written_key(&self, option: &'static str) -> &'static str {
                match option {
                    $($(stringify!($old) if self.$key.is_some() => stringify!($key),)?)*
                    _ => option,
                }
            }
        }

        /// Returns all keys of the table, each with its value in these options.
        pub(crate) fn protocol_settings(options: &Options) -> Vec<RestartSetting> {
            vec![$((
                concat!("protocol.", stringify!($key)),
                format!("{:?}", options.$($option).+),
            ),)*]
        }
    };
}

protocol! {
    "value::millis" probe_interval: Millis => gossip.base.probe_interval,
    "value::millis" probe_timeout: Millis => gossip.base.probe_timeout,
    "value::number" indirect_probes: usize => gossip.base.indirect_probes,
    "value::number" suspicion_multiplier: u32 => gossip.base.suspicion_multiplier,
    "value::number" fanout: usize => gossip.base.fanout,
    "value::number" max_piggyback: usize => gossip.base.max_piggyback,
    "value::millis" anti_entropy_interval: Millis => gossip.anti_entropy_interval,
    "value::number" broadcast_queue_size: usize => gossip.broadcast_queue_size,
    "value::number" retransmit_mult: u32 => gossip.retransmit_mult,
    "Option::deserialize" dynamic_tuning: bool => gossip.dynamic_tuning,
    "value::millis" gossip_interval: Millis => gossip_interval,
    "value::number" datagram_budget: usize => datagram_budget,
    "value::number" metadata_limit: usize => metadata_limit,
    "value::number" suspicion_ratio: u32 => suspicion_ratio,
    "value::number" confirmations: u32 => confirmations,
    "value::millis" reconnect_interval or healing_interval: Millis => healing_interval,
    "value::millis" tombstone_retention or dead_retention: Millis => dead_retention,
    "Option::deserialize" coordinates: bool => coordinates,
    "value::choice" mechanisms: MechanismSet => mechanisms,
}

impl Protocol {
    /// Returns a warning for each duration that was probably meant as seconds.
    fn warnings(&self, usual: &Options) -> Vec<String> {
        let (gossip, base) = (&usual.gossip, &usual.gossip.base);
        let mut warnings = Vec::new();
        for (key, time, usual) in [
            ("probe_interval", self.probe_interval, base.probe_interval),
            ("probe_timeout", self.probe_timeout, base.probe_timeout),
            ("anti_entropy_interval", self.anti_entropy_interval, gossip.anti_entropy_interval),
            ("gossip_interval", self.gossip_interval, usual.gossip_interval),
            ("reconnect_interval", self.reconnect_interval, usual.healing_interval),
            ("healing_interval", self.healing_interval, usual.healing_interval),
            ("tombstone_retention", self.tombstone_retention, usual.dead_retention),
            ("dead_retention", self.dead_retention, usual.dead_retention),
        ] {
            if let Some(number) = time.and_then(|time| time.as_likely_seconds(usual)) {
                warnings.push(format!(
                    "protocol.{key} = {number} means {number} milliseconds: write \"{number}s\" \
                     for seconds, or \"{number}ms\""
                ));
            }
        }
        warnings
    }

    /// Names the key in an error as the file does.
    pub(crate) fn with_written_key(&self, mut error: ConfigError) -> ConfigError {
        if let ConfigError::OutOfRange { name, .. } = &mut error {
            *name = self.written_key(name);
        }
        error
    }
}

/// Parses `[metadata]`, and rejects settings in it. A setting at the end of a file belongs to the
/// last table. As metadata it would have no effect, and all members would receive its value.
fn metadata<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    struct Metadata;
    impl<'de> Visitor<'de> for Metadata {
        type Value = BTreeMap<String, String>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a table of strings")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
            let mut metadata = BTreeMap::new();
            while let Some(key) = entries.next_key::<String>()? {
                let value = entries.next_value_seed(MetadataValue(&key))?;
                metadata.insert(key, value);
            }
            Ok(metadata)
        }
    }
    from.deserialize_map(Metadata)
}

/// Parses the value of a metadata key.
struct MetadataValue<'k>(&'k str);

impl<'de> DeserializeSeed<'de> for MetadataValue<'_> {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<String, D::Error> {
        let key = self.0;
        let is_common = COMMON_KEYS.contains(&key) || TABLES.contains(&key);
        if !is_common && value::has_key::<File>(key) {
            let why = format!("{key} is a setting, not metadata: write it above the first [table]");
            return Err(D::Error::custom(why));
        }
        String::deserialize(from).map_err(|error| match value::has_key::<Protocol>(key) {
            true => D::Error::custom(format!("{key} is a setting of [protocol], not metadata")),
            false => error,
        })
    }
}

/// Settings whose names are also common metadata keys. These get only a warning.
const COMMON_KEYS: [&str; 4] = ["name", "cluster", "profile", "dns_domain"];
/// The keys that are tables.
const TABLES: [&str; 4] = ["metadata", "protocol", "event_handlers", "services"];

/// Returns the message of an error in one line. If a key is in the wrong table, the message names
/// the right one.
pub(crate) fn message(error: &toml::de::Error) -> String {
    let text = error.message().trim().replace('\n', " ");
    let text = text.replace("expected a sequence", "expected a list");
    let unknown = text.strip_prefix("unknown field `").and_then(|rest| rest.split_once('`'));
    match unknown {
        Some((key, _)) if value::has_key::<File>(key) => {
            format!("unknown field `{key}` in this table: write it above the first [table]")
        }
        Some((key, _)) if value::has_key::<Protocol>(key) => {
            format!("unknown field `{key}` outside of [protocol]: write it in that table")
        }
        Some((key, _)) => match serf::replacement(key) {
            Some(instead) => format!("unknown field `{key}`, which is a key of Serf: {instead}"),
            None => text,
        },
        None => text,
    }
}

/// Sets of mechanisms, for comparisons.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum MechanismSet {
    /// All mechanisms.
    All,
    /// The mechanisms of the Lifeguard paper.
    Lifeguard,
    /// The mechanisms of the SWIM paper.
    Plain,
}

impl File {
    /// Returns the settings of the transport.
    pub(crate) fn tls(&self) -> TlsSettings {
        TlsSettings {
            transport: self.transport,
            tls_ca: self.tls_ca.clone(),
            tls_cert: self.tls_cert.clone(),
            tls_key: self.tls_key.clone(),
            tls_crl: self.tls_crl.clone(),
            tls_allowed: self.tls_allowed.clone().unwrap_or_default(),
            tls_mode: self.tls_mode,
            tls_names: self.tls_names,
            tls_revoked: self.tls_revoked.clone().unwrap_or_default(),
        }
    }

    /// Returns the ports for the clients of service discovery.
    #[cfg(feature = "catalog")]
    pub(crate) fn listeners(&self) -> Listeners {
        let Self { dns_listen, consul_listen, .. } = *self;
        Listeners { dns_listen, dns_domain: self.dns_domain.clone(), consul_listen }
    }

    /// Returns a warning for each value that is valid, but probably a mistake.
    pub(crate) fn warnings(&self, profile: Profile) -> Vec<String> {
        let keys = self.metadata.keys().filter(|key| COMMON_KEYS.contains(&key.as_str()));
        let warning = |key| {
            format!("metadata.{key} is not the agent's {key}: that is set above the first [table]")
        };
        keys.map(warning).chain(self.protocol.warnings(&profile.options())).collect()
    }

    /// Returns the settings that the file contains under both their old and their new name.
    pub(crate) fn repeated_keys(&self) -> Vec<RepeatedKey> {
        let datagrams = self.stranger_datagrams.and(self.unknown_peer_datagrams);
        let streams = self.stranger_streams.and(self.unknown_peer_streams);
        let has_both = |old, new| self.protocol.has_key(old) && self.protocol.has_key(new);
        let reconnect = has_both("healing_interval", "reconnect_interval");
        let retention = has_both("dead_retention", "tombstone_retention");
        let mut repeated = Vec::new();
        for (table, old, new, is_repeated) in [
            (None, "stranger_datagrams", "unknown_peer_datagrams", datagrams.is_some()),
            (None, "stranger_streams", "unknown_peer_streams", streams.is_some()),
            (Some("protocol"), "healing_interval", "reconnect_interval", reconnect),
            (Some("protocol"), "dead_retention", "tombstone_retention", retention),
        ] {
            if is_repeated {
                let error = format!("old name of {new}, which is also set: remove one of them");
                repeated.push(RepeatedKey { table, old, error });
            }
        }
        repeated
    }

    /// Parses the text of a file. An error is one line that begins with the position.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if serf::is_json(text) {
            return Err(format!(":1: {}", serf::IS_JSON));
        }
        toml::from_str(text).map_err(|error| {
            let position = match error.span() {
                Some(span) => position(text, span.start),
                None => String::new(),
            };
            // A command may have a secret too.
            match secrets::is_secret_name(&position) || message(&error).ends_with(filter::TABLE) {
                true => format!("{position}: {}", secrets::without_value(message(&error))),
                false => format!("{position}: {}", message(&error)),
            }
        })
    }
}

/// Reads the text of a configuration file.
pub(crate) fn read_text(path: &Path) -> Result<String, Failure> {
    let text = limited_file::read(path, MAX_MEBIBYTES)
        .and_then(|bytes| utf8_text(&bytes).map(str::to_owned));
    text.map_err(|error| Failure::Usage(format!("{}: {error}", path.display())))
}

/// Returns whether a file that may have errors sets the log format to JSON.
pub(crate) fn has_json_log(text: &str) -> bool {
    let (table, _) = DeTable::parse_recoverable(text);
    let format = table.get_ref().get("log_format");
    format.is_some_and(|format| format.get_ref().as_str() == Some("json"))
}

/// A setting that a file contains under its old and its new name.
pub(crate) struct RepeatedKey {
    /// `None` for keys outside of tables.
    pub(crate) table: Option<&'static str>,
    pub(crate) old: &'static str,
    pub(crate) error: String,
}

/// Describes an error of a file, and names the command that reports all errors.
pub(crate) fn invalid_file(path: &Path, why: &str) -> Failure {
    let path = path.display();
    Failure::Usage(format!("{path}{why} (swim check-config {path} lists all errors)"))
}

/// Returns `:LINE: KEY` for an offset in a text.
fn position(text: &str, offset: usize) -> String {
    let before = text.get(..offset).unwrap_or(text);
    let number = before.matches('\n').count() + 1;
    let line = text.lines().nth(number - 1).unwrap_or_default();
    match line.split_once('=') {
        // A line of a keyring ends with `=` too.
        Some((key, value))
            if key.trim().len() <= MAX_SHOWN_KEY && !value.trim_start_matches('=').is_empty() =>
        {
            format!(":{number}: {}", key.trim())
        }
        _ => format!(":{number}"),
    }
}

impl From<MechanismSet> for Mechanisms {
    fn from(set: MechanismSet) -> Self {
        match set {
            MechanismSet::All => Self::all(),
            MechanismSet::Lifeguard => Self::lifeguard(),
            MechanismSet::Plain => Self::plain(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use swim_handlers::filter::DEFAULT_TIMEOUT;

    #[test]
    fn all_keys_are_parsed() {
        let file = File::parse(include_str!("../../../tests/it/data/all-keys.toml")).unwrap();
        assert_eq!(file.name.as_deref(), Some("node-1"));
        assert_eq!(file.http_token_file.as_deref(), Some("/etc/swim/token"));
        assert_eq!(file.http_socket_mode, Some(SocketMode::Group));
        assert_eq!(file.keyring_file.as_deref(), Some("/etc/swim/keyring"));
        assert_eq!(file.sealing, Some(Sealing::Send));
        let rates = (file.unknown_peer_datagrams, file.unknown_peer_streams, file.member_datagrams);
        assert_eq!(rates, (Some(200), Some(50), Some(0)));
        assert_eq!(file.metadata["role"], "web");
        assert_eq!(file.data_dir.as_deref(), Some(Path::new("/var/lib/swim")));
        assert!(file.dns_server.is_some());
        assert_eq!((file.allow.unwrap().len(), file.max_members), (2, Some(1_000)));
        assert_eq!(file.failed_retention, Some(Duration::from_secs(48 * 3_600)));
        assert_eq!(file.unready_when_isolated, Some(true));
        assert_eq!(file.tolerate_pause, Some(Duration::from_secs(8)));
        assert_eq!(file.crash_evidence, Some(false));
        let handlers: Vec<_> = file
            .event_handlers
            .iter()
            .map(|table| table.handler(DEFAULT_TIMEOUT).unwrap())
            .collect();
        assert_eq!(handlers[0].timeout.as_secs(), 300);
        assert_eq!(handlers[1].command, "logger swim");
        assert_eq!(handlers[1].timeout, DEFAULT_TIMEOUT);
        let mut options = Options::lan();
        file.protocol.apply(&mut options);
        assert_eq!(options.gossip.base.probe_interval, 900);
        assert_eq!(options.mechanisms, Mechanisms::lifeguard());
        assert!(!options.coordinates);
        options.validate().unwrap();
    }

    #[test]
    fn unknown_key_is_reported_with_its_line() {
        let error = File::parse("name = \"a\"\nbnd = \"x\"\n").unwrap_err();
        assert!(error.starts_with(":2: bnd: ") && error.contains("`bnd`"), "{error}");
        let error = File::parse("[protocol]\nprobe_intervall = 3\n").unwrap_err();
        assert!(error.starts_with(":2: ") && error.contains("probe_intervall"), "{error}");
    }

    #[test]
    fn invalid_value_is_reported_with_its_key() {
        for (text, key) in [
            ("bind = \"localhost\"", "bind"),
            ("http_addr = \"nowhere\"", "http_addr"),
            ("dns_server = \"localhost\"", "dns_server"),
            ("profile = \"moon\"", "profile"),
            ("log_level = \"loud\"", "log_level"),
            ("failed_retention = \"721h\"", "failed_retention"),
            ("tolerate_pause = \"25h\"", "tolerate_pause"),
            ("unready_when_isolated = 1", "unready_when_isolated"),
            ("unknown_peer_streams = -1", "unknown_peer_streams"),
            ("stranger_streams = -1", "stranger_streams"),
            ("member_datagrams = 5_000_000_000", "member_datagrams"),
            ("[protocol]\nfanout = -1", "fanout"),
            ("[metadata]\nrole = 3", "role"),
        ] {
            let error = File::parse(text).unwrap_err();
            assert!(error.contains(key) && !error.contains('\n'), "{error}");
        }
    }
}
