//! `swim agent`: one member, with its HTTP API.

mod banner;
#[cfg(feature = "catalog")]
mod catalog;
pub(crate) mod logging;
mod orphans;
mod reload;
mod shares;
mod systemd;

use std::cell::Cell;
use std::time::Duration;

use swim_admin::address::HttpAddr;
use swim_admin::server::{BoundSocket, Server};
use swim_admin::{Admin, EndpointSettings, LeaveRequest};
use swim_cli::output::failure::{Failure, cannot};
use swim_cli::output::{log_line, printable};
use swim_cli::signals::{Hangups, INTERRUPT, Signals};
use swim_cluster::swim_core::ConfigError;
use swim_cluster::swim_transport::internal::{blocking, boxed};
use swim_cluster::{Node, SpawnError, state};
use swim_handlers::{Handlers, Surroundings};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::{runtime, time};
use tracing::{info, warn};

use crate::early_signals::EarlySignals;
use crate::settings::{self, Certificates, Flags, Loaded, Scope, Settings, Tls};
use logging::{Log, LogFormat};
use reload::{Reload, Targets};
use shares::{BLOCKING_THREADS, Shares};

/// Time limit for the leave, which takes at most 5 s unless the disk hangs.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(7);
/// Time before a restart in which the node waits for the commands of handlers. They delay the exit,
/// which would lengthen the pause. The stop of the node still fits into the time of the whole stop.
const COMMANDS_TIME: Duration = Duration::from_secs(3);
/// Time after which a stop no longer waits for the disk. With the checks and the log, it then takes
/// less than 10 s.
const STOP_TIMEOUT: Duration = Duration::from_millis(8_700);

/// Time at the start of a stop in which signals are ignored. `timeout` sends its signal twice: to
/// the process and to its group.
const REPEAT_TIME: Duration = Duration::from_millis(100);

/// Number of requests to reload that may wait.
const WAITING_RELOADS: usize = 8;

const ENVIRONMENT: &str = "\
Each flag has a variable and a key in the configuration file: --log-level has SWIM_LOG_LEVEL and
log_level. A flag overrides the variable, which overrides the file. In all three, commas separate
a list's items. The variable of --http-addr is SWIM_HTTP_LISTEN, because SWIM_HTTP_ADDR selects the
agent that commands contact. `swim reload` applies the settings that are marked \"reloads\".";

/// Run an agent until SIGINT, SIGTERM or `swim leave`.
#[derive(Debug, clap::Args)]
#[command(after_help = ENVIRONMENT)]
pub(crate) struct Args {
    #[command(flatten)]
    flags: Flags,
}

/// Reads the settings. From now on, errors are written in the format of the log.
pub(crate) fn load(flags: &Flags) -> Result<Loaded, Failure> {
    let loaded = settings::load(flags, Scope::Start);
    let format = loaded.as_ref().map_or_else(|it| it.log_format, |it| it.settings.log_format);
    log_line::set_json(format == LogFormat::Json);
    Ok(loaded?)
}

/// Runs until the agent is asked to end.
pub(crate) fn run(args: Args, early_signals: EarlySignals) -> Result<(), Failure> {
    let flags = args.flags.with_environment();
    let loaded = load(&flags)?;
    let Settings { log_level, log_format, .. } = loaded.settings;
    let log = logging::start(log_level, log_format).map_err(cannot("start"))?;
    for warning in &loaded.warnings {
        warn!("{}", printable(warning));
    }
    let open_files = shares::raise_limit();
    let mut runtime = runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().max_blocking_threads(BLOCKING_THREADS).build();
    let runtime = runtime.map_err(cannot("start"))?;
    let done = runtime.block_on(serve(flags, loaded, open_files, log.clone(), early_signals));
    // An open DNS lookup must not delay the exit.
    runtime.shutdown_background();
    log.finish();
    done
}

async fn serve(
    flags: Flags,
    Loaded { settings, tls, .. }: Loaded,
    open_files: usize,
    log: Log,
    early_signals: EarlySignals,
) -> Result<(), Failure> {
    let mut signals = Signals::new().map_err(cannot("handle signals"))?;
    let hangups = Hangups::new().map_err(cannot("handle signals"))?;
    early_signals.finish();
    tokio::spawn(boxed(orphans::reap()));
    let certificates = Certificates::default();
    #[cfg(feature = "catalog")]
    let ports = catalog::Ports::bind(&settings)?;
    #[cfg(feature = "catalog")]
    let shares = Shares::new(open_files, ports.listeners());
    #[cfg(not(feature = "catalog"))]
    let shares = Shares::new(open_files, shares::Listeners::default());
    let (bound, handle) = tokio::select! {
        started = start(&settings, tls.clone(), certificates.clone()) => started?,
        signal = signals.next() => {
            // No other member knows this agent yet, so it sends no leave message.
            info!("{signal}: stopped during the start");
            return Ok(());
        }
    };
    logging::report_missing_threads(handle.shortages().clone());
    let addresses: Vec<_> = bound.iter().map(|socket| socket.address.clone()).collect();
    let access = watch::Sender::new(settings.access());
    let token_file = watch::Sender::new(settings.token_path());
    let surroundings = Surroundings {
        node: handle.clone(),
        http_addr: addresses.first().unwrap_or(&HttpAddr::None).for_commands(),
        token_file: token_file.subscribe(),
        data_dir: settings.data_dir.clone(),
        descriptors: shares.handlers,
    };
    // No member has joined yet, so handlers receive every event.
    let (services, changes) = mpsc::unbounded_channel();
    let mut handlers = Handlers::start(surroundings, settings.handlers(), services)
        .map_err(cannot("start event handlers"))?;
    #[cfg(feature = "catalog")]
    let (ports, services) = (
        ports.addresses(),
        catalog::Services::start(&handle, &settings, ports, &access, shares, changes).await?,
    );
    #[cfg(not(feature = "catalog"))]
    let (ports, ()) = ([], drop(changes));
    let (sender, mut leave) = mpsc::channel(1);
    let (reload_sender, reloads) = mpsc::channel(WAITING_RELOADS);
    let banner = banner::text(&handle, &addresses, settings.profile, &ports);
    let server = (!bound.is_empty()).then(|| {
        let endpoint = EndpointSettings {
            addresses,
            access: access.clone(),
            event_limit: settings.options().event_limit,
            unready_when_isolated: settings.unready_when_isolated,
        };
        let admin = Admin::new(handle.clone(), endpoint, Some(sender), handlers.dropped.clone());
        #[cfg(feature = "catalog")]
        let admin = admin.with_catalog(services.catalog.clone());
        Server::start(admin.with_reload(reload_sender), bound)
    });
    let server = server.transpose().map_err(cannot("start the HTTP API"))?;
    // The start does not wait for this output, because a stopped terminal must not stop the agent.
    let banner = blocking::spawn(&runtime::Handle::current(), move || banner::print(&banner));
    let watched = handle.clone();
    let ready = tokio::spawn(boxed(async move {
        // This fails only when the runtime ends.
        let _ = banner.await;
        banner::print_when_ready(&watched).await;
    }));
    let renewal = tokio::spawn(boxed(certificates.clone().renew(handle.name().to_owned(), tls)));
    let targets = Targets {
        node: handle.clone(),
        handlers: handlers.lists.clone(),
        access,
        token_file,
        certificates,
        log,
        #[cfg(feature = "catalog")]
        catalog: services.catalog.clone(),
    };
    let reloading =
        tokio::spawn(boxed(Reload::new(flags, &settings, targets).run(hangups, reloads)));
    let supervision = tokio::spawn(boxed(systemd::supervise(handle.clone())));
    let ending = wait_for_stop(&handle, &settings, &mut signals, &mut leave).await;
    let deadline = time::Instant::now() + STOP_TIMEOUT;
    supervision.abort();
    systemd::report_stop();
    reloading.abort();
    renewal.abort();
    ready.abort();
    let (commands, (ended, has_no_commands)) = (handlers.stop(), oneshot::channel::<()>());
    let commands_ended = async move {
        commands.await;
        drop(ended);
    };
    let has_left = Cell::new(false);
    let leaving = async {
        let mut ending = ending?;
        if matches!(ending, Ending::Restart) {
            tokio::select! {
                _ = time::timeout(COMMANDS_TIME, has_no_commands) => {}
                Some(request) = leave.recv() => ending = Ending::Leave(Some(request)),
            }
        }
        match ending {
            Ending::Leave(request) => leave_cluster(&handle, request, leave).await,
            Ending::Restart => drop(time::timeout_at(deadline, handle.stop_for_restart()).await),
        }
        has_left.set(true);
        Ok(())
    };
    let stop = async {
        // The last commands may ask the API for the members.
        let (left, ()) = tokio::join!(leaving, commands_ended);
        if let Some(server) = server {
            server.finish().await;
        }
        left
    };
    let stopped = tokio::select! {
        stopped = stop => stopped,
        signal = second_signal(async || signals.next().await) => match has_left.get() {
            true => Ok(()),
            false => Err(Failure::Failed(format!("{signal} again: stopped before the leave message was sent"))),
        },
    };
    handlers.kill().await;
    #[cfg(feature = "catalog")]
    services.stop(deadline).await;
    stopped
}

/// Binds the HTTP API, then starts the node. A node without its API must not join.
async fn start(
    settings: &Settings,
    tls: Option<Tls>,
    certificates: Certificates,
) -> Result<(Vec<BoundSocket>, Node), Failure> {
    let mut bound = Vec::new();
    for address in &settings.http_addr {
        let socket = BoundSocket::new(address, settings.http_socket_mode.into()).await;
        bound.extend(socket.map_err(|error| {
            Failure::Failed(format!(
                "cannot bind the HTTP API on {address}: {error} (set another address with \
                 --http-addr, or none)"
            ))
        })?);
    }
    let files = tls.clone();
    let bind = move |address| {
        let (certificates, tls) = (certificates.clone(), files.clone());
        async move { certificates.bind(address, tls).await }
    };
    match (settings.node().bind_host_transport(bind).spawn().await, tls) {
        (Ok(node), _) => Ok((bound, node)),
        (Err(SpawnError::OtherName { name, .. }), Some(tls)) => {
            Err(Failure::Usage(tls.name_error(&name)))
        }
        (Err(error @ SpawnError::Config(ConfigError::Metadata { .. })), _) => {
            let hint = stored_metadata_hint(settings).unwrap_or_default();
            Err(Failure::Usage(format!("{error}{hint}")))
        }
        (Err(error), _) => Err(spawn_failure(error)),
    }
}

/// Names the keys of `swim meta set`, which a reader of the configuration does not see.
fn stored_metadata_hint(settings: &Settings) -> Option<String> {
    let directory = settings.data_dir.as_deref()?;
    let stored = state::read(directory).ok()?;
    let (keys, _) = stored.overlay.keys();
    (!keys.is_empty()).then(|| {
        format!(
            " (the data directory {directory:?} adds the keys {keys:?}: start with the former \
             configuration, and remove some with `swim meta rm`)"
        )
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

/// The way in which the agent stops.
enum Ending {
    /// With the request, unless a signal was the cause.
    Leave(Option<LeaveRequest>),
    Restart,
}

/// Waits for a signal or a request to leave.
async fn wait_for_stop(
    handle: &Node,
    settings: &Settings,
    signals: &mut Signals,
    leave: &mut mpsc::Receiver<LeaveRequest>,
) -> Result<Ending, Failure> {
    tokio::select! {
        signal = signals.next() => {
            let own_rule = settings.leave_on_interrupt.filter(|_| signal == INTERRUPT);
            if !own_rule.unwrap_or(settings.leave_on_stop) {
                info!("{signal}: stopping without a leave");
                return Ok(Ending::Restart);
            }
            info!("{signal}: leaving the cluster");
            Ok(Ending::Leave(None))
        }
        Some(request) = leave.recv() => {
            info!("asked to leave the cluster");
            Ok(Ending::Leave(Some(request)))
        }
        () = handle.stopped() => {
            Err(Failure::Failed("the agent has stopped: its sockets failed".to_owned()))
        }
    }
}

/// Waits for a signal that cuts the stop short.
async fn second_signal(mut next: impl AsyncFnMut() -> &'static str) -> &'static str {
    let start = time::Instant::now();
    loop {
        let signal = next().await;
        if start.elapsed() >= REPEAT_TIME {
            return signal;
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
    tokio::spawn(boxed(async move {
        // The clients may have gone.
        let _ = first.map(|request| request.send(()));
        while let Some(request) = further.recv().await {
            let _ = request.send(());
        }
    }));
    info!("left the cluster");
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

    #[tokio::test(start_paused = true)]
    async fn immediately_repeated_signal_is_ignored() {
        let mut signals = [(1, "repeated"), (200, "second")].into_iter();
        let next = async || {
            let (pause, name) = signals.next().unwrap();
            time::sleep(Duration::from_millis(pause)).await;
            name
        };
        assert_eq!(second_signal(next).await, "second");
    }
}
