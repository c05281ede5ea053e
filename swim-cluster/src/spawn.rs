//! Starts a node: checks its settings, opens its state, binds its sockets and spawns its task.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::BytesMut;
use swim_core::{Clock, GossipProtocol, MemberId, Options, Timers};
use swim_transport::Transport;
use swim_wire::Codec;
use tokio::time::{Instant, sleep};

use crate::builder::{
    DEFAULT_PORT, Discovery, GivenKeys, MakeCodec, MakeTransport, NodeBuilder, Settings,
    check_seeds, missing_feature,
};
use crate::diagnostics::counters::Meter;
#[cfg(feature = "mdns")]
use crate::discovery::mdns::Segment;
use crate::discovery::own_address::{OwnAddress, host_name};
use crate::discovery::{self, Announcement, Lookup, Resolver, advertised_address};
use crate::driver::dyn_transport::{BoxFuture, DynTransport};
use crate::driver::{self, BoundTransport, JoinState, LocalMetadata, Setup, dead_before_start};
use crate::error::SpawnError;
use crate::keys::Keyholder;
use crate::node::Node;
use crate::panics::{catch, catch_future};
use crate::shared::NodeContext;
use crate::state::{Keeper, Owner, State, StateError, Store};

/// Longest time that a start waits for the addresses of the seeds. Without them, the default route
/// decides which address is advertised.
const SEED_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// Longest wait for a data directory that is in use. The previous node may be about to end: its
/// last handle was dropped, or its process was killed.
const UNLOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause between two attempts to lock the directory.
const UNLOCK_PAUSE: Duration = Duration::from_millis(10);

impl<T: Transport, C: Codec> NodeBuilder<T, C> {
    /// Starts the node as a task of the current Tokio runtime. The runtime must have timers
    /// enabled, and also I/O for the default transport. Does not wait for the join.
    ///
    /// # Errors
    /// A setting is invalid, or the address cannot be bound. Nothing is left running or bound.
    pub async fn spawn(self) -> Result<Node, SpawnError> {
        let Self { settings, transport, codec } = self;
        let make_transport: MakeTransport<BoundTransport> = Box::new(|bind| {
            Box::pin(async move { transport(bind).await.map(BoundTransport::new) })
        });
        let make_codec: MakeCodec<Box<dyn Codec>> =
            Box::new(|cluster| Ok(Box::new(codec(cluster)?)));
        start_boxed(settings, make_transport, make_codec).await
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
    settings: Settings,
    make_transport: MakeTransport<BoundTransport>,
    make_codec: MakeCodec<Box<dyn Codec>>,
) -> Result<Node, SpawnError> {
    let runtime = tokio::runtime::Handle::try_current().map_err(|_| SpawnError::NoRuntime)?;
    // A runtime without timers or I/O panics when they are used, and has no other way to ask.
    catch(|| drop(sleep(Duration::ZERO))).ok_or(SpawnError::NoRuntime)?;
    let has_default_name = settings.name.is_none();
    let mut name = match settings.name {
        Some(name) => name,
        None => host_name().ok_or(SpawnError::HostName)?,
    };
    let codec = make_codec(&settings.cluster)?;
    check_seeds(&settings.seeds, missing_feature)?;
    settings.discovery.check()?;
    settings.rules.check(&settings.seeds)?;
    let (keys, overhead) = keyholder(&settings.cluster, settings.keys)?;
    let boot_time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    // An epoch that the user has set has no smaller part.
    let has_own_epoch = settings.options.boot_epoch != 0;
    let boot_nanos = if has_own_epoch { 0 } else { boot_time.subsec_nanos() };
    let mut options = complete_options(settings.options, &*codec, overhead, boot_time);
    // The settings are checked before any resource is taken. The address is not known yet.
    let any_address = (Ipv4Addr::UNSPECIFIED, DEFAULT_PORT).into();
    protocol(&name, any_address, &settings.metadata, options.clone()).build()?;

    let (store, state) = match settings.data_dir {
        Some(path) => {
            let owner = Owner { name: &name, has_default_name, cluster: &settings.cluster };
            let store = open_store(&path, owner, options.boot_epoch).await?;
            let state = store.state().clone();
            (Some(store), state)
        }
        None => (None, State::default()),
    };
    if let Some((kept, _)) = &state.owner
        && *kept != name
    {
        // A recreated container has its old volume and a new host name.
        tracing::warn!(
            "the data directory belongs to {kept:?}, so this agent has that name and not the \
                 host name {name:?}; if the directory is a copy, set another name \
                 (NodeBuilder::name) and use a new directory"
        );
        name.clone_from(kept);
    }
    options.boot_epoch = options.boot_epoch.max(state.epoch);
    options.event_clock = options.event_clock.max(state.clock);
    let local_metadata = LocalMetadata::new(settings.metadata, state.overlay.clone());
    let metadata = local_metadata.merged();
    protocol(&name, any_address, &metadata, options.clone()).build()?;

    let found_seeds = match settings.bind {
        Some(bind) if !bind.ip().is_unspecified() || settings.advertise.is_some() => Vec::new(),
        _ => look_up_seeds(&settings.seeds, &settings.resolver).await,
    };
    let default_ip = || advertised_address::default_bind_ip(&found_seeds);
    let bind = settings.bind.unwrap_or_else(|| (default_ip(), DEFAULT_PORT).into());
    // A runtime without I/O panics.
    let bound = catch_future(async { make_transport(bind).await }).await;
    let bound = bound.ok_or(SpawnError::NoRuntime)??;
    let local_addr = bound.transport.local_addr();
    check_own_name(&*bound.transport, &name)?;
    let advertise_addr =
        address_to_advertise(settings.advertise, local_addr, &settings.resolver, &found_seeds)
            .await?;
    settings.rules.allowed.check("advertise", advertise_addr)?;
    let datagram_budget = options.datagram_budget;
    let protocol = protocol(&name, advertise_addr, &metadata, options);
    let protocol = protocol.boot_nanos(boot_nanos).build()?;

    let mut seeds = settings.seeds;
    let mut resolver = settings.resolver;
    let addresses = (local_addr, advertise_addr);
    let announcement = settings.discovery.start(addresses, &mut resolver, &mut seeds)?;
    let meter = Arc::new(Meter::default());
    // The last step that can fail. Until here, an error unlocks the data directory at once.
    let keeper = match store {
        Some(mut store) => {
            store.claim(&name, &settings.cluster)?;
            Some(Keeper::start(store, Arc::clone(&meter))?)
        }
        None => None,
    };

    let is_allowed = |address: &SocketAddr| settings.rules.allowed.has(address);
    let own_address =
        OwnAddress { advertised: advertise_addr, bound: local_addr, host_name: host_name() };
    let joins = JoinState::new(own_address, seeds, announcement, &state, is_allowed);
    let context = Arc::new(NodeContext {
        name,
        cluster: settings.cluster,
        local_addr,
        advertise_addr,
        started_at: Instant::now(),
        runtime,
        resolver,
        patterns: settings.patterns,
        keys,
    });
    let setup = Setup {
        context: Arc::clone(&context),
        protocol,
        codec,
        datagram_budget,
        rules: settings.rules,
        limits: settings.limits,
        joins,
        local_metadata,
        meter,
        keeper,
        dead: dead_before_start(&state),
        failed_retention: settings.failed_retention,
    };
    let started = driver::start(setup, bound);
    Ok(Node {
        context,
        commands: started.commands,
        members: started.members,
        event_log: started.events,
        received_queries: started.queries,
        query_handlers: started.handlers,
        ready: started.ready,
    })
}

/// Checks that the transport proves the name of the node, if it proves names at all.
fn check_own_name(transport: &dyn DynTransport, name: &str) -> Result<(), SpawnError> {
    match transport.authenticated_names(transport.local_addr()) {
        Some(proved) if !proved.is_empty() && !proved.iter().any(|proved| proved == name) => {
            Err(SpawnError::OtherName { name: name.to_owned(), proved: proved.to_vec() })
        }
        _ => Ok(()),
    }
}

impl Discovery {
    /// Checks that the name can be announced.
    fn check(&self) -> Result<(), SpawnError> {
        if let Some(name) = &self.name
            && !discovery::is_announced_name(name)
        {
            let why = format!("expected {}", discovery::ANNOUNCED_NAME_FORMAT);
            return Err(SpawnError::Discover { name: name.clone(), why });
        }
        Ok(())
    }

    /// Announces the node if a discovery name is set, and adds that name as a seed.
    #[cfg(feature = "mdns")]
    fn start(
        self,
        (bound, own): (SocketAddr, SocketAddr),
        resolver: &mut Resolver,
        seeds: &mut Vec<String>,
    ) -> Result<Option<Announcement>, SpawnError> {
        let segment = Segment { interface: self.interface, bound, own };
        let mut announcement = None;
        if let Some(name) = self.name {
            seeds.push(format!("mdns:{name}"));
            match segment.announce(&name) {
                Ok(announced) => announcement = Some(announced),
                Err(why) => return Err(SpawnError::Discover { name, why }),
            }
        }
        resolver.segment = Some(segment);
        Ok(announcement)
    }

    #[cfg(not(feature = "mdns"))]
    fn start(
        self,
        _: (SocketAddr, SocketAddr),
        _: &mut Resolver,
        _: &mut Vec<String>,
    ) -> Result<Option<Announcement>, SpawnError> {
        Ok(None)
    }
}

/// Returns the keys, if there are any, and the number of bytes that encryption adds to a packet.
#[cfg(feature = "seal")]
fn keyholder(
    cluster: &str,
    keys: Option<GivenKeys>,
) -> Result<(Option<Arc<Keyholder>>, usize), SpawnError> {
    let Some((keys, mode)) = keys else { return Ok((None, 0)) };
    Ok((Some(Arc::new(Keyholder::new(cluster, keys, mode)?)), swim_wire::seal::OVERHEAD))
}

#[cfg(not(feature = "seal"))]
fn keyholder(_: &str, _: Option<GivenKeys>) -> Result<(Option<Arc<Keyholder>>, usize), SpawnError> {
    Ok((None, 0))
}

/// Looks up the seeds to find out from which address they are reached. One on another host is
/// enough. Multicast needs that address first, so it finds no seeds here.
async fn look_up_seeds(seeds: &[String], resolver: &Resolver) -> Vec<Lookup> {
    let seeds = seeds.iter().filter(|seed| !seed.starts_with("mdns:")).cloned().collect();
    resolver.resolve_all(seeds, SEED_LOOKUP_TIMEOUT, advertised_address::is_on_other_host).await
}

/// Returns the address to advertise. `given` may be a name.
async fn address_to_advertise(
    given: Option<String>,
    bound: SocketAddr,
    resolver: &Resolver,
    seeds: &[Lookup],
) -> Result<SocketAddr, SpawnError> {
    let given = match given {
        None => None,
        Some(given) => match advertised_address::resolve_address(&given, bound, resolver).await {
            Ok(address) => Some(address),
            Err(why) => return Err(SpawnError::AdvertiseName { given, why }),
        },
    };
    advertised_address::choose_address(bound, given, &advertised_address::known_addresses(seeds))
}

/// Opens the data directory. Waits for a moment while it is in use.
async fn open_store(path: &Path, owner: Owner<'_>, epoch: u32) -> Result<Store, StateError> {
    let latest = Instant::now() + UNLOCK_TIMEOUT;
    loop {
        match Store::open(path, owner, epoch) {
            Err(StateError::InUse { .. }) if Instant::now() < latest => sleep(UNLOCK_PAUSE).await,
            opened => return opened,
        }
    }
}

/// Sets the options that the driver depends on. `overhead` is the bytes that encryption adds.
/// `boot_time` is the Unix time.
fn complete_options(
    mut options: Options,
    codec: &dyn Codec,
    overhead: usize,
    boot_time: Duration,
) -> Options {
    options.timers = Timers::Owned;
    options.events = true;
    let mut packet = BytesMut::new();
    codec.start(&mut packet);
    options.envelope = packet.len() + overhead;
    if options.boot_epoch == 0 {
        options.boot_epoch = u32::try_from(boot_time.as_secs()).unwrap_or(u32::MAX);
    }
    options
}

fn protocol(
    name: &str,
    address: SocketAddr,
    metadata: &BTreeMap<String, String>,
    options: Options,
) -> swim_core::Builder {
    let metadata = metadata.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
    let builder = GossipProtocol::builder(MemberId::from(name), address);
    builder.metadata(metadata).options(options).clock(RuntimeClock)
}

/// The runtime's clock. In tests with paused time, it pauses the protocol as well.
#[derive(Debug)]
struct RuntimeClock;

impl Clock for RuntimeClock {
    fn now(&self) -> std::time::Instant {
        Instant::now().into_std()
    }
}
