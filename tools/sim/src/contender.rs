//! Contenders: the implementations that an experiment can run with.
//!
//! | name | protocol |
//! |---|---|
//! | `swim2002` | The SWIM paper: one relay, no streams, no gossip rounds, and suspicions of 3 ln n periods. |
//! | `lifeguard-baseline` | The "SWIM" of the Lifeguard paper: memberlist's gossip, TCP pings and full exchanges, with alpha 5. |
//! | `lha-probe`, `lha-suspicion`, `buddy`, `lifeguard` | That baseline with one of Lifeguard's additions, or with all. `lifeguard-a2b4` sets alpha and beta. |
//! | `memberlist` | memberlist as of 2026: alpha 4, two confirmations, late nacks, and a ping timeout without local health. |
//!
//! Alpha and beta are the factors of the suspicion timeout in the Lifeguard paper. A suspicion
//! lasts at least alpha times log10 n periods, and at most beta times as long.

use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_core::{Mechanisms, Options};

use crate::network::{Latency, Network};
use crate::node::Node;
use crate::nodes::foca::{FocaNode, lan_config};
use crate::nodes::swim::{Setup, SwimNode};
use crate::nodes::whole::{Equipment, WholeNode};

/// Implementation with its configuration.
#[derive(Debug, Clone)]
pub struct Contender {
    /// Name in reports.
    pub name: String,
    kind: Kind,
}

#[derive(Debug, Clone)]
enum Kind {
    /// Whole nodes with these options.
    Whole(Box<Options>, Equipment),
    /// The bare engine.
    Engine(Box<Setup>),
    /// The crate foca.
    Foca { config: Box<foca::Config>, has_names: bool },
}

/// Measurement that runs with any implementation.
pub trait Experiment: Sync {
    /// Result of one run.
    type Outcome: Send;

    /// Runs the experiment once, as a function of the seed. `make` builds nodes from index, boot
    /// number and seed.
    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> Self::Outcome;
}

/// Name of the shipped configuration with whole nodes.
pub const WHOLE: &str = "swim";
/// Name of the shipped configuration with whole nodes, over a model of QUIC.
pub const QUIC: &str = "swim-quic";
/// Name of the shipped configuration with whole nodes that encrypt with a shared key.
pub const KEY: &str = "swim-key";
/// Name of the shipped configuration on the bare engine.
pub const ENGINE: &str = "swim-engine";

/// Names of the contenders. There are two more kinds: `lifeguard-a2b4` is Lifeguard with other
/// factors of the suspicion timeout, and `swim-without-quiet` is `swim-engine` without one
/// mechanism.
pub const NAMES: [&str; 14] = [
    WHOLE,
    ENGINE,
    KEY,
    QUIC,
    "swim2002",
    "lifeguard-baseline",
    "lha-probe",
    "lha-suspicion",
    "buddy",
    "lifeguard",
    "memberlist",
    "foca",
    "foca-5s",
    "foca-names",
];

/// Prefix of the names of contenders without one mechanism.
const WITHOUT: &str = "swim-without-";

/// Maximum cluster size for whole nodes, which then take about 3 GB. Larger clusters run on the
/// bare engine.
pub const MAX_WHOLE_NODES: u32 = 2_000;

/// Maximum cluster size for foca. To know n members costs it O(n^2) steps per node.
const MAX_FOCA_NODES: u32 = 3_000;

/// Length of a suspicion with which foca tolerates the same pause as swim: 5 s.
const SAME_PAUSE: Duration = Duration::from_secs(5);

impl Contender {
    /// Returns the contender with this name, for a cluster of about `n` nodes. For a cluster that
    /// is too large for `swim`, that is `swim-engine`.
    pub fn named(name: &str, n: u32) -> Option<Self> {
        let base = Setup::memberlist_base();
        let family = |mechanisms| Setup::lifeguard_family(5, 1, mechanisms);
        let setup = match name {
            WHOLE | ENGINE | KEY | QUIC => return Self::shipped(name, n, Profile::Lan),
            "swim2002" => Setup::swim2002(),
            "lifeguard-baseline" => Setup::lifeguard_baseline(),
            "lha-probe" => {
                family(Mechanisms { nack: true, local_health: true, scaled_timeout: true, ..base })
            }
            "lha-suspicion" => {
                Setup::lifeguard_family(5, 6, Mechanisms { confirmations: true, ..base })
            }
            "buddy" => family(Mechanisms { buddy: true, ..base }),
            "lifeguard" => Setup::lifeguard(5, 6),
            "memberlist" => Setup::memberlist(),
            "foca" | "foca-names" => return Some(Self::foca(name, lan_config(n))),
            "foca-5s" => {
                let suspect_to_down_after = SAME_PAUSE;
                return Some(Self::foca(
                    name,
                    foca::Config { suspect_to_down_after, ..lan_config(n) },
                ));
            }
            other => match other.strip_prefix(WITHOUT) {
                Some(mechanism) => Setup::without(mechanism)?,
                None => {
                    let (alpha, beta) = factors(other)?;
                    Setup::lifeguard(alpha, beta)
                }
            },
        };
        Some(Self::engine(name, setup))
    }

    /// Like [`named`](Self::named) for the shipped configurations, with any profile.
    pub fn shipped(name: &str, n: u32, profile: Profile) -> Option<Self> {
        match name {
            WHOLE if n <= MAX_WHOLE_NODES => Some(Self::whole(name, profile)),
            KEY | QUIC => Some(Self::whole(name, profile)),
            WHOLE | ENGINE => Some(Self::engine(ENGINE, Setup::of(profile.options()))),
            _ => None,
        }
    }

    /// Gives whole nodes keys, requests and links. Other contenders stay as they are.
    #[must_use]
    pub fn with_extensions(mut self) -> Self {
        if let Kind::Whole(_, equipment) = &mut self.kind {
            equipment.has_extensions = true;
        }
        self
    }

    fn whole(name: &str, profile: Profile) -> Self {
        let equipment =
            Equipment { has_handshakes: name == QUIC, has_key: name == KEY, has_extensions: false };
        Self { name: name.to_owned(), kind: Kind::Whole(Box::new(profile.options()), equipment) }
    }

    fn foca(name: &str, config: foca::Config) -> Self {
        let kind = Kind::Foca { config: Box::new(config), has_names: name == "foca-names" };
        Self { name: name.to_owned(), kind }
    }

    fn engine(name: &str, setup: Setup) -> Self {
        Self { name: name.to_owned(), kind: Kind::Engine(Box::new(setup)) }
    }

    /// Returns about the bytes of memory that a cluster of this size takes.
    pub fn memory(&self, n: u32) -> u64 {
        let per_record = if matches!(self.kind, Kind::Whole(..)) { 750 } else { 100 };
        per_record * u64::from(n) * u64::from(n)
    }

    /// Returns true if a cluster of this size runs in reasonable time.
    pub fn is_feasible(&self, n: u32) -> bool {
        match self.kind {
            Kind::Whole(..) => n <= MAX_WHOLE_NODES,
            Kind::Engine(_) => true,
            Kind::Foca { .. } => n <= MAX_FOCA_NODES,
        }
    }

    /// Returns true if the contender reports suspicions.
    pub fn reports_suspicions(&self) -> bool {
        !matches!(self.kind, Kind::Foca { .. })
    }

    /// Runs an experiment.
    pub fn run<E: Experiment>(&self, experiment: &E, seed: u64) -> E::Outcome {
        match &self.kind {
            Kind::Whole(options, equipment) => {
                let (options, equipment) = (options.clone(), *equipment);
                let make =
                    move |me, boot, seed| WholeNode::equipped(&options, equipment, me, boot, seed);
                experiment.run(make, seed)
            }
            Kind::Engine(setup) => {
                let setup = setup.clone();
                experiment.run(move |me, boot, seed| SwimNode::new(&setup, me, boot, seed), seed)
            }
            Kind::Foca { config, has_names } => {
                let new = if *has_names { FocaNode::named } else { FocaNode::new };
                let config = config.clone();
                experiment.run(move |me, boot, seed| new(&config, me, boot, seed), seed)
            }
        }
    }
}

/// Parses alpha and beta of a name such as `lifeguard-a2b4`.
fn factors(name: &str) -> Option<(u32, u32)> {
    let (alpha, beta) = name.strip_prefix("lifeguard-a")?.split_once('b')?;
    let factor = |text: &str| text.parse().ok().filter(|factor| (1..=10).contains(factor));
    Some((factor(alpha)?, factor(beta)?))
}

/// Shipped configuration, with its typical network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Profile {
    /// One data centre: 1 ms one way.
    #[default]
    Lan,
    /// Several continents: a median of 40 ms one way with a long tail.
    Wan,
    /// One machine: 30 to 100 us one way.
    Local,
}

impl Profile {
    /// Returns the name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Lan => "lan",
            Self::Wan => "wan",
            Self::Local => "local",
        }
    }

    /// Returns the engine's options.
    pub fn options(self) -> Options {
        match self {
            Self::Lan => Options::lan(),
            Self::Wan => Options::wan(),
            Self::Local => Options::local(),
        }
    }

    /// Returns the length of a protocol period.
    pub fn period(self) -> Duration {
        Duration::from_millis(self.options().gossip.base.probe_interval)
    }

    /// Returns the network, without loss.
    pub fn network(self) -> Network {
        Network::new(match self {
            Self::Lan => Latency::Fixed(Duration::from_millis(1)),
            Self::Wan => Latency::LogNormal { median: Duration::from_millis(40), sigma: 0.5 },
            Self::Local => Latency::Uniform(Duration::from_micros(30), Duration::from_micros(100)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_name_has_a_contender() {
        for name in NAMES.iter().copied().chain(["lifeguard-a2b4"]) {
            assert_eq!(Contender::named(name, 10).map(|it| it.name).as_deref(), Some(name));
        }
    }

    #[test]
    fn large_cluster_is_reported_as_bare_engine() {
        let name = |n| Contender::named(WHOLE, n).unwrap().name;
        assert_eq!([MAX_WHOLE_NODES, MAX_WHOLE_NODES + 1].map(name), [WHOLE, ENGINE]);
    }

    #[test]
    fn unknown_names_have_no_contender() {
        for name in ["", "Swim", "lifeguard-a0b1", "lifeguard-a2", "lifeguard-a2b4c", "serf"] {
            assert!(Contender::named(name, 10).is_none(), "{name}");
        }
    }
}
