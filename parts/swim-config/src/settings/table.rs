//! The table of all settings. To add one, write its entry here and use its field of `Settings`.
//!
//! An entry gives the key of the file, the flag, the variable, the help, the kind of value with its
//! limits, the default, and whether a reload applies it. `SWIM_ACCEPT=1 cargo test` then rewrites
//! the reference in the manual. A rule that involves several settings belongs in `rules.rs`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use swim_admin::address::HttpAddr;
use swim_cluster::access::Subnet;
use swim_cluster::kv::Limits;

use crate::settings::bind::Bind;
use crate::settings::choices::{
    LogFormat, LogLevel, Profile, Sealing, SocketMode, TlsMode, TlsNames, Transport,
};
use crate::settings::keyring::Keyring;
use crate::settings::kind::{
    any_text, boolean, choice, count, file, millis, number, path, size, text, time,
};
use crate::settings::protocol::{self, ByProfile, Tunable, tunables};
use crate::settings::report::Report;
use crate::settings::setting::{
    About, Arity, Setting, Sources, list, list_or, optional, settings, table, value,
};
use crate::settings::values::{self, TokenFile};
use crate::settings::{handlers, metadata};

pub(crate) static TABLE: LazyLock<Table> = LazyLock::new(Table::new);

fn token_file(read: fn(&Path) -> Result<TokenFile, String>) -> Setting<Option<TokenFile>> {
    let setting = optional(file(read), "none").reloads();
    setting.may_be_pipe(|file| file.as_ref().is_some_and(|it| !it.is_regular))
}

settings! {
    "Name, addresses and joining" {
        /// Configuration file, or a directory whose files *.toml are all read. Flags and variables
        /// override them.
        config: Vec<PathBuf> =
            list(path("FILE.toml"), "none").repeated().flag_only().alias("config-dir");
        /// Name of this member, 1 to 255 bytes. It must be unique in the cluster.
        name: Option<String> =
            optional(text("NAME", values::name), "the name in data_dir, or else the host name");
        /// Name of the cluster, 1 to 64 bytes. The agent drops packets of other clusters.
        cluster: String = value(text("NAME", values::cluster), "swim");
        /// Address on which the agent listens for other members, by UDP and TCP: an IP address, an
        /// interface such as eth0, or a network such as 10.8.0.0/24, each with or without :PORT.
        /// The default port is 7946, and port 0 takes a free one. Set `bind` if the host has
        /// several networks.
        bind: Option<Bind> = optional(
            text("IP|IFACE|NET", Bind::parse),
            "127.0.0.1, or the address that reaches the seeds"
        );
        /// Address at which other members reach this agent: an IP address, an interface or a host
        /// name, each with or without :PORT. Set it if it differs from `bind`, as behind NAT. It
        /// does not change where the agent listens.
        advertise: Option<String> = optional(
            text("IP|IFACE|HOST", values::advertise),
            "the bound address, or an address of this host"
        );
        /// Seeds: members through which the agent joins. It tries them until one answers. The
        /// default port is 7946. srv:NAME looks up SRV records, and mdns:NAME searches the network
        /// segment.
        join: Vec<String> =
            list(text("HOST:PORT", swim_admin::address::seed), "none").alias("retry-join").reloads();
        /// DNS server that resolves the names of seeds. The default port is 53.
        dns_server: Option<SocketAddr> =
            optional(text("IP:PORT", values::dns_server), "that of the system");
        /// Group name. Agents with the same one find each other by multicast DNS.
        discover: Option<String> = optional(text("NAME", values::mdns_group), "none");
        /// Network interface for multicast DNS.
        discover_interface: Option<String> =
            optional(any_text("IFACE"), "that of the advertised address");
        /// Metadata of this member, which all members see. Pairs from the flag are added to those
        /// in the configuration file.
        metadata: BTreeMap<String, String> =
            table("[metadata]", metadata::read).flag("meta", "K=V", Arity::List).reloads();
        /// Directory for the state that survives a restart. The agent creates it. Only an agent
        /// with a key, certificates or `allow_plaintext` has a default.
        data_dir: Option<PathBuf> = optional(path("DIR"), "~/.local/state/swim/CLUSTER/NAME");
        /// Use no default for `data_dir`. Without a directory, a restart loses the services,
        /// metadata and keys that commands have set, and the known members.
        ephemeral: bool = value(boolean(), "false").switch();
    }
    "Failure detection" {
        /// Preset for the timing of the protocol. Use the same one on all agents.
        profile: Profile = value(choice("PROFILE"), "lan");
        /// Changes to single values of the profile.
        protocol: ByProfile = protocol::setting(&TUNABLES);
        /// A member that is silent for less than this time is not reported dead. Use the same value
        /// on all agents.
        tolerate_pause: Option<Duration> =
            optional(time("0s"..="24h"), "five probe intervals, 5s with the profile lan");
        /// Keep TCP connections to other members, to report their crash at once.
        crash_evidence: bool = value(boolean(), "true");
        /// Leave the cluster at SIGTERM, and by default at SIGINT. With false, the others take the
        /// stop for a pause, so a restart within `tolerate_pause` keeps the services of this host
        /// in their answers.
        leave_on_stop: bool = value(boolean(), "true");
        /// Leave the cluster at SIGINT. The systemd unit restarts the agent with that signal. With
        /// false, other members therefore see a restart as a pause, and still see a shutdown as a
        /// leave.
        leave_on_interrupt: Option<bool> = optional(boolean(), "that of leave_on_stop");
        /// How long a dead or missing member stays listed. Even with 0s, it stays listed for
        /// `protocol.tombstone_retention`. Handlers get `member-reap` this long after a death or a
        /// leave.
        failed_retention: Duration = value(time("0s"..="720h"), "24h");
    }
    "HTTP API and log" {
        /// Addresses of the HTTP API, which commands use: IP:PORT, unix:/PATH or none. The default
        /// port is 7373.
        // SWIM_HTTP_ADDR selects the agent that commands contact, which may be on another host.
        http_addr: Vec<HttpAddr> =
            list_or(text("ADDR", values::from_str), "127.0.0.1:7373").variable("SWIM_HTTP_LISTEN");
        /// File with the tokens that allow all requests to the HTTP API and to Consul's API.
        /// Required if other machines can reach either API.
        http_token_file: Option<TokenFile> = token_file(TokenFile::read);
        /// File with tokens for applications. They allow reads, reports to TTL checks, and changes
        /// to services that are not in the configuration.
        http_service_token_file: Option<TokenFile> = token_file(TokenFile::read_optional);
        /// File with tokens for dashboards. They allow only reads, but those include the whole
        /// key-value store, and the payloads of events.
        http_read_token_file: Option<TokenFile> = token_file(TokenFile::read_optional);
        /// Host names by which clients without a token may address the HTTP API and Consul's API,
        /// besides localhost. A name grants no rights: a client that needs a token must still send
        /// one.
        http_hosts: Vec<String> = list(text("NAME", values::host_name), "none").reloads();
        /// Permissions of the Unix socket of the HTTP API.
        http_socket_mode: SocketMode = value(choice("MODE"), "600");
        /// Without tokens, give all users of this host all rights. Otherwise only root and the
        /// agent's user have them, on Linux. The others read members, services and metrics, and
        /// report to TTL checks.
        trust_local_users: bool = value(boolean(), "false").switch().reloads();
        /// Let /readyz answer 503 while the agent receives nothing from other members.
        unready_when_isolated: bool = value(boolean(), "false").switch();
        /// Let /readyz answer 503 while this agent is a seed that has found no member yet, and
        /// another seed does not answer.
        wait_for_silent_seeds: bool = value(boolean(), "false").switch();
        /// Level of the log, which goes to standard error.
        log_level: LogLevel = value(choice("LEVEL"), "info").reloads();
        /// Format of the log.
        log_format: LogFormat = value(choice("FORMAT"), "text");
    }
    "Event handlers and services" {
        /// Commands that run on events, as docs/events.md describes. In the file, each handler has
        /// the keys filter, command, timeout, drain and drain_wait. Handlers from the flag are
        /// added to those in the file.
        event_handlers: Vec<handlers::Configured> = table("[[event_handlers]]", handlers::read)
            .flag("event-handler", "[FILTER=]COMMAND", Arity::Repeated)
            .reloads();
        /// Time after which the command of a handler is killed, unless the handler has its own
        /// timeout in the file.
        event_handler_timeout: Duration = value(handlers::timeout(), "30s").flag_only();
        /// The services on this host, with their health checks.
        #[cfg(feature = "catalog")]
        services: Vec<swim_catalog::Service> =
            table("[[services]]", crate::settings::services::read).reloads();
        /// With true, all members get the start of the output of a check that does not pass, with
        /// any password in it. With false, they get only the check's name and status.
        #[cfg(feature = "catalog")]
        publish_check_output: Option<bool> =
            optional(boolean(), "the exit code, HTTP status or the like, and TTL notes");
        /// Addresses on which the agent answers DNS queries for services. The default port is 8600.
        #[cfg(feature = "catalog")]
        dns_listen: Vec<SocketAddr> = list(values::listener(8600), "none");
        /// DNS domain of the services, as in web.service.swim.
        #[cfg(feature = "catalog")]
        dns_domain: swim_catalog::dns::Domain = value(text("NAME", values::from_str), "swim");
        /// Time for which clients may cache a DNS answer, in whole seconds. They use a failed
        /// instance that much longer.
        #[cfg(feature = "catalog")]
        dns_ttl: Duration = value(time("0s"..="24h"), "0s");
        /// Addresses of the API for the clients of Consul. The default port is 8500. Needs
        /// `http_token_file` if other machines can reach this API.
        #[cfg(feature = "catalog")]
        consul_listen: Vec<SocketAddr> = list(values::listener(8500), "none");
        /// Let clients of Consul's API register and change the services of this agent. Otherwise
        /// they can only read.
        #[cfg(feature = "catalog")]
        consul_writes: bool = value(boolean(), "false").switch();
        /// Networks whose clients may read Consul's API without a token, such as that of the
        /// containers on this host. They see all members and services of the cluster.
        #[cfg(feature = "catalog")]
        consul_read_networks: Vec<Subnet> = list(text("NET", values::from_str), "none").reloads();
        /// Networks whose clients may also register services by Consul's API without a token. They
        /// can attract the traffic of any service, and let checks send requests from this host.
        #[cfg(feature = "catalog")]
        consul_write_networks: Vec<Subnet> = list(text("NET", values::from_str), "none").reloads();
        /// Give clients of DNS and of Consul's API only the healthy instances in this agent's zone,
        /// while that zone has enough of them. A member's zone is its metadata `zone`.
        #[cfg(feature = "catalog")]
        prefer_zone: bool = value(boolean(), "false").switch();
        /// In the answers of DNS and of Consul's API, leave out the hosts that lose many packets,
        /// that this agent does not reach directly, or that have just failed repeatedly.
        #[cfg(feature = "catalog")]
        avoid_hosts: bool = value(boolean(), "true");
    }
    "Security" {
        /// Networks that members may be in, such as 10.0.0.0/8. The agent drops packets from and to
        /// other addresses. Use the same list on all agents.
        allow: Vec<Subnet> = list(text("NET", values::from_str), "all networks");
        /// File with the shared keys for encryption.
        keyring_file: Option<Keyring> =
            optional(file(Keyring::read), "none, so the agent stays on loopback").reloads_file();
        /// Use other addresses than loopback without a key or certificates. Any host that reaches
        /// the agent can then join, read its data and run its handlers. A key overrides this.
        allow_plaintext: bool = value(boolean(), "false").switch();
        /// Stage of turning encryption on in a running cluster. Agents first accept encrypted
        /// packets, then send them, and then require them. Needs the keyring file.
        sealing: Sealing = value(choice("MODE"), "require").reloads();
        /// How members communicate. The settings that begin with tls need quic.
        transport: Transport = value(choice("KIND"), "udp");
        /// File with the certificates of the authorities that admit members.
        tls_ca: Option<PathBuf> = optional(file(values::path), "none").reloads();
        /// File with the certificate of this member, followed by its intermediates.
        tls_cert: Option<PathBuf> = optional(file(values::path), "none").reloads();
        /// File with the private key of the certificate.
        tls_key: Option<PathBuf> = optional(file(values::path), "none").reloads();
        /// File with revocation lists (CRL) of the authorities.
        tls_crl: Option<PathBuf> = optional(file(values::path), "none").reloads();
        /// Stage of moving a running cluster from UDP to QUIC. Agents first accept QUIC, then send
        /// it, and then require it.
        tls_mode: TlsMode = value(choice("MODE"), "require").reloads();
        /// How a member's name must match a name in its certificate.
        tls_names: TlsNames = value(choice("RULE"), "full").reloads();
        /// Names that may join, each a DNS name, *.DOMAIN, a SPIFFE ID or ID/*.
        tls_allowed: Vec<String> = list(any_text("NAME"), "all").reloads();
        /// Certificates to reject, each by its name or its serial number.
        tls_revoked: Vec<String> = list(any_text("NAME|SERIAL"), "none").reloads();
    }
    "Limits" {
        /// Size of the member table, dead members included. In a full table, a new member replaces
        /// one that died or left. If all members are alive, the new one is rejected.
        // Each member takes about 600 bytes, so the maximum takes 10 GB.
        max_members: usize = value(count(1..=1 << 24), "65536");
        /// Size of one member's keys and values, which include its services.
        kv_member_limit: usize = value(size(Some(Limits::MAX_MEMBER)), "1MiB");
        /// Size of the keys and values of all members together.
        kv_total_limit: usize = value(size(None), "64MiB");
        /// Datagrams per second from one address that belongs to no member. 0 means no limit.
        unknown_peer_datagrams: u32 = value(number(), "500");
        /// TCP connections per second from one address that belongs to no member. 0 means no limit.
        unknown_peer_streams: u32 = value(number(), "20");
        /// Datagrams per second from one member. 0 means no limit.
        member_datagrams: u32 = value(number(), "10000");
    }
}

/// The keys of `[protocol]`, each with its field of `Options`. The profile gives the defaults, and
/// `Options::problems` checks the ranges.
pub(crate) static TUNABLES: LazyLock<Vec<Tunable>> = LazyLock::new(|| {
    tunables! {
        /// Time between two probes. In a probe, the agent pings one member to check that it is
        /// alive.
        probe_interval = millis() => gossip.base.probe_interval;
        /// Longest wait of a healthy agent for the answer to a ping; at most `probe_interval`.
        probe_timeout = millis() => gossip.base.probe_timeout;
        /// Number of members that the agent asks to ping a member that did not answer, 0 to 8.
        indirect_probes = number() => gossip.base.indirect_probes;
        /// Factor for the time that a member stays `suspect` before it is `dead`, 1 to 1,000.
        suspicion_multiplier = number() => gossip.base.suspicion_multiplier;
        /// An unconfirmed suspicion lasts this many times as long as a fully confirmed one, 1 to
        /// 100. A silent member gets at least `tolerate_pause` in both cases.
        suspicion_ratio = number() => suspicion_ratio;
        /// A suspicion is fully confirmed when this many other members share it, 0 to 3.
        confirmations = number() => confirmations;
        /// Number of members to which the agent sends updates in one gossip round, 1 to 64.
        fanout = number() => gossip.base.fanout;
        /// Time between two gossip rounds, while updates wait to be sent.
        gossip_interval = millis() => gossip_interval;
        /// Most updates in one message, 1 to 255.
        max_piggyback = number() => gossip.base.max_piggyback;
        /// Factor for retransmissions, 1 to 1,000. Each of `n` members sends a queued update up
        /// to `retransmit_mult * ceil(log10(n + 1))` times, or 1.5 times that in a mass failure.
        retransmit_mult = number() => gossip.retransmit_mult;
        /// Most updates that wait to be gossiped, 1 to 65,534.
        broadcast_queue_size = number() => gossip.broadcast_queue_size;
        /// Time between two comparisons of the member list with that of a random member. They
        /// repair lost updates; 0 turns them off.
        anti_entropy_interval = millis() => gossip.anti_entropy_interval;
        /// Time between two attempts to reconnect to failed members. The delay between attempts at
        /// the same member doubles each time, up to 12 intervals.
        reconnect_interval = millis() => reconnect_interval;
        /// Time until a member that died or left is removed from the member table. Until then, its
        /// entry stops old updates from bringing it back.
        tombstone_retention = millis() => tombstone_retention;
        /// Largest datagram in bytes, 1,046 to 65,000. With a lower `metadata_limit`, it can be as
        /// low as 1,024.
        datagram_budget = number() => datagram_budget;
        /// Largest metadata of a member in bytes, at most `datagram_budget` minus 534.
        metadata_limit = number() => metadata_limit;
        /// Send network coordinates, from which `swim rtt` estimates round trips.
        coordinates = boolean() => coordinates;
        /// Probe more slowly while suspicions turn out to be wrong.
        dynamic_tuning = boolean() => gossip.dynamic_tuning;
        /// For comparisons only: `all`, `lifeguard` (the SWIM and Lifeguard papers) or `plain`
        /// (SWIM).
        mechanisms = text("MECHANISMS", values::mechanisms) => mechanisms;
    }
});
