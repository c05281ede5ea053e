//! Settings of a node.

#[cfg(feature = "kv")]
pub(crate) mod kv;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::pin::Pin;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use swim_core::Options;
use swim_node::{Config, Extension};
use swim_transport::{BindError, NetTransport, Transport};
use swim_wire::{Codec, CodecError, ProtobufCodec};

use crate::access::{Merge, Newcomer, RateLimits, Subnet};
use crate::context::patterns::{Pattern, Patterns};
use crate::discovery::announcement::Discovery;
use crate::discovery::custom::CustomResolver;
use crate::discovery::{Resolver, Seed};
use crate::driver::address::DEFAULT_PORT;
use crate::driver::address::facts::{Bind, Scope};
use crate::driver::rebind::{Rebind, rebind};
use crate::error::SpawnError;
#[cfg(feature = "seal")]
use crate::keys::{Keys, Mode};
use crate::state::data_dir::Arrival;

/// Settings of a node. Everything has a default. To leave loopback, a node needs keys (`seal`) or
/// [`allow_plaintext`](Self::allow_plaintext).
///
/// ```
/// # #[cfg(feature = "seal")]
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// # use swim_cluster::{Node, keys::{Keys, Mode}};
/// let node = Node::builder()
///     .seal(Keys::read("keyring")?, Mode::Require)
///     .bind(([10, 0, 0, 2], 7946).into())
///     .join(["10.0.0.1:7946", "node-3.example.com:7946"])
///     .metadata([("role", "db")])
///     .spawn()
///     .await?;
/// # Ok(())
/// # }
/// ```
///
/// Errors name the methods of this builder in backticks. Log events name them in the field
/// `setting`.
#[must_use = "a node starts with `spawn`"]
pub struct NodeBuilder<T = NetTransport, C = ProtobufCodec> {
    pub(crate) settings: Settings,
    pub(crate) transport: MakeTransport<T>,
    pub(crate) codec: MakeCodec<C>,
}

/// All settings that do not depend on the transport or the codec.
pub(crate) struct Settings {
    pub(crate) name: Option<String>,
    pub(crate) bind: Bind,
    pub(crate) advertise: Option<String>,
    /// `None` if the transport can be bound only once. It may then be no real network.
    pub(crate) rebind: Option<Rebind>,
    /// Whether the runtime is known to have I/O. Tokio reveals the lack of it only by a panic.
    pub(crate) has_io: bool,
    pub(crate) resolver: Resolver,
    pub(crate) discovery: Discovery,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) data_dir_arrival: Option<Arrival>,
    pub(crate) patterns: Patterns,
    pub(crate) keys: Option<GivenKeys>,
    pub(crate) allows_plaintext: bool,
    /// False while that is unknown, as for a transport that is bound at the start.
    pub(crate) has_plaintext_transport: bool,
    pub(crate) has_own_thread: bool,
    pub(crate) has_event_reader: bool,
    #[cfg(feature = "kv")]
    pub(crate) kv: kv::KvSetup,
    /// The settings of the core. The start adds the name, the addresses and the time.
    pub(crate) core: Config,
}

impl Settings {
    /// Returns whether the node must stay on loopback if its transport is plaintext.
    pub(crate) fn lacks_key(&self) -> bool {
        self.keys.is_none() && !self.allows_plaintext
    }
}

/// Checks the form of the seeds. Their names are resolved later. At least one of them must work
/// without a feature that `missing_feature` returns.
pub(crate) fn check_seeds(
    seeds: &[String],
    missing_feature: impl Fn(&Seed) -> Option<&'static str>,
) -> Result<(), SpawnError> {
    let mut has_usable = false;
    let mut unusable = None;
    for given in seeds {
        let seed = given.parse::<Seed>().map_err(|why| {
            let expected = why.strip_prefix("expected ").unwrap_or(&why).to_owned();
            SpawnError::Seed { given: given.clone(), expected }
        })?;
        match missing_feature(&seed) {
            Some(feature) => unusable = Some((given, feature)),
            None => has_usable = true,
        }
    }
    match unusable {
        Some((given, feature)) if !has_usable => {
            let expected =
                format!("HOST:PORT, as this program was built without the feature {feature}");
            Err(SpawnError::Seed { given: given.clone(), expected })
        }
        _ => Ok(()),
    }
}

/// Returns the feature that a seed needs, if this build lacks it.
pub(crate) fn missing_feature(seed: &Seed) -> Option<&'static str> {
    match seed {
        Seed::Service(_) if !cfg!(feature = "dns") => Some("dns"),
        Seed::Announced(_) if !cfg!(feature = "mdns") => Some("mdns"),
        _ => None,
    }
}

/// Keys and the mode to use them in.
#[cfg(feature = "seal")]
pub(crate) type GivenKeys = (Keys, Mode);
#[cfg(not(feature = "seal"))]
pub(crate) type GivenKeys = std::convert::Infallible;

type BindTransport<T> = Pin<Box<dyn Future<Output = Result<T, BindError>> + Send>>;
pub(crate) type MakeTransport<T> = Box<dyn FnOnce(SocketAddr) -> BindTransport<T> + Send>;
pub(crate) type MakeCodec<C> = Box<dyn FnOnce(&str) -> Result<C, CodecError> + Send>;

impl Default for NodeBuilder {
    /// UDP and TCP with the protobuf wire format.
    fn default() -> Self {
        let mut core = Config::new("", (Ipv4Addr::UNSPECIFIED, DEFAULT_PORT).into(), UNIX_EPOCH);
        (core.requests, core.links, core.has_groups) = (true, true, true);
        let settings = Settings {
            name: None,
            bind: Bind::Chosen(Scope::Unset, DEFAULT_PORT),
            advertise: None,
            rebind: Some(rebind(|address| async move { NetTransport::bind(address) })),
            has_io: true,
            resolver: Resolver::default(),
            discovery: Discovery::default(),
            data_dir: None,
            data_dir_arrival: None,
            patterns: Patterns::Exact,
            keys: None,
            allows_plaintext: false,
            has_plaintext_transport: true,
            has_own_thread: false,
            has_event_reader: false,
            #[cfg(feature = "kv")]
            kv: Default::default(),
            core,
        };
        let codec = |cluster: &str| ProtobufCodec::new(cluster);
        let transport = |address| Box::pin(async move { NetTransport::bind(address) }) as _;
        Self { settings, transport: Box::new(transport), codec: Box::new(codec) }
    }
}

impl<T, C> std::fmt::Debug for NodeBuilder<T, C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeBuilder")
            .field("name", &self.settings.name)
            .field("bind", &self.settings.bind)
            .field("cluster", &self.settings.core.cluster)
            .finish_non_exhaustive()
    }
}

impl<T: Transport, C: Codec> NodeBuilder<T, C> {
    /// Sets the name of the node: unique in its cluster, 1 to 255 bytes. Default: the name that the
    /// [data directory](Self::data_dir) has from earlier, or else the name of the host.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.settings.name = Some(name.into());
        self
    }

    /// Sets the address that receives datagrams and streams. Default: 127.0.0.1:7946, or with
    /// [seeds](Self::join) on other hosts port 7946 of the address from which the node reaches
    /// them. Port 0 picks a free port, and 0.0.0.0 or `[::]` binds all addresses of the host.
    /// Ignored with a custom [`transport`](Self::transport), which is already bound.
    ///
    /// An address that the node chooses is provisional until a member on another host has reached
    /// it there. Until then the node follows the route to its seeds, so it may start before its
    /// network. A loss makes the address provisional again. The node moves from a private address
    /// to a public one only for a public seed or member. A specific IP never moves.
    pub fn bind(mut self, address: SocketAddr) -> Self {
        self.settings.bind = Bind::Given(address);
        self
    }

    /// Like [`bind`](Self::bind), but the node chooses among the addresses of an interface, such as
    /// `eth0`. It follows a new lease there, and never moves to another interface. The start fails
    /// if the interface has no address.
    pub fn bind_interface(mut self, name: impl Into<String>, port: u16) -> Self {
        self.settings.bind = Bind::Chosen(Scope::Interface(name.into()), port);
        self
    }

    /// Like [`bind_interface`](Self::bind_interface), for the host's addresses in a network.
    ///
    /// ```
    /// # use swim_cluster::Node;
    /// let builder = Node::builder().bind_network("10.8.0.0/24".parse()?, 7946);
    /// # Ok::<(), String>(())
    /// ```
    pub fn bind_network(mut self, network: Subnet, port: u16) -> Self {
        self.settings.bind = Bind::Chosen(Scope::Network(network), port);
        self
    }

    /// Sets the address that other members send to, if it differs from the bound one (NAT,
    /// containers). Port 0 stands for the bound port. Default: the bound address, or for 0.0.0.0
    /// and `[::]` the address from which the node reaches its seeds.
    ///
    /// This does not change where the node listens, so a node without seeds also needs
    /// [`bind`](Self::bind).
    pub fn advertise(mut self, address: SocketAddr) -> Self {
        self.settings.advertise = Some(address.to_string());
        self
    }

    /// Sets the advertised address by name: an IP address, an interface of this host, or a host
    /// name, each with or without `:PORT`. The address is of the same family as the bound one.
    pub fn advertise_name(mut self, name: impl Into<String>) -> Self {
        self.settings.advertise = Some(name.into());
        self
    }

    /// Adds [seeds](crate::Seed), the addresses to join through. They are tried with backoff until
    /// one answers. [`Node::joined`](crate::Node::joined) waits for that.
    ///
    /// A node that is a seed itself starts the cluster if no other seed answers for ten seconds.
    /// Names are resolved at each attempt, and about once a minute after the join. If a seed leads
    /// to another cluster of the same name, the two merge. Blank seeds are skipped, so the value of
    /// an empty variable can be split and passed on.
    pub fn join<S: Into<String>>(mut self, addresses: impl IntoIterator<Item = S>) -> Self {
        let addresses = addresses.into_iter().map(Into::into);
        self.settings.core.seeds.extend(addresses.filter(|seed: &String| !seed.trim().is_empty()));
        self
    }

    /// Sets the function that resolves host names, for a network with names of its own, such as a
    /// simulator. It gets the host of each seed `HOST:PORT` at each lookup, and has ten seconds. It
    /// also resolves an [advertised name](Self::advertise_name). Default: the system's resolver.
    ///
    /// ```
    /// # use swim_cluster::Node;
    /// let builder = Node::builder().join(["db:7946"]).resolve_hosts(async |host| match &*host {
    ///     "db" => Ok(vec![[10, 0, 0, 1].into()]),
    ///     _ => Err(std::io::ErrorKind::NotFound.into()),
    /// });
    /// ```
    pub fn resolve_hosts<F>(mut self, resolve: impl Fn(String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Vec<IpAddr>>> + Send + 'static,
    {
        self.settings.resolver.custom = Some(CustomResolver::new(resolve));
        self
    }

    /// Sets the DNS server that resolves seeds. Default: the servers of resolv.conf for SRV
    /// records, and the resolver of the system for hosts. Needs the feature `dns`.
    #[cfg(feature = "dns")]
    pub fn dns_server(mut self, address: SocketAddr) -> Self {
        self.settings.resolver.server = Some(address);
        self
    }

    /// Announces the node on the local network by multicast DNS, and joins the nodes that announce
    /// the same `name` (1 to 63 letters, digits, - and _). The service is `_swim._udp.local.`. This
    /// adds the seed `mdns:NAME`. The announcement is withdrawn when the node leaves. Discovery
    /// takes a thread, and each lookup sends a multicast question. Needs the feature `mdns`.
    #[cfg(feature = "mdns")]
    pub fn discover(mut self, name: impl Into<String>) -> Self {
        self.settings.discovery.name = Some(name.into());
        self
    }

    /// Sets the interface for [`discover`](Self::discover) and for seeds of the form `mdns:NAME`.
    /// Default: the interface of the advertised address, else of the bound address.
    #[cfg(feature = "mdns")]
    pub fn discover_interface(mut self, interface: impl Into<String>) -> Self {
        self.settings.discovery.interface = Some(interface.into());
        self
    }

    /// Sets the initial metadata, at most [`Options::metadata_limit`](swim_core::Options) bytes
    /// when encoded.
    pub fn metadata<K: Into<String>, V: Into<String>>(
        mut self,
        metadata: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        let entries = metadata.into_iter().map(|(key, value)| (key.into(), value.into()));
        self.settings.core.metadata = entries.collect();
        self
    }

    /// Sets the name of the cluster: 1 to 64 bytes, `swim` by default. It separates clusters that
    /// reach each other by mistake. It is no secret.
    pub fn cluster(mut self, name: impl Into<String>) -> Self {
        self.settings.core.cluster = name.into();
        self
    }

    /// Sets the directory for the data that survives a restart, described in
    /// [`state`](crate::state). By default nothing is stored. A missing directory is created, for
    /// its owner only. Only one node at a time can use it.
    ///
    /// A node that is back within five minutes of a graceful stop gets the user events that it has
    /// missed. Subscribe to its [`events`](crate::Node::events) right after the start.
    pub fn data_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.data_dir = Some(path.into());
        self
    }

    /// Sets the options of the protocol. The node sets `timers`, `events` and `envelope` itself. A
    /// `boot_epoch` of 0 stands for the Unix time in seconds. With a data directory, the epoch is
    /// above that of the previous start, unless that one was decades ahead.
    ///
    /// If you set `boot_epoch`, raise it at each start. Otherwise other members can see the keys of
    /// the previous run for some seconds. With a fixed `seed` too, these keys can stay.
    ///
    /// A test may restart a node with the same `seed` and `boot_epoch`. The node then takes the
    /// next epoch, if one thread has started both runs and another node that still runs. That
    /// node needs a fixed `boot_epoch` too.
    pub fn options(mut self, options: Options) -> Self {
        self.settings.core.options = options;
        self
    }

    /// Sets the rate limits for members and unknown peers. Packets above a limit are dropped and
    /// counted.
    pub fn rate_limits(mut self, limits: RateLimits) -> Self {
        self.settings.core.rate_limits = limits;
        self
    }

    /// Sets how patterns of queries match the values of metadata. `make` compiles each pattern on a
    /// blocking thread, and returns an error message if the pattern is invalid. By default a
    /// pattern matches only the value that equals it.
    pub fn patterns(
        self,
        make: impl Fn(&str) -> Result<Pattern, String> + Send + Sync + 'static,
    ) -> Self {
        self.patterns_with_budget(move |(): &mut (), text| make(text))
    }

    /// Like [`patterns`](Self::patterns), with a value that all patterns of one query share. Count
    /// their cost in it, because a query can have thousands of patterns.
    pub fn patterns_with_budget<B: Default + 'static>(
        mut self,
        make: impl Fn(&mut B, &str) -> Result<Pattern, String> + Send + Sync + 'static,
    ) -> Self {
        self.settings.patterns = Patterns::custom(make);
        self.settings.core.has_own_patterns = true;
        self
    }

    /// Encrypts and decrypts packets as `mode` says. A node without keys stays on loopback. All
    /// members need the same keys; [`keys`](crate::keys) describes their rotation. Encryption takes
    /// 37 bytes of each datagram. Packets of a custom [`codec`](Self::codec) must not begin with a
    /// byte whose lower three bits are all set. Needs the feature `seal`.
    #[cfg(feature = "seal")]
    pub fn seal(mut self, keys: impl Into<Keys>, mode: Mode) -> Self {
        self.settings.keys = Some((keys.into(), mode));
        self
    }

    /// Sets whether a node without keys may use other addresses than loopback. Any host that
    /// reaches it can then join, read its data and send events. Default: false. This has no effect
    /// on a node with keys, or with a transport that is not [plaintext](Transport::is_plaintext).
    pub fn allow_plaintext(mut self, is_allowed: bool) -> Self {
        self.settings.allows_plaintext = is_allowed;
        self
    }

    /// Replaces UDP and TCP by another transport, which is already bound. A node without keys stays
    /// on loopback if the transport [is plaintext](Transport::is_plaintext), as `NetTransport` and
    /// its wrappers are. It uses any other transport on any address.
    pub fn transport<U: Transport>(mut self, transport: U) -> NodeBuilder<U, C> {
        self.settings.bind = Bind::Given(transport.local_addr());
        let is_plaintext = transport.is_plaintext();
        let mut builder = self.bind_transport(|_| async { Ok(transport) });
        builder.settings.has_plaintext_transport = is_plaintext;
        builder
    }

    /// Replaces UDP and TCP by another transport, which is bound when the node starts. `bind` gets
    /// the address of [`bind`](Self::bind) or its default.
    pub fn bind_transport<U: Transport, F>(
        mut self,
        bind: impl FnOnce(SocketAddr) -> F + Send + 'static,
    ) -> NodeBuilder<U, C>
    where
        F: Future<Output = Result<U, BindError>> + Send + 'static,
    {
        self.settings.rebind = None;
        self.settings.has_plaintext_transport = false;
        self.settings.has_io = false;
        let transport = Box::new(|address| Box::pin(bind(address)) as _);
        NodeBuilder { settings: self.settings, transport, codec: self.codec }
    }

    /// Like [`bind_transport`](Self::bind_transport), for a transport on the addresses of this
    /// host. As with UDP and TCP, the node then notices when the host loses its address. If the
    /// node has chosen the address, it calls `bind` again at each move.
    pub fn bind_host_transport<U: Transport, F>(
        self,
        bind: impl Fn(SocketAddr) -> F + Clone + Send + Sync + 'static,
    ) -> NodeBuilder<U, C>
    where
        F: Future<Output = Result<U, BindError>> + Send + 'static,
    {
        let mut builder = self.bind_transport(bind.clone());
        builder.settings.rebind = Some(rebind(bind));
        builder
    }

    /// Replaces [`ProtobufCodec`]. All members must use the same codec.
    ///
    /// Give the codec the same name as [`cluster`](Self::cluster). Without encryption, only the
    /// name in the codec separates clusters.
    pub fn codec<D: Codec>(self, codec: D) -> NodeBuilder<T, D> {
        let codec = Box::new(|_: &str| Ok(codec));
        NodeBuilder { settings: self.settings, transport: self.transport, codec }
    }

    /// Adds an [extension](crate::extension): a protocol of your own that runs beside membership. A
    /// node can have eight. A custom [`codec`](Self::codec) needs the methods for frames, or the
    /// node does not start.
    pub fn extension(mut self, extension: impl Extension) -> Self {
        self.settings.core.extensions.push(Box::new(extension));
        self
    }

    /// Sets the size limits of [keys and values](crate::kv), or turns them off with `None`.
    #[cfg(feature = "kv")]
    pub fn kv(mut self, limits: impl Into<Option<swim_kv::Limits>>) -> Self {
        self.settings.kv.limits = limits.into();
        self
    }

    /// Sets the [keys and values](crate::kv) with which the node starts. They are its first
    /// version, so no member sees its map without them. The node does not start if they exceed a
    /// limit, or if keys and values are turned off.
    #[cfg(feature = "kv")]
    pub fn initial_keys<K: Into<String>, V: AsRef<[u8]>>(
        mut self,
        keys: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        let keys = keys.into_iter().map(|(key, value)| (key.into(), value.as_ref().to_vec()));
        self.settings.kv.initial_keys = keys.collect();
        self
    }

    /// Sets whether the node sends and answers [requests](crate::Node::request). Default: true.
    pub fn requests(mut self, are_used: bool) -> Self {
        self.settings.core.requests = are_used;
        self
    }

    /// Sets whether the node starts in [standby](crate::Node::set_standby), so that it gets no keys
    /// and does not lead before your program is ready. Default: false.
    pub fn standby(mut self, is_standby: bool) -> Self {
        self.settings.core.standby = is_standby;
        self
    }

    /// Sets the time limit of [`Node::leave`](crate::Node::leave). Default: 5 seconds. Its last
    /// half second is for the leave message, which the node sends with any limit.
    pub fn leave_timeout(mut self, timeout: Duration) -> Self {
        self.settings.core.leave_timeout = timeout;
        self
    }

    /// Restricts the node to members in these networks. By default all are allowed. Packets from
    /// other addresses are dropped before they are decoded. Updates about members at other
    /// addresses are ignored. Give all nodes of a cluster the same networks. Otherwise a member
    /// whose packets are ignored reports this node as failed.
    pub fn allow(mut self, networks: impl IntoIterator<Item = Subnet>) -> Self {
        self.settings.core.allow.extend(networks);
        self
    }

    /// Limits the size of the member table, this node and dead members included. The default is
    /// 65,536 members. When the table is full, a new member replaces the one
    /// that died or left first. If there is none, the new member is rejected.
    pub fn max_members(mut self, most: usize) -> Self {
        self.settings.core.max_members = most;
        self
    }

    /// Sets how long a member may be silent without being reported dead, at most a day. Default:
    /// five probe intervals, which is 5 s in a LAN. Zero leaves only the suspicion timeout.
    ///
    /// This node counts the time itself, whatever other members report. A failed host is reported
    /// that much later. A [crash](Self::crash_evidence) is still reported at once.
    pub fn tolerate_pause(mut self, pause: Duration) -> Self {
        self.settings.core.tolerate_pause = Some(pause);
        self
    }

    /// Sets whether the node and other members watch each other. Default: true, if the transport
    /// [reports crashes](swim_transport::Transport::reports_crashes) or has a port for watches.
    ///
    /// Turn it off behind a proxy that keeps the source IP, unless it connects to a loopback
    /// address on Linux. Its restart would look like a crash. A real crash is then reported after
    /// the [tolerated pause](Self::tolerate_pause).
    pub fn crash_evidence(mut self, is_used: bool) -> Self {
        self.settings.core.crash_evidence = is_used;
        self
    }

    /// Sets how long a member that died stays in [`Members::failed`](crate::Members::failed).
    /// Default: 24 hours, counted from its death. Zero turns the list off. It does not affect the
    /// protocol. A member that is missing after a restart expires after the same time, but not
    /// before a tombstone would.
    pub fn failed_retention(mut self, time: Duration) -> Self {
        self.settings.core.failed_retention = time;
        self
    }

    /// Limits the open streams of all kinds, to the agent's share of open files.
    #[doc(hidden)]
    pub fn max_streams(mut self, streams: usize) -> Self {
        self.settings.core.max_streams = streams;
        self
    }

    /// Treats the data directory like one that hangs, until the program has moved it to its path.
    #[doc(hidden)]
    pub fn data_dir_after(mut self, arrival: Option<Arrival>) -> Self {
        self.settings.data_dir_arrival = arrival;
        self
    }

    /// Promises that the program records each user event before it acts on it, as the agent's
    /// handlers do. The node then fetches missed events after a kill too.
    #[doc(hidden)]
    pub fn with_event_reader(mut self) -> Self {
        self.settings.has_event_reader = true;
        self
    }

    /// Sets the end of the error for a wrong key. The agent names its own commands there.
    #[doc(hidden)]
    pub fn wrong_key_hint(mut self, hint: &'static str) -> Self {
        self.settings.core.wrong_key_hint = hint;
        self
    }

    /// Lets the node use the I/O of the runtime. Call it after the transport is replaced.
    #[doc(hidden)]
    pub fn runtime_has_io(mut self) -> Self {
        self.settings.has_io = true;
        self
    }

    /// Replaces the wall clock, so that the stored times of members age on virtual time.
    #[doc(hidden)]
    pub fn system_clock(mut self, now: fn() -> SystemTime) -> Self {
        self.settings.core.system_clock = Some(now);
        self
    }

    /// Sets a callback that accepts or rejects each new member, and each change of a member's
    /// address or metadata. An error rejects the update. Its message is logged with control
    /// characters escaped.
    ///
    /// A rejected new member is not stored. A member whose change is rejected keeps its old record,
    /// but its own updates are ignored from then on. It is therefore marked dead once another
    /// member suspects it.
    ///
    /// The callback runs in the node's task for every such update, so it must be fast. It must not
    /// block or wait for the [`Node`](crate::Node). A panic counts as a rejection. The decision
    /// holds for this node only, so give all nodes the same rule. If the rule later accepts a
    /// rejected member, that member is added with its next update, or within about ten minutes.
    ///
    /// ```
    /// # use swim_cluster::Node;
    /// let builder = Node::builder().admit(|newcomer| match newcomer.metadata.get("role") {
    ///     Some(role) if role == "db" => Ok(()),
    ///     role => Err(format!("{} has the role {role:?}", newcomer.name)),
    /// });
    /// ```
    pub fn admit(
        mut self,
        ask: impl FnMut(&Newcomer<'_>) -> Result<(), String> + Send + 'static,
    ) -> Self {
        self.settings.core.admit = Some(Box::new(ask));
        self
    }

    /// Sets a callback that accepts or rejects all new members of one packet together, after each
    /// has passed [`admit`](Self::admit). The packet can be the view of another cluster, the result
    /// of a comparison with another member, or a few updates by gossip. An error rejects all new
    /// members of the packet. Otherwise the callback works like that of `admit`.
    ///
    /// Rejected members can arrive again in another packet. So judge their identity, not their
    /// number: a limit on the number only delays them.
    ///
    /// ```
    /// # use swim_cluster::Node;
    /// let builder = Node::builder().admit_merge(|merge| {
    ///     let foreign = |site: Option<&String>| site.is_some_and(|site| site != "berlin");
    ///     let mut sites = merge.newcomers.iter().map(|newcomer| newcomer.metadata.get("site"));
    ///     match sites.any(foreign) {
    ///         true => Err(format!("{} sent members of another site", merge.told_from)),
    ///         false => Ok(()),
    ///     }
    /// });
    /// ```
    pub fn admit_merge(
        mut self,
        ask: impl FnMut(&Merge<'_>) -> Result<(), String> + Send + 'static,
    ) -> Self {
        self.settings.core.admit_merge = Some(Box::new(ask));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_without_its_feature_is_rejected() {
        let check = |seeds: &[&str]| {
            let seeds: Vec<String> = seeds.iter().map(|&seed| seed.to_owned()).collect();
            check_seeds(&seeds, |seed| matches!(seed, Seed::Announced(_)).then_some("mdns"))
        };
        let error = check(&["mdns:lab"]).unwrap_err().to_string();
        assert!(error.contains("\"mdns:lab\"") && error.contains("the feature mdns"), "{error}");
        check(&["mdns:lab", "10.0.0.1:7946"]).unwrap();
        check(&[]).unwrap();
    }
}
