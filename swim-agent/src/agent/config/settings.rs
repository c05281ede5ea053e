//! The settings that an agent runs with: flags first, then the configuration file, then defaults.
//! Flags include variables of the environment.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use swim_admin::address::HttpAddr;
use swim_cli::client::address;
use swim_cli::output::failure::Failure;
use swim_cli::output::log_line;
use swim_cli::output::secrets::shown_path;
use swim_cluster::Options;
use swim_cluster::access::{RateLimits, Subnet};
use swim_cluster::internal::home;
use swim_cluster::keys::{Keys, Mode};
use swim_handlers::filter::{self, Handler};
use swim_handlers::{check_shell, script};

use crate::agent::Args;
#[cfg(feature = "catalog")]
use crate::agent::config::catalog::Listeners;
use crate::agent::config::choices::{Profile, SocketMode};
use crate::agent::config::file::{self, File, Protocol, RestartSetting, protocol_settings};
use crate::agent::config::secret_file::TokenFile;
use crate::agent::config::tls;
use crate::agent::config::{environment, keyring, secret_file, validation};
use crate::agent::logging::{LogFormat, LogLevel};
use crate::agent::transport::Tls;

/// The settings of an agent.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    /// The default is the host's name.
    pub(crate) name: Option<String>,
    /// If none is given, the seeds decide.
    pub(crate) bind: Option<SocketAddr>,
    pub(crate) advertise: Option<String>,
    pub(crate) join: Vec<String>,
    pub(crate) dns_server: Option<SocketAddr>,
    pub(crate) discover: Option<String>,
    pub(crate) discover_interface: Option<String>,
    /// Networks that may contain members. An empty list allows all.
    pub(crate) allow: Vec<Subnet>,
    pub(crate) max_members: Option<usize>,
    pub(crate) kv_member_limit: Option<usize>,
    pub(crate) kv_total_limit: Option<usize>,
    pub(crate) failed_retention: Option<Duration>,
    /// Whether `/readyz` responds with 503 while the agent is isolated.
    pub(crate) unready_when_isolated: bool,
    pub(crate) tolerate_pause: Option<Duration>,
    pub(crate) crash_evidence: bool,
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) cluster: String,
    pub(crate) profile: Profile,
    /// Changes of the file to the profile.
    protocol: Protocol,
    pub(crate) options: Options,
    pub(crate) rate_limits: RateLimits,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) http_addr: HttpAddr,
    pub(crate) http_token: Option<TokenFile>,
    pub(crate) http_socket_mode: SocketMode,
    /// Keys, and which packets must be encrypted.
    pub(crate) sealing: Option<(Keys, Mode)>,
    /// Certificates for QUIC; `None` with UDP and TCP.
    pub(crate) tls: Option<Tls>,
    /// Set in place of `tls` if a certificate is not valid at this time. No agent starts then.
    pub(crate) untimely_certificate: Option<String>,
    /// Handlers of the flags, then those of the file.
    pub(crate) handlers: Vec<Handler>,
    #[cfg(feature = "catalog")]
    pub(crate) services: Vec<swim_catalog::Service>,
    #[cfg(feature = "catalog")]
    pub(crate) listeners: Listeners,
    pub(crate) log_level: LogLevel,
    pub(crate) log_format: LogFormat,
    /// Parts of the file that are valid, but probably mistakes.
    pub(crate) warnings: Vec<String>,
}

const ADMIN_PORT: u16 = 7373;

impl Settings {
    /// Reads the file, if one is named, and lets the flags override it.
    ///
    /// # Errors
    /// A setting is invalid or a file cannot be read. The message names its source.
    pub(crate) fn new(mut args: Args) -> Result<Self, Failure> {
        args.config = args.config.map(home::expand).transpose().map_err(Failure::Usage)?;
        let path = args.config.clone();
        let text = path.as_deref().map_or_else(|| Ok(String::new()), file::read_text);
        let is_json = match (args.log_format, &text) {
            (Some(format), _) => format == LogFormat::Json,
            (None, Ok(text)) => file::has_json_log(text),
            (None, Err(_)) => false,
        };
        // Errors of the file are already part of the log.
        log_line::set_json(is_json);
        let file = File::parse(&text?)
            .map_err(|why| file::invalid_file(path.as_deref().unwrap_or("".as_ref()), &why))?;
        find_secrets(&args, &file)?;
        let mut settings = Self::merge(args, file).map_err(|(source, why)| match path {
            Some(path) if source == path.display().to_string() => {
                file::invalid_file(&path, &format!(": {why}"))
            }
            _ => Failure::Usage(format!("{}: {why}", environment::source(&source))),
        })?;
        if let Some(why) = settings.untimely_certificate.take() {
            return Err(Failure::Failed(why));
        }
        check_shell(&settings.handlers).map_err(Failure::Usage)?;
        settings.warn_of_scripts();
        Ok(settings)
    }

    /// Adds the warnings about the scripts of the event handlers.
    pub(crate) fn warn_of_scripts(&mut self) {
        self.warnings.extend(self.handlers.iter().filter_map(script::warning));
    }

    /// Logs the warnings about the file.
    pub(crate) fn log_warnings(&self) {
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }
    }

    /// Returns the keys that have changed since the `start` and need a restart.
    pub(crate) fn changes_for_restart(&self, start: &Self) -> Vec<&'static str> {
        // Both sets of options use the current profile. Otherwise, a new profile would list all of
        // its options.
        let protocol_settings = |protocol: &Protocol| {
            let mut options = self.profile.options();
            protocol.apply(&mut options);
            protocol_settings(&options)
        };
        let current = self.restart_settings().into_iter().chain(protocol_settings(&self.protocol));
        let previous =
            start.restart_settings().into_iter().chain(protocol_settings(&start.protocol));
        let mut changed = Vec::new();
        for (current, previous) in current.zip(previous) {
            if current != previous {
                changed.push(current.0);
            }
        }
        if self.http_token != start.http_token {
            changed.push("http_token_file");
        }
        changed
    }

    /// Returns the settings that need a restart, without those of the protocol and the token.
    fn restart_settings(&self) -> Vec<RestartSetting> {
        vec![
            ("name", format!("{:?}", self.name)),
            ("bind", format!("{:?}", self.bind)),
            ("advertise", format!("{:?}", self.advertise)),
            ("join", format!("{:?}", self.join)),
            ("dns_server", format!("{:?}", self.dns_server)),
            ("discover", format!("{:?}", self.discover)),
            ("discover_interface", format!("{:?}", self.discover_interface)),
            ("allow", format!("{:?}", self.allow)),
            ("max_members", format!("{:?}", self.max_members)),
            ("kv_member_limit", format!("{:?}", self.kv_member_limit)),
            ("kv_total_limit", format!("{:?}", self.kv_total_limit)),
            ("failed_retention", format!("{:?}", self.failed_retention)),
            ("unready_when_isolated", self.unready_when_isolated.to_string()),
            ("tolerate_pause", format!("{:?}", self.tolerate_pause)),
            ("crash_evidence", self.crash_evidence.to_string()),
            ("cluster", self.cluster.clone()),
            ("profile", self.profile.as_str().to_owned()),
            ("data_dir", format!("{:?}", self.data_dir)),
            ("http_addr", self.http_addr.to_string()),
            ("http_socket_mode", format!("{:?}", self.http_socket_mode)),
            ("keyring_file", format!("{:?}", keyring::path(self.sealing.as_ref()))),
            ("transport", if self.tls.is_some() { "quic" } else { "udp" }.to_owned()),
            ("unknown_peer_datagrams", self.rate_limits.stranger_datagrams.to_string()),
            ("unknown_peer_streams", self.rate_limits.stranger_streams.to_string()),
            ("member_datagrams", self.rate_limits.member_datagrams.to_string()),
            ("log_format", format!("{:?}", self.log_format)),
            #[cfg(feature = "catalog")]
            ("dns_listen", format!("{:?}", self.listeners.dns_listen)),
            #[cfg(feature = "catalog")]
            ("dns_domain", format!("{:?}", self.listeners.dns_domain)),
            #[cfg(feature = "catalog")]
            ("consul_listen", format!("{:?}", self.listeners.consul_listen)),
        ]
    }

    /// Combines flags, file and defaults, in this order. An error comes with its source.
    pub(crate) fn merge(args: Args, file: File) -> Result<Self, (String, String)> {
        let path = args.config.as_deref().unwrap_or("".as_ref()).display().to_string();
        let rate_limits = rate_limits(&args, &file);
        #[cfg(feature = "catalog")]
        let listeners = args.listeners.or(file.listeners());
        let tls = tls::merged(args.tls, file.tls(), &path, Tls::read)?;
        let (tls, untimely_certificate) = tls.map_or_else(|why| (None, Some(why)), |it| (it, None));
        let profile = args.profile.or(file.profile).unwrap_or(Profile::Lan);
        let mut warnings = file.warnings(profile);
        warnings.extend(tls.iter().flat_map(Tls::warnings));
        let mut options = profile.options();
        file.protocol.apply(&mut options);
        options.validate().map_err(|error| {
            let error = file.protocol.with_written_key(error);
            (path.clone(), error.to_string())
        })?;
        validate(&file).map_err(|why| (path.clone(), why))?;
        let join = if args.join.is_empty() { file.join.unwrap_or_default() } else { args.join };
        let timeout = args.event_handler_timeout.unwrap_or(filter::DEFAULT_TIMEOUT);
        let mut handlers = args.event_handler;
        for handler in &mut handlers {
            handler.timeout = timeout;
        }
        for table in &file.event_handlers {
            match table.handler(timeout) {
                Ok(handler) => handlers.push(handler),
                Err((key, why)) => return Err((path, format!("event_handlers.{key}: {why}"))),
            }
        }
        let socket_mode = args.http_socket_mode.or(file.http_socket_mode);
        let metadata = merged_metadata(args.meta, file.metadata, &path, options.metadata_limit)?;
        let token_path = file.http_token_file.as_deref();
        let http_token = flag_or_key(args.http_token_file, &path, "http_token_file", token_path)?;
        let keyring_path = file.keyring_file.as_deref();
        let keys = flag_or_key(args.keyring_file, &path, "keyring_file", keyring_path)?;
        let sealing = keyring::merged(keys, args.sealing.or(file.sealing));
        let sealing = sealing.map_err(|why| match args.sealing {
            Some(_) => ("--sealing".to_owned(), why),
            None => (path.clone(), format!("sealing: {why}")),
        })?;
        let data_dir = args.data_dir.or(file.data_dir).map(home::expand).transpose();
        let data_dir = data_dir.map_err(|why| ("data_dir".to_owned(), why))?;
        let source = if args.http_addr.is_some() { "--http-addr" } else { &path };
        let http_addr = args.http_addr.or(file.http_addr);
        let http_addr = http_addr.unwrap_or(HttpAddr::Tcp(loopback(ADMIN_PORT)));
        validation::http_addr(&http_addr, http_token.is_some())
            .map_err(|why| (source.to_owned(), why))?;
        #[cfg(feature = "catalog")]
        listeners
            .check_access(http_token.is_some())
            .map_err(|why| ("consul_listen".to_owned(), why))?;
        Ok(Self {
            name: args.name.or(file.name),
            bind: args.bind.or(file.bind),
            advertise: args.advertise.or(file.advertise),
            join,
            dns_server: args.dns_server.or(file.dns_server),
            discover: args.discover.or(file.discover),
            discover_interface: args.discover_interface.or(file.discover_interface),
            allow: allowed(args.allow, file.allow).map_err(|why| (path, why))?,
            max_members: args.max_members.or(file.max_members),
            kv_member_limit: args.kv_member_limit.or(file.kv_member_limit),
            kv_total_limit: args.kv_total_limit.or(file.kv_total_limit),
            failed_retention: args.failed_retention.or(file.failed_retention),
            tolerate_pause: args.tolerate_pause.or(file.tolerate_pause),
            crash_evidence: args.crash_evidence.or(file.crash_evidence).unwrap_or(true),
            unready_when_isolated: args
                .unready_when_isolated
                .or(file.unready_when_isolated)
                .unwrap_or(false),
            metadata,
            cluster: args.cluster.or(file.cluster).unwrap_or_else(|| "swim".to_owned()),
            profile,
            protocol: file.protocol,
            options,
            rate_limits,
            data_dir,
            http_addr,
            http_token,
            http_socket_mode: socket_mode.unwrap_or(SocketMode::Owner),
            sealing,
            tls,
            untimely_certificate,
            handlers,
            #[cfg(feature = "catalog")]
            services: file.services,
            #[cfg(feature = "catalog")]
            listeners,
            log_level: args.log_level.or(file.log_level).unwrap_or(LogLevel::Info),
            log_format: args.log_format.or(file.log_format).unwrap_or(LogFormat::Text),
            warnings,
        })
    }
}

/// Checks that the secret files exist which the configuration file names.
///
/// # Errors
/// A file is missing. It may appear later, so this is no usage error.
fn find_secrets(args: &Args, file: &File) -> Result<(), Failure> {
    let keyring = file.keyring_file.as_ref().filter(|_| args.keyring_file.is_none());
    let token = file.http_token_file.as_ref().filter(|_| args.http_token_file.is_none());
    let config = args.config.as_deref().unwrap_or("".as_ref()).display();
    for (key, path) in [("keyring_file", keyring), ("http_token_file", token)] {
        if let Some(path) = path
            && secret_file::is_missing(path)
        {
            let path = shown_path(path);
            return Err(Failure::Failed(format!("{config}: {key}: there is no file {path:?}")));
        }
    }
    if let Some((key, path)) = args.tls.clone().or(file.tls()).missing_file() {
        let path = path.to_string_lossy();
        let path = if key == "tls_key" { shown_path(&path) } else { &path };
        return Err(Failure::Failed(format!("{key}: there is no file {path}")));
    }
    Ok(())
}

/// Merges the metadata of the flags into that of the file at `path`. Errors name their source.
fn merged_metadata(
    flags: Vec<(String, String)>,
    file: BTreeMap<String, String>,
    path: &str,
    limit: usize,
) -> Result<BTreeMap<String, String>, (String, String)> {
    let source = if validation::metadata(file.clone(), limit).is_ok() { "--meta" } else { path };
    let mut metadata = file;
    metadata.extend(flags);
    validation::metadata(metadata.clone(), limit).map_err(|why| (source.to_owned(), why))?;
    Ok(metadata)
}

/// Combines the rate limits of flags, file and defaults, in this order.
fn rate_limits(args: &Args, file: &File) -> RateLimits {
    let default = RateLimits::default();
    let datagrams = args.unknown_peer_datagrams.or(args.stranger_datagrams);
    let datagrams = datagrams.or(file.unknown_peer_datagrams).or(file.stranger_datagrams);
    let streams = args.unknown_peer_streams.or(args.stranger_streams);
    let streams = streams.or(file.unknown_peer_streams).or(file.stranger_streams);
    let members = args.member_datagrams.or(file.member_datagrams);
    RateLimits {
        stranger_datagrams: datagrams.unwrap_or(default.stranger_datagrams),
        stranger_streams: streams.unwrap_or(default.stranger_streams),
        member_datagrams: members.unwrap_or(default.member_datagrams),
    }
}

/// Returns the value of a flag. Without the flag, parses the value of a key in the file at `path`.
fn flag_or_key<T: FromStr<Err = String>>(
    flag: Option<T>,
    path: &str,
    key: &str,
    text: Option<&str>,
) -> Result<Option<T>, (String, String)> {
    if flag.is_some() {
        return Ok(flag);
    }
    let Some(text) = text else { return Ok(None) };
    match text.parse() {
        Ok(value) => Ok(Some(value)),
        Err(why) => Err((path.to_owned(), format!("{key}: {why}: {:?}", shown_path(text)))),
    }
}

/// Returns the networks of the flags, or else those of the file. Both must be valid.
fn allowed(flags: Vec<Subnet>, file: Option<Vec<String>>) -> Result<Vec<Subnet>, String> {
    let mut networks = Vec::new();
    for text in file.unwrap_or_default() {
        let network = text.parse::<Subnet>();
        networks.push(network.map_err(|why| format!("allow: {why}, not {text:?}"))?);
    }
    Ok(if flags.is_empty() { networks } else { flags })
}

/// Checks the values of a file that are parsed later.
fn validate(file: &File) -> Result<(), String> {
    if let Some(repeated) = file.repeated_keys().first() {
        let key = match repeated.table {
            Some(table) => format!("{table}.{}", repeated.old),
            None => repeated.old.to_owned(),
        };
        return Err(format!("{key}: {}", repeated.error));
    }
    if let Some(name) = &file.name {
        validation::name(name).map_err(|why| format!("name: {why}"))?;
    }
    if let Some(name) = &file.cluster {
        validation::cluster(name).map_err(|why| format!("cluster: {why}"))?;
    }
    if let Some(count) = file.max_members {
        validation::max_members(count).map_err(|why| format!("max_members: {why}"))?;
    }
    for seed in file.join.iter().flatten() {
        address::seed(seed).map_err(|why| format!("join: {why}, not {seed:?}"))?;
    }
    if let Some(given) = &file.advertise {
        validation::advertise(given).map_err(|why| format!("advertise: {why}, not {given:?}"))?;
    }
    if let Some(name) = &file.discover {
        address::mdns_group(name).map_err(|why| format!("discover: {why}, not {name:?}"))?;
    }
    Ok(())
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}
