//! Starts a node: checks its settings, opens its state, binds its sockets and spawns its task.

mod own_thread;
mod seeded_starts;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, SystemTime};

use swim_node::{Config, NodeCore};
use swim_transport::Transport;
use swim_transport::internal::BoxFuture;
use swim_wire::Codec;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use crate::builder::{
    GivenKeys, MakeCodec, MakeTransport, NodeBuilder, Settings, check_seeds, missing_feature,
};
use crate::context::{NO_SIGNATURES, NodeContext, stored_members};
use crate::diagnostics::meter::Meter;
use crate::discovery::Announcement;
use crate::driver::address::facts::Bind;
use crate::driver::address::host::{host_name, is_local};
use crate::driver::address::mover::Mover;
use crate::driver::address::plaintext;
use crate::driver::address::start::FirstChoice;
use crate::driver::address::watch::AddressWatch;
use crate::driver::dyn_transport::DynTransport;
use crate::driver::{self, BoundTransport, Setup};
use crate::error::SpawnError;
use crate::keys::Keyholder;
use crate::node::Node;
use crate::spawn::seeded_starts::Start;
use crate::state::data_dir::DataDir;
use crate::state::event_record::EventRecord;
use crate::state::{Opening, Request};
use crate::util::lock;
use crate::util::panics::{catch, catch_future};

impl<T: Transport, C: Codec> NodeBuilder<T, C> {
    /// Starts the node as a task of the current Tokio runtime. The runtime must have timers
    /// enabled, and also I/O for the default transport. Does not wait for the join.
    ///
    /// # Errors
    /// A setting is invalid, the address cannot be bound, or the node needs keys for it. Nothing is
    /// left running or bound.
    pub async fn spawn(self) -> Result<Node, SpawnError> {
        let Self { settings, transport, codec } = self;
        let make_transport: MakeTransport<BoundTransport> = Box::new(|bind| {
            Box::pin(async move { transport(bind).await.map(BoundTransport::new) })
        });
        let make_codec: MakeCodec<Box<dyn Codec>> =
            Box::new(|cluster| Ok(Box::new(codec(cluster)?)));
        start_boxed(settings, make_transport, make_codec).await
    }

    /// Returns the error of [`spawn`](Self::spawn), as far as it needs no socket and no file. It
    /// is an error too if a datagram has no room to announce the keys and values.
    pub fn check(self) -> Result<(), SpawnError> {
        let Self { mut settings, codec, .. } = self;
        configure(&mut settings, Box::new(|cluster| Ok(Box::new(codec(cluster)?))))?;
        settings.core.check_with_optional_extensions().map_err(SpawnError::from_start)
    }

    /// Returns the address that the node would advertise if it started now. It binds no port, so
    /// the node may already run.
    #[doc(hidden)]
    pub async fn first_address(self) -> Result<SocketAddr, SpawnError> {
        let Settings { core, bind, advertise, resolver, .. } = self.settings;
        let mut choice = FirstChoice::new(&bind, advertise, false, &core);
        let bound = choice.bound(&bind, &core.seeds, &resolver).await?;
        choice.advertised(bound, &resolver).await
    }
}

/// Boxes the future of [`start`], or each program that awaits it would compile it again.
fn start_boxed(
    settings: Settings,
    make_transport: MakeTransport<BoundTransport>,
    make_codec: MakeCodec<Box<dyn Codec>>,
) -> BoxFuture<'static, Result<Node, SpawnError>> {
    Box::pin(start(settings, make_transport, make_codec))
}

async fn start(
    mut settings: Settings,
    make_transport: MakeTransport<BoundTransport>,
    make_codec: MakeCodec<Box<dyn Codec>>,
) -> Result<Node, SpawnError> {
    let runtime = Handle::try_current().map_err(|_| SpawnError::NoRuntime)?;
    // A runtime without timers or I/O panics when they are used, and has no other way to ask.
    catch(|| drop(sleep(Duration::ZERO))).ok_or(SpawnError::NoRuntime)?;
    let configured = configure(&mut settings, make_codec)?;
    // The settings are checked before any resource is taken. The address is not known yet.
    settings.core.check().map_err(SpawnError::from_start)?;
    let restored = restore(&mut settings, &configured).await?;
    let bound = bind(&mut settings, &configured, make_transport).await?;
    assemble(settings, runtime, configured, restored, bound).await
}

struct Configured {
    has_default_name: bool,
    lacks_key: bool,
    /// Whether it is known before the bind that the node must stay on loopback.
    is_loopback_only: bool,
    keys: Option<Arc<Keyholder>>,
    #[cfg(feature = "kv")]
    copies: tokio::sync::watch::Receiver<swim_kv::Copies>,
}

/// Checks the names and the seeds, and completes the configuration of the core with them.
fn configure(
    settings: &mut Settings,
    make_codec: MakeCodec<Box<dyn Codec>>,
) -> Result<Configured, SpawnError> {
    let lacks_key = settings.lacks_key();
    let is_loopback_only = lacks_key && settings.has_plaintext_transport;
    if is_loopback_only && let Bind::Given(address) = settings.bind {
        plaintext::check_bind(address)?;
    }
    let (config, has_default_name) = (&mut settings.core, settings.name.is_none());
    config.name = settings.name.take().or_else(host_name).ok_or(SpawnError::HostName)?;
    config.codec = Some(make_codec(&config.cluster)?.into());
    config.started = config.system_clock.get_or_insert(SystemTime::now)();
    check_seeds(&config.seeds, missing_feature)?;
    settings.discovery.check()?;
    for seed in config.seeds.iter().filter_map(|seed| seed.parse().ok()) {
        check_allowed(config, "join through", seed)?;
    }
    Ok(Configured {
        has_default_name,
        lacks_key,
        is_loopback_only,
        keys: keyholder(config, settings.keys.take())?,
        #[cfg(feature = "kv")]
        copies: settings.kv.install(config)?,
    })
}

struct Restored {
    meter: Arc<Meter>,
    data_dir: DataDir,
    opening: Option<Opening>,
    event_record: Option<EventRecord>,
}

/// Opens the data directory, if there is one, and adds its state to the settings.
async fn restore(settings: &mut Settings, configured: &Configured) -> Result<Restored, SpawnError> {
    let meter = Arc::new(Meter::default());
    let data_dir = DataDir::after(settings.data_dir_arrival.take());
    #[cfg(feature = "seal")]
    if let Some(keys) = &configured.keys {
        data_dir.set_keyring(Arc::clone(keys) as _);
    }
    let Some(path) = settings.data_dir.take() else {
        return Ok(Restored { meter, data_dir, opening: None, event_record: None });
    };
    let config = &mut settings.core;
    let (name, cluster, epoch) = (config.name.clone(), config.cluster.clone(), config.boot_epoch());
    let request =
        Request { path, name, has_default_name: configured.has_default_name, cluster, epoch };
    let events = EventRecord::new(data_dir.clone(), &request.path, settings.has_event_reader);
    let (opening, state) =
        Opening::start(request, Arc::clone(&meter), data_dir.clone(), events.clone()).await?;
    #[cfg(feature = "kv")]
    settings.kv.restore(&data_dir, opening.path(), state.is_some()).await?;
    let state = state.unwrap_or_default();
    if let Some((kept, _)) = &state.owner
        && *kept != config.name
    {
        // A recreated container has its old volume and a new host name.
        let name = std::mem::replace(&mut config.name, kept.clone());
        tracing::warn!(
            setting = "name",
            "the data directory belongs to {kept:?}, so this agent has that name and not the host \
             name {name:?}; if the directory is a copy, set another name and use a new directory"
        );
    }
    let stored = config.stored.insert(state.to_stored());
    stored.set_events(events.former_run());
    if configured.is_loopback_only {
        plaintext::check_stored(stored)?;
    }
    config.check().map_err(SpawnError::from_start)?;
    Ok(Restored { meter, data_dir, opening: Some(opening), event_record: Some(events) })
}

struct Bound {
    sockets: BoundTransport,
    choice: FirstChoice,
    announcement: Option<Announcement>,
}

/// Chooses the addresses, binds the transport, and adds both to the settings.
async fn bind(
    settings: &mut Settings,
    configured: &Configured,
    make_transport: MakeTransport<BoundTransport>,
) -> Result<Bound, SpawnError> {
    let (config, resolver) = (&mut settings.core, &mut settings.resolver);
    let (advertise, can_move) = (settings.advertise.take(), settings.rebind.is_some());
    let mut choice = FirstChoice::new(&settings.bind, advertise, can_move, config);
    let bind = choice.bound(&settings.bind, &config.seeds, resolver).await?;
    if configured.is_loopback_only {
        check_loopback(bind, &choice, config)?;
    }
    // A runtime without I/O panics.
    let sockets = catch_future(async { make_transport(bind).await }).await;
    let sockets = sockets.ok_or(SpawnError::NoRuntime)??;
    let local_addr = sockets.transport.local_addr();
    // A transport of the program shows only now whether it is plaintext.
    if configured.lacks_key && sockets.transport.is_plaintext() {
        check_loopback(local_addr, &choice, config)?;
        // Seeds that come later must not take the node to a network.
        (settings.rebind, resolver.is_loopback_only) = (None, true);
    }
    check_own_name(&*sockets.transport, &config.name)?;
    config.address = choice.advertised(local_addr, resolver).await?;
    if !choice.is_placeholder() {
        check_allowed(config, "advertise", config.address)?;
    }
    config.transport = Arc::clone(&sockets.transport) as _;
    config.bound = Some(local_addr);
    config.host_name = host_name();
    // Each lookup of the seeds asks again.
    config.is_local = |ip| is_local(ip) == Ok(true);
    config.monotonic_clock = Some(driver::now);

    let announcement = settings.discovery.start(local_addr, config.address, resolver)?;
    Ok(Bound { sockets, choice, announcement })
}

/// Checks that a node without keys has no way to a network from this address.
fn check_loopback(
    address: SocketAddr,
    choice: &FirstChoice,
    config: &Config,
) -> Result<(), SpawnError> {
    plaintext::check_bind(address)?;
    config.stored.iter().try_for_each(plaintext::check_stored)?;
    if choice.is_waiting() { Err(SpawnError::Plaintext) } else { Ok(()) }
}

/// Creates the core, and starts its driver.
async fn assemble(
    settings: Settings,
    runtime: Handle,
    configured: Configured,
    Restored { meter, data_dir, opening, event_record }: Restored,
    Bound { sockets, choice, announcement }: Bound,
) -> Result<Node, SpawnError> {
    let Settings { core: mut config, resolver, .. } = settings;
    let local_addr = sockets.transport.local_addr();
    let run = opening.as_ref().map(|opening| opening.run).unwrap_or_default();
    let discovery_seed = settings.discovery.seed();
    config.seeds.extend(discovery_seed.clone());
    let seeds = tokio::sync::watch::Sender::new(config.seeds.clone());
    // The last step that can fail. Until here, an error unlocks the data directory at once.
    let writer = match opening {
        Some(opening) => Some(opening.claim(&config.name).await?),
        None => None,
    };
    let address = choice.status();
    choice.warn_about_loopback(&config);
    let watch = settings.rebind.map(|rebind| {
        let mover = Mover {
            bound: local_addr,
            advertised: config.address,
            resolver: resolver.clone(),
            discovery: settings.discovery,
            rebind,
        };
        AddressWatch::new(choice, mover, seeds.subscribe(), settings.has_io)
    });

    let start = Start::choose_epoch(&mut config).map(Arc::new);
    let context = Arc::new(NodeContext {
        name: config.name.clone(),
        cluster: config.cluster.clone(),
        local_addr: Mutex::new(local_addr),
        stored_members: Mutex::new(stored_members(config.stored.as_ref())),
        #[cfg(feature = "kv")]
        copies: configured.copies,
        run,
        data_dir,
        event_record,
        event_senders: tokio::sync::Mutex::default(),
        dropped_requests: OnceLock::new(),
        group_calls: Mutex::default(),
        allow: config.allow.clone(),
        max_members: config.max_members,
        crash_evidence: config.crash_evidence,
        lacks_signatures: lacks_signatures(&*sockets.transport),
        started_at: Instant::now(),
        stop_cause: OnceLock::new(),
        runtime,
        has_own_thread: settings.has_own_thread,
        shortages: resolver.shortages.clone(),
        seeds,
        discovery_seed,
        resolver,
        patterns: settings.patterns,
        keys: configured.keys,
        _seeded_start: start.clone().map(|start| start as _),
    });
    let is_seeded = config.options.seed.is_some();
    let core = context.span().in_scope(|| {
        let (address, cluster) = (config.address, &config.cluster);
        tracing::info!(%address, bound = %local_addr, cluster, "agent started");
        warn_about_loopback(local_addr, address);
        if context.lacks_signatures {
            tracing::warn!("{NO_SIGNATURES}");
        }
        NodeCore::new(config, driver::now()).map_err(SpawnError::from_start)
    })?;
    lock(&context.group_calls).room = core.room_for_calls();
    #[cfg(feature = "kv")]
    let core = settings.kv.write_initial_keys(core, driver::now())?;
    let setup = Setup {
        context: Arc::clone(&context),
        core,
        meter,
        writer,
        announcement,
        address,
        watch,
        is_seeded,
    };
    let (commands, outputs) = driver::start(setup, sockets);
    if let Some(start) = start {
        start.record(&commands);
    }
    Ok(Node { context, commands, outputs, client: None })
}

/// Warns if packets to the advertised address cannot arrive. It is no error, because a proxy on
/// this host may forward them.
fn warn_about_loopback(bound: SocketAddr, advertised: SocketAddr) {
    let ip = bound.ip().to_canonical();
    if ip.is_loopback() && ip != advertised.ip().to_canonical() {
        tracing::warn!(
            setting = "bind",
            "this agent advertises {advertised} but listens only on {bound}, which other hosts \
             cannot reach: set `bind` to an address of this host, or to 0.0.0.0"
        );
    }
}

/// Checks that the transport proves the name of the node, if it proves names at all.
fn check_own_name(transport: &dyn DynTransport, name: &str) -> Result<(), SpawnError> {
    let is_name = |proved: &String| transport.matches_name(proved, name);
    match transport.authenticated_names(transport.local_addr()) {
        Some(proved) if !proved.is_empty() && !proved.iter().any(is_name) => {
            Err(SpawnError::OtherName { name: name.to_owned(), proved: proved.to_vec() })
        }
        _ => Ok(()),
    }
}

/// Returns true if the transport checks the names of peers, but signs nothing.
fn lacks_signatures(transport: &dyn DynTransport) -> bool {
    // The own address has names even while a cluster changes to certificates, and checks none yet.
    let no_peer = SocketAddr::new(transport.local_addr().ip(), 0);
    transport.authenticated_names(no_peer).is_some() && transport.sign(b"").is_none()
}

/// Sets up encryption, if there are keys.
#[cfg(feature = "seal")]
fn keyholder(
    config: &mut Config,
    keys: Option<GivenKeys>,
) -> Result<Option<Arc<Keyholder>>, SpawnError> {
    let Some((keys, mode)) = keys else { return Ok(None) };
    let keys = Keyholder::new(&config.cluster, keys, mode)?;
    config.seal = Some(Arc::clone(keys.seal()));
    Ok(Some(Arc::new(keys)))
}

#[cfg(not(feature = "seal"))]
fn keyholder(_: &mut Config, _: Option<GivenKeys>) -> Result<Option<Arc<Keyholder>>, SpawnError> {
    Ok(None)
}

/// Checks that a given address is allowed; `what` names the use of the address in the error.
fn check_allowed(
    config: &Config,
    what: &'static str,
    address: SocketAddr,
) -> Result<(), SpawnError> {
    config.check_allowed(address).map_err(|outside| SpawnError::Outside { what, address, outside })
}
