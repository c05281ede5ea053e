//! `swim agent`: one member, with its admin endpoint.

mod banner;
#[cfg(feature = "catalog")]
mod catalog;
pub(crate) mod config;
mod logging;
mod orphans;
mod reload;
mod systemd;
pub(crate) mod transport;

use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use swim_admin::EndpointSettings;
use swim_admin::address::HttpAddr;
use swim_admin::routes::query;
use swim_admin::server::{self, BoundEndpoint, Server};
use swim_admin::{Admin, LeaveRequest};
use swim_cli::client::address;
use swim_cli::commands::meta;
use swim_cli::output::failure::Failure;
use swim_cli::signals::{Hangups, Signals};
use swim_cluster::access::Subnet;
use swim_cluster::internal::duration;
use swim_cluster::kv::Limits;
use swim_cluster::{Node, SpawnError};
use swim_handlers::filter::Handler;
use swim_handlers::{Handlers, Surroundings};
use tokio::runtime;
use tokio::sync::mpsc;
use tokio::{task, time};
use tracing::info;

use crate::early_signals::EarlySignals;
use config::choices::{Profile, SocketMode};
use config::keyring::{KeyringFile, Sealing};
use config::secret_file::{self, TokenFile};
use config::settings::Settings;
use config::tls::TlsSettings;
use config::validation;
use logging::{LogFormat, LogLevel};
use reload::Reload;
use transport::Certificates;

/// Maximum number of threads for blocking work, such as filters over all members and reading files.
/// Tokio's default of 512 exceeds the task limit of many services.
const BLOCKING_THREADS: usize = 16;

/// Number of files that an agent may need to have open. The default limit of macOS is 256.
const OPEN_FILES: usize = 1_024;

/// Time limit for the leave. With the endpoint and the log, a stop then takes less than 10 s.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(7);

/// Run an agent until SIGINT, SIGTERM or `swim leave`.
#[derive(Debug, Clone, clap::Args)]
#[command(after_help = config::environment::HELP)]
pub(crate) struct Args {
    /// Node name, unique in the cluster [default: the one in the data directory, or the host name].
    #[arg(long, value_parser = validation::name)]
    name: Option<String>,
    /// Address for gossip by UDP and TCP; port 0 picks a free port [default: 127.0.0.1:7946, or
    /// with seeds on other hosts port 7946 of the address that reaches them].
    #[arg(long, value_name = "IP:PORT", value_parser = address::bind)]
    bind: Option<SocketAddr>,
    /// Address that other members use, if it differs from --bind: an IP address, an interface or a
    /// host name, each with or without :PORT.
    #[arg(long, value_name = "IP|IFACE|HOST", value_parser = validation::advertise)]
    advertise: Option<String>,
    /// Seed to join through; may be given several times. srv:NAME looks up SRV records, mdns:NAME
    /// finds agents on the network segment. Retried until one seed answers.
    #[arg(long, visible_alias = "retry-join", value_name = "HOST:PORT", value_parser = address::seed)]
    join: Vec<String>,
    /// DNS server that resolves the names of seeds [default: the system's].
    #[arg(long, value_name = "IP:PORT", value_parser = address::dns_server)]
    dns_server: Option<SocketAddr>,
    /// Group name: agents with the same one find each other by multicast DNS on their network
    /// segment [default: none].
    #[arg(long, value_name = "NAME", value_parser = address::mdns_group)]
    discover: Option<String>,
    /// Network interface for --discover [default: the one with the advertised address].
    #[arg(long, value_name = "IFACE")]
    discover_interface: Option<String>,
    /// Network that may contain members, such as 10.0.0.0/8, or an IP address; may be given several
    /// times. Other addresses are ignored [default: all networks].
    #[arg(long, value_name = "NET", value_parser = Subnet::from_str)]
    allow: Vec<Subnet>,
    /// Size limit of the member table, dead members included. When it is full, a new member
    /// replaces the member that died or left first, or is rejected if all are alive [default:
    /// 65536].
    #[arg(long, value_name = "COUNT", value_parser = validation::parse_max_members)]
    max_members: Option<usize>,
    /// Size limit of one member's keys and values, at most 3MiB [default: 1MiB].
    #[arg(long, value_name = "SIZE", value_parser = config::size::member_limit)]
    kv_member_limit: Option<usize>,
    /// Size limit of the keys and values of all members [default: 64MiB].
    #[arg(long, value_name = "SIZE", value_parser = config::size::parse)]
    kv_total_limit: Option<usize>,
    /// How long a member may be silent without being reported dead; use the same value on all
    /// members [default: five probe intervals, 5s with the profile lan].
    #[arg(long, value_name = "TIME", value_parser = validation::tolerate_pause)]
    tolerate_pause: Option<Duration>,
    /// Report a member dead at once when its host starts to refuse connections [default: true].
    #[arg(long, value_name = "BOOL")]
    crash_evidence: Option<bool>,
    /// How long a member that died stays listed as dead; 0s lists it for some minutes only
    /// [default: 24h].
    #[arg(long, value_name = "TIME", value_parser = validation::failed_retention)]
    failed_retention: Option<Duration>,
    /// Respond to /readyz with 503 while the agent receives nothing from other members
    /// [default: false].
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    unready_when_isolated: Option<bool>,
    /// Metadata of this member; may be given several times.
    #[arg(long, value_name = "K=V", value_parser = meta::pair)]
    meta: Vec<(String, String)>,
    /// Cluster name; packets of other clusters are dropped [default: swim].
    #[arg(long, value_name = "NAME", value_parser = validation::cluster)]
    cluster: Option<String>,
    /// Timing preset [default: lan].
    #[arg(long, value_enum)]
    profile: Option<Profile>,
    /// Directory for state that survives a restart; created if missing [default: none].
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Address of the admin endpoint: IP:PORT, unix:/PATH or none [default: 127.0.0.1:7373].
    #[arg(long, value_name = "ADDR")]
    http_addr: Option<HttpAddr>,
    /// File with the token for the admin endpoint; required if other machines can reach it.
    #[arg(long, value_name = "FILE", value_parser = secret_file::read::<TokenFile>)]
    http_token_file: Option<TokenFile>,
    /// Permissions of the Unix socket of the admin endpoint [default: 600].
    #[arg(long, value_enum, value_name = "MODE")]
    http_socket_mode: Option<SocketMode>,
    /// File with the encryption keys [default: none, packets are plaintext].
    #[arg(long, value_name = "FILE", value_parser = secret_file::read::<KeyringFile>)]
    keyring_file: Option<KeyringFile>,
    /// Encryption mode; needs a keyring file [default: require].
    #[arg(long, value_enum, value_name = "MODE")]
    sealing: Option<Sealing>,
    #[command(flatten)]
    tls: TlsSettings,
    #[cfg(feature = "catalog")]
    #[command(flatten)]
    listeners: config::catalog::Listeners,
    /// Rate limit for datagrams of one unknown address, per second; 0 is unlimited [default: 500].
    #[arg(long, value_name = "N", conflicts_with = "stranger_datagrams")]
    unknown_peer_datagrams: Option<u32>,
    /// Rate limit for TCP streams of one unknown address, per second; 0 is unlimited [default: 20].
    #[arg(long, value_name = "N", conflicts_with = "stranger_streams")]
    unknown_peer_streams: Option<u32>,
    /// Old name of --unknown-peer-datagrams.
    #[arg(long, hide = true, value_name = "N")]
    stranger_datagrams: Option<u32>,
    /// Old name of --unknown-peer-streams.
    #[arg(long, hide = true, value_name = "N")]
    stranger_streams: Option<u32>,
    /// Rate limit for datagrams of one member, per second; 0 is unlimited [default: 10000].
    #[arg(long, value_name = "N")]
    member_datagrams: Option<u32>,
    /// Configuration file; flags override it. SIGHUP reloads log_level, metadata, event_handlers,
    /// services, sealing, tls_mode, and the files with keys and certificates.
    #[arg(long, value_name = "FILE.toml")]
    config: Option<PathBuf>,
    /// Command to run on events, [FILTER=]COMMAND; may be given several times. See docs/events.md
    /// for filters, environment and input.
    #[arg(long, value_name = "[FILTER=]COMMAND", value_parser = swim_handlers::filter::handler)]
    event_handler: Vec<Handler>,
    /// Time limit for the commands of event handlers; slower ones are killed [default: 30s].
    #[arg(long, value_name = "TIME", value_parser = duration::parse_timeout)]
    event_handler_timeout: Option<Duration>,
    /// Log level; logs go to standard error [default: info].
    #[arg(long, value_enum, value_name = "LEVEL")]
    log_level: Option<LogLevel>,
    /// Format of log lines [default: text].
    #[arg(long, value_enum, value_name = "FORMAT")]
    log_format: Option<LogFormat>,
}

/// Runs until the agent is asked to end.
pub(crate) fn run(args: Args, early_signals: EarlySignals) -> Result<(), Failure> {
    let settings = Settings::new(args.clone())?;
    let cannot_start = |error| failed("cannot start", &error);
    let log = logging::start(settings.log_level, settings.log_format).map_err(cannot_start)?;
    settings.log_warnings();
    swim_admin::open_files::allow(OPEN_FILES);
    let mut runtime = runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().max_blocking_threads(BLOCKING_THREADS).build();
    let runtime = runtime.map_err(cannot_start)?;
    let reload = Reload::new(args, settings.clone(), log.level());
    let done = runtime.block_on(serve(settings, reload, early_signals));
    // An open DNS lookup must not delay the exit.
    runtime.shutdown_background();
    log.finish();
    done
}

async fn serve(
    settings: Settings,
    reload: Reload,
    early_signals: EarlySignals,
) -> Result<(), Failure> {
    let mut signals = Signals::new().map_err(|error| failed("cannot handle signals", &error))?;
    let hangups = Hangups::new().map_err(|error| failed("cannot handle signals", &error))?;
    early_signals.finish();
    tokio::spawn(orphans::reap());
    let certificates = Certificates::default();
    #[cfg(feature = "catalog")]
    let ports = catalog::Ports::bind(&settings)?;
    let (bound, handle) = tokio::select! {
        started = start(&settings, &certificates) => started?,
        signal = signals.next() => {
            // No other member knows this agent yet, so it sends no leave message.
            info!("{signal}: stopped during the start");
            return Ok(());
        }
    };
    let surroundings = Surroundings {
        node: handle.clone(),
        http_addr: bound.as_ref().map_or(&HttpAddr::None, |it| &it.address).for_commands(),
        token_file: settings
            .http_token
            .as_ref()
            .map(|it| it.path.clone().into())
            .unwrap_or_default(),
        data_dir: settings.data_dir.clone(),
    };
    // No member has joined yet, so handlers receive every event.
    let (changes, services) = mpsc::channel(1);
    let mut handlers = Handlers::start(surroundings, settings.handlers.clone(), services)
        .map_err(|error| failed("cannot start event handlers", &error))?;
    #[cfg(feature = "catalog")]
    let (ports, services) =
        (ports.addresses(), catalog::Services::start((&handle, &settings), ports, changes).await?);
    #[cfg(feature = "catalog")]
    let reload = reload.with_catalog(services.catalog.clone());
    #[cfg(not(feature = "catalog"))]
    let (ports, ()) = ([], drop(changes));
    let (sender, mut leave) = mpsc::channel(1);
    let http_addr = bound.as_ref().map_or(&HttpAddr::None, |bound| &bound.address);
    let banner = banner::text(&handle, http_addr, settings.profile, &ports);
    let server = bound.map(|bound| {
        let endpoint = EndpointSettings {
            address: bound.address.to_string(),
            token: settings.http_token.as_ref().map(|file| file.token.clone()),
            any_host: false,
            event_limit: settings.options.event_limit,
            unready_when_isolated: settings.unready_when_isolated,
        };
        let admin = Admin::new(handle.clone(), endpoint, Some(sender), handlers.dropped());
        #[cfg(feature = "catalog")]
        let admin = admin.with_catalog(services.catalog.clone());
        Server::start(admin, bound)
    });
    // The start does not wait for this output, because a stopped terminal must not stop the agent.
    let banner = task::spawn_blocking(move || banner::print(&banner));
    let watched = handle.clone();
    let ready = tokio::spawn(async move {
        // This fails only when the runtime ends.
        let _ = banner.await;
        banner::print_when_ready(&watched).await;
    });
    let renewal = tokio::spawn(certificates.clone().renew(handle.name().to_owned(), settings.tls));
    let hangup = tokio::spawn(reload.run(handle.clone(), handlers.lists(), certificates, hangups));
    let supervision = tokio::spawn(systemd::supervise(handle.clone()));
    let request = wait_for_stop(&handle, &mut signals, &mut leave).await;
    supervision.abort();
    systemd::report_stop();
    hangup.abort();
    renewal.abort();
    ready.abort();
    let commands_ended = handlers.stop();
    let has_left = Cell::new(false);
    let leaving = async {
        leave_cluster(&handle, request?, leave).await;
        has_left.set(true);
        Ok(())
    };
    let stop = async {
        // The last commands may ask the endpoint for the members.
        let (left, ()) = tokio::join!(leaving, commands_ended);
        if let Some(server) = server {
            server.finish().await;
        }
        left
    };
    let stopped = tokio::select! {
        stopped = stop => stopped,
        signal = signals.next() => match has_left.get() {
            true => Ok(()),
            false => Err(Failure::Failed(format!("{signal} again: stopped before the leave message was sent"))),
        },
    };
    handlers.kill().await;
    #[cfg(feature = "catalog")]
    services.stop().await;
    stopped
}

/// Binds the admin endpoint, then starts the node. A node without its endpoint must not join.
async fn start(
    settings: &Settings,
    certificates: &Certificates,
) -> Result<(Option<BoundEndpoint>, Node), Failure> {
    let mode = match settings.http_socket_mode {
        SocketMode::Owner => server::SocketMode::Owner,
        SocketMode::Group => server::SocketMode::Group,
    };
    let bound = BoundEndpoint::new(&settings.http_addr, mode).await.map_err(|error| {
        Failure::Failed(format!(
            "cannot bind the admin endpoint on {}: {error} (set another address with \
             --http-addr, or none)",
            settings.http_addr
        ))
    })?;
    Ok((bound, spawn(settings, certificates).await?))
}

async fn spawn(settings: &Settings, certificates: &Certificates) -> Result<Node, Failure> {
    let mut builder = Node::builder()
        .join(&settings.join)
        .metadata(&settings.metadata)
        .cluster(&settings.cluster)
        .options(settings.options.clone())
        .allow(settings.allow.iter().copied())
        .rate_limits(settings.rate_limits)
        .patterns_with_budget(query::pattern);
    if let Some(name) = &settings.name {
        builder = builder.name(name);
    }
    if let Some(address) = settings.bind {
        builder = builder.bind(address);
    }
    if let Some(name) = &settings.advertise {
        builder = builder.advertise_name(name);
    }
    if let Some(address) = settings.dns_server {
        builder = builder.dns_server(address);
    }
    if let Some(name) = &settings.discover {
        builder = builder.discover(name);
    }
    if let Some(interface) = &settings.discover_interface {
        builder = builder.discover_interface(interface);
    }
    if let Some((keys, mode)) = &settings.sealing {
        builder = builder.seal(keys.clone(), *mode);
    }
    if let Some(max_members) = settings.max_members {
        builder = builder.max_members(max_members);
    }
    let limits = Limits::default();
    let limits = settings.kv_member_limit.map_or(limits, |bytes| limits.per_member(bytes));
    builder = builder.kv(settings.kv_total_limit.map_or(limits, |bytes| limits.in_all(bytes)));
    if let Some(pause) = settings.tolerate_pause {
        builder = builder.tolerate_pause(pause);
    }
    builder = builder.crash_evidence(settings.crash_evidence).requests(false);
    if let Some(time) = settings.failed_retention {
        builder = builder.failed_retention(time);
    }
    if let Some(directory) = &settings.data_dir {
        builder = builder.data_dir(directory);
    }
    let (certificates, tls) = (certificates.clone(), settings.tls.clone());
    let bind = move |address| {
        let (certificates, tls) = (certificates.clone(), tls.clone());
        async move { certificates.bind(address, tls).await }
    };
    builder.bind_host_transport(bind).spawn().await.map_err(|error| match (error, &settings.tls) {
        (SpawnError::OtherName { name, .. }, Some(tls)) => Failure::Usage(tls.name_error(&name)),
        (error, _) => spawn_failure(error),
    })
}

/// Distinguishes invalid settings from a host or network that is not ready.
///
/// An interface may appear later, for example, so a service manager should start the agent again.
fn spawn_failure(error: SpawnError) -> Failure {
    let message = format!("{error}{}", swim_admin::flags::hint(error.setting()));
    match error {
        SpawnError::Config(_)
        | SpawnError::Codec(_)
        | SpawnError::Seal(_)
        | SpawnError::Seed { .. }
        | SpawnError::Outside { .. }
        | SpawnError::NoRoom { .. }
        | SpawnError::OtherName { .. }
        | SpawnError::Advertise { .. } => Failure::Usage(message),
        SpawnError::Bind(_) => {
            Failure::Failed(format!("{error} (set another address with --bind)"))
        }
        SpawnError::State(_) => {
            Failure::Failed(format!("{error} (set another directory with --data-dir)"))
        }
        _ => Failure::Failed(message),
    }
}

/// Waits for a signal or a request to leave. Returns the request.
async fn wait_for_stop(
    handle: &Node,
    signals: &mut Signals,
    leave: &mut mpsc::Receiver<LeaveRequest>,
) -> Result<Option<LeaveRequest>, Failure> {
    tokio::select! {
        signal = signals.next() => {
            info!("{signal}: leaving the cluster");
            Ok(None)
        }
        Some(request) = leave.recv() => {
            info!("asked to leave the cluster");
            Ok(Some(request))
        }
        () = handle.stopped() => {
            Err(Failure::Failed("the agent has stopped: its sockets failed".to_owned()))
        }
    }
}

/// Leaves the cluster, and answers the requests to do so.
async fn leave_cluster(
    handle: &Node,
    first: Option<LeaveRequest>,
    mut further: mpsc::Receiver<LeaveRequest>,
) {
    // This fails when the node has already stopped, or waits for a disk that hangs.
    let _ = time::timeout(LEAVE_TIMEOUT, handle.leave()).await;
    tokio::spawn(async move {
        // The clients may have gone.
        let _ = first.map(|request| request.send(()));
        while let Some(request) = further.recv().await {
            let _ = request.send(());
        }
    });
    info!("left the cluster");
}

fn failed(what: &str, error: &io::Error) -> Failure {
    Failure::Failed(format!("{what}: {error}"))
}

#[cfg(test)]
mod tests {
    use clap::Args as _;
    use swim_admin::flags::hint;

    use super::*;

    #[test]
    fn settings_are_named_by_their_flags() {
        let flags = Args::augment_args(clap::Command::new("agent"));
        for setting in [
            "name",
            "bind",
            "advertise",
            "join",
            "discover",
            "discover_interface",
            "allow",
            "max_members",
            "seal",
        ] {
            let message = hint(Some(setting));
            let (_, flag) = message.strip_suffix(')').unwrap().split_once("--").unwrap();
            assert!(flags.get_arguments().any(|known| known.get_long() == Some(flag)), "{message}");
        }
        assert_eq!(hint(Some("bind,max_members")), " (--bind; --max-members)");
        assert!(spawn_failure(SpawnError::HostName).to_string().ends_with("`name` (--name)"));
    }

    #[test]
    fn missing_network_is_no_usage_error() {
        let bound = ([0, 0, 0, 0], 0).into();
        let (name, why) = ("x".to_owned(), "it is not there".to_owned());
        for later in [
            SpawnError::NoAddress { bound, family: "IPv4" },
            SpawnError::AdvertiseName { given: name.clone(), why: why.clone() },
            SpawnError::Discover { name, why },
            SpawnError::HostName,
        ] {
            assert!(matches!(spawn_failure(later), Failure::Failed(_)));
        }
        let never = SpawnError::Advertise { address: bound, why: "nobody can send to it" };
        assert!(matches!(spawn_failure(never), Failure::Usage(_)));
    }
}
