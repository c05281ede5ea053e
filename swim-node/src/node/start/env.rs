//! Builds the environment from the configuration.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use swim_core::Time;
use swim_core::internal::StandbyMark;
use swim_wire::Codec;

use crate::api::access::Allowed;
use crate::api::diagnostics::counters::Counters;
use crate::config::{Config, StartError};
use crate::env::other_members::OtherMembers;
use crate::env::paths::Paths;
use crate::env::received_queries::ReceivedQueries;
use crate::env::unlisted::Unlisted;
use crate::env::{Env, Stage};
use crate::extension::{LINKS, announcement};
use crate::util::clock::{HostClocks, NodeClock};
use crate::util::random::{Random, Secret};

impl Env {
    /// Builds the environment. Also sets the random seed in `config`, if it has none.
    pub(crate) fn new(
        config: &mut Config,
        codec: &dyn Codec,
        secret: &Secret,
        now: Instant,
    ) -> Result<Self, StartError> {
        let origin = config.schedule_origin();
        let seed = *config.options.seed.get_or_insert(secret.derive("seed").hash(()));
        let host = HostClocks { monotonic: config.monotonic_clock, system: config.system_clock };
        let clock = NodeClock::new(now, config.started, host);
        let tombstone_retention = Duration::from_millis(config.options.tombstone_retention);
        let mark = if config.standby { StandbyMark::On } else { StandbyMark::None };
        let protocol = config.protocol(codec)?.standby_mark(mark);
        let mut env = Self {
            now,
            time: Time::ZERO,
            stale_until: Time::ZERO,
            protocol: protocol.unix_time(origin).clock(clock.clone()).build()?,
            unlisted: Unlisted::new(config.failed_retention, tombstone_retention, clock.clone()),
            clock,
            transport: Arc::clone(&config.transport),
            encryption: config.encryption(),
            allowed: Allowed::new(&config.allow),
            others: OtherMembers::default(),
            paths: Paths::default(),
            tickets: secret.derive("tickets"),
            is_stored: config.stored.is_some(),
            stage: Stage::Running,
            queries: ReceivedQueries::default(),
            counters: Counters::default(),
            // Members with equal seeds must not make the same choices.
            random: Random::new(Secret::default().hash((seed, &config.name))),
            actions: Vec::new(),
            events: VecDeque::new(),
        };
        env.protocol.track_arrivals();
        if let Some(stored) = &config.stored {
            env.protocol.resume_events(stored.events.clone());
            env.unlisted.restore(stored, &env.allowed, env.protocol.tolerated_pause());
        }
        env.paths.links.is_enabled = announcement::has(env.protocol.local_record(), LINKS);
        Ok(env)
    }
}
