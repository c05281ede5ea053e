//! Configurations of the `swim` engine: the shipped one, and the baselines for comparison.

use std::time::Duration;

use swim_core::{Mechanisms, Options};

/// Configuration of a node.
#[derive(Debug, Clone)]
pub struct Setup {
    /// Options of the engine.
    pub options: Options,
    /// Tolerated pause, if it is not the default of these options.
    pub tolerate_pause: Option<Duration>,
    /// Interval of push-pull exchanges as in memberlist, instead of digests.
    pub push_pull: Option<Duration>,
    /// Delay of nacks in addition to the engine's own.
    pub nack_delay: Duration,
}

/// Accessor of a mechanism's switch.
type Switch = fn(&mut Mechanisms) -> &mut bool;

/// Mechanisms by name.
const MECHANISMS: [(&str, Switch); 21] = [
    ("repeated_pings", |it| &mut it.repeated_pings),
    ("learned_timeout", |it| &mut it.learned_timeout),
    ("early_suspicion", |it| &mut it.early_suspicion),
    ("nack", |it| &mut it.nack),
    ("local_health", |it| &mut it.local_health),
    ("scaled_timeout", |it| &mut it.scaled_timeout),
    ("absolve", |it| &mut it.absolve),
    ("stream_ping", |it| &mut it.stream_ping),
    ("by_stream", |it| &mut it.by_stream),
    ("confirmations", |it| &mut it.confirmations),
    ("buddy", |it| &mut it.buddy),
    ("deaf_guard", |it| &mut it.deaf_guard),
    ("quiet", |it| &mut it.quiet),
    ("verify", |it| &mut it.verify),
    ("first_hand", |it| &mut it.first_hand),
    ("degraded", |it| &mut it.degraded),
    ("gossip_rounds", |it| &mut it.gossip_rounds),
    ("feedback", |it| &mut it.feedback),
    ("checks", |it| &mut it.checks),
    ("anti_entropy", |it| &mut it.anti_entropy),
    ("healing", |it| &mut it.healing),
];

/// Memberlist's push-pull interval in a data centre.
const PUSH_PULL: Duration = Duration::from_secs(30);

impl Setup {
    /// Returns the shipped configuration.
    pub fn product() -> Self {
        Self::of(Options::lan())
    }

    /// Creates a configuration from any options. Network coordinates are off, because they affect
    /// no decision and need memory.
    pub fn of(options: Options) -> Self {
        let options = Options { coordinates: false, ..options };
        Self { options, tolerate_pause: None, push_pull: None, nack_delay: Duration::ZERO }
    }

    /// Returns the shipped configuration without one mechanism.
    pub fn without(mechanism: &str) -> Option<Self> {
        let (_, switch) = MECHANISMS.iter().find(|(name, _)| *name == mechanism)?;
        let mut options = Options::lan();
        *switch(&mut options.mechanisms) = false;
        Some(Self::of(options))
    }

    /// Returns SWIM as in the paper of 2002, with a suspicion timeout of `3 * ln(n + 1)` periods.
    pub fn swim2002() -> Self {
        let mut options = Options { mechanisms: Mechanisms::plain(), ..Options::lan() };
        options.suspicion_ratio = 1;
        // 3 ln n periods of 1 s are 3 ln 10 log10 n; the unit is the probe timeout, half a period.
        options.gossip.base.suspicion_multiplier = 14;
        options.gossip.base.indirect_probes = 1;
        options.gossip.base.max_piggyback = 6;
        Self::of(options)
    }

    /// Returns a configuration of the family that the Lifeguard paper compares (section 5). All
    /// have memberlist's gossip rounds, stream pings and push-pull. A suspicion lasts at least
    /// `alpha * log10(n)` periods and at most `beta` times that. `mechanisms` selects the
    /// mechanisms of Lifeguard.
    pub fn lifeguard_family(alpha: u32, beta: u32, mechanisms: Mechanisms) -> Self {
        let mut options = Options { mechanisms, ..Options::lan() };
        // The unit is the probe timeout, half a period.
        options.gossip.base.suspicion_multiplier = 2 * alpha * beta;
        options.suspicion_ratio = beta;
        Self { push_pull: Some(PUSH_PULL), ..Self::of(options) }
    }

    /// Returns the configuration that the Lifeguard paper calls SWIM.
    pub fn lifeguard_baseline() -> Self {
        Self::lifeguard_family(5, 1, Self::memberlist_base())
    }

    /// Returns Lifeguard as in the paper.
    pub fn lifeguard(alpha: u32, beta: u32) -> Self {
        let mechanisms = Mechanisms { anti_entropy: false, ..Mechanisms::lifeguard() };
        Self::lifeguard_family(alpha, beta, mechanisms)
    }

    /// Returns memberlist's constants and peculiarities of 2026: alpha 4, two confirmations, a ping
    /// timeout that ignores local health, and nacks that arrive after the probe has ended.
    pub fn memberlist() -> Self {
        let mechanisms = Mechanisms {
            anti_entropy: false,
            scaled_timeout: false,
            absolve: true,
            ..Mechanisms::lifeguard()
        };
        let mut setup = Self::lifeguard_family(4, 6, mechanisms);
        setup.options.confirmations = 2;
        setup.nack_delay = Duration::from_millis(100);
        setup
    }

    /// Returns the mechanisms that memberlist adds to plain SWIM, without Lifeguard.
    pub fn memberlist_base() -> Mechanisms {
        Mechanisms { stream_ping: true, gossip_rounds: true, ..Mechanisms::plain() }
    }
}
