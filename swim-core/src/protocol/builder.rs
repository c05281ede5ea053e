//! The builder of a [`GossipProtocol`], which checks all settings.

use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use super::GossipProtocol;
use crate::clock::{Clock, SystemClock};
use crate::config::{Config, Options, Timers};
use crate::error::ConfigError;
use crate::member::{Member, MemberId};
use crate::term::{self, StandbyMark};
use crate::wire_size::metadata_len;

/// Maximum nanoseconds within a second. The first incarnation leaves room above for refutations.
const MAX_NANOS: u32 = 999_999_999;
/// Maximum of the tolerated pause.
const MAX_PAUSE: Duration = Duration::from_secs(24 * 3_600);

/// Builds a [`GossipProtocol`]. Create it with [`GossipProtocol::builder`].
pub struct Builder {
    id: MemberId,
    address: SocketAddr,
    metadata: HashMap<String, String>,
    extensions: String,
    options: Options,
    tolerate_pause: Option<Duration>,
    prefer_neighbours: bool,
    joins_by_stream: bool,
    standby_mark: StandbyMark,
    boot_nanos: u32,
    unix_time: Option<Duration>,
    clock: Box<dyn Clock>,
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, address, metadata, options, boot_nanos, .. } = self;
        f.debug_struct("Builder")
            .field("id", id)
            .field("address", address)
            .field("metadata", metadata)
            .field("options", options)
            .field("boot_nanos", boot_nanos)
            .finish_non_exhaustive()
    }
}

impl Builder {
    pub(super) fn new(id: MemberId, address: SocketAddr) -> Self {
        let (metadata, options) = (HashMap::new(), Options::default());
        let (extensions, clock) = (String::new(), Box::new(SystemClock));
        Self {
            id,
            address,
            metadata,
            extensions,
            options,
            tolerate_pause: None,
            prefer_neighbours: false,
            joins_by_stream: false,
            standby_mark: StandbyMark::None,
            boot_nanos: 0,
            unix_time: None,
            clock,
        }
    }

    /// Sets all options.
    #[must_use]
    pub fn options(mut self, options: Options) -> Self {
        self.options = options;
        self
    }

    /// Sets how long a member may be silent without being reported dead, at most a day. With its
    /// own timers and `verify`, this node counts the time itself, whatever other members report.
    ///
    /// A failed host is reported that much later. A crash is reported at once, if the driver calls
    /// [`handle_connection`](GossipProtocol::handle_connection).
    ///
    /// The default is five probe intervals. It is zero with named timers, and without
    /// [`Mechanisms::verify`](crate::Mechanisms::verify). With zero, only the suspicion timeout
    /// applies.
    #[must_use]
    pub fn tolerate_pause(mut self, pause: Duration) -> Self {
        self.tolerate_pause = Some(pause);
        self
    }

    /// Makes this node probe and gossip mostly among about log n members, default false. Set it if
    /// the first packet to each member costs a handshake. Other members need not have it.
    #[must_use]
    pub fn prefer_neighbours(mut self, prefer: bool) -> Self {
        self.prefer_neighbours = prefer;
        self
    }

    /// Sets this node's initial metadata.
    #[must_use]
    pub fn metadata(mut self, metadata: HashMap<String, String>) -> Self {
        self.metadata = metadata;
        self
    }

    /// Sets the time of this start: the present system time, since the Unix epoch. **Give it to
    /// every real node**, as `unix_time(UNIX_EPOCH.elapsed()?)`.
    ///
    /// - Other members recognize a restart by it, also within one second, so the node takes its
    ///   name back at once. An [`Options::boot_epoch`] other than 0 replaces it for that.
    /// - Members that know it take turns, so that each one is probed once in every probe interval
    ///   and a silent host is found sooner. That takes up to 16 bytes for each member. Without it,
    ///   and with named timers, this node probes in random order. A wrong time is no worse.
    #[must_use]
    pub fn unix_time(mut self, now: Duration) -> Self {
        self.unix_time = Some(now);
        self
    }

    /// Sets the source of the time; the system's monotonic clock by default.
    #[must_use]
    pub fn clock(mut self, clock: impl Clock + 'static) -> Self {
        self.clock = Box::new(clock);
        self
    }

    /// Builds the protocol.
    ///
    /// # Errors
    /// A value is out of range, two contradict each other, the metadata is too large or has a
    /// reserved key, or the name has an invalid length.
    pub fn build(mut self) -> Result<GossipProtocol, ConfigError> {
        if let Some(now) = self.unix_time.filter(|_| self.options.boot_epoch == 0) {
            self.options.boot_epoch = u32::try_from(now.as_secs()).unwrap_or(u32::MAX);
            self.boot_nanos = now.subsec_nanos();
        }
        self.options.validate()?;
        if let Some(key) = self.metadata.keys().find(|key| Member::is_reserved(key)) {
            return Err(ConfigError::ReservedKey { key: key.clone() });
        }
        let (len, limit) = (metadata_len(&self.metadata), self.options.metadata_limit);
        if len > limit {
            return Err(ConfigError::Metadata { len, limit });
        }
        let (len, max) = (self.id.0.len(), MemberId::MAX_LEN);
        if len == 0 || len > max {
            return Err(ConfigError::NameLength { len, max });
        }
        if self.boot_nanos > MAX_NANOS {
            let (name, value) = ("boot_nanos", self.boot_nanos.into());
            return Err(ConfigError::OutOfRange { name, value, range: "0 to 999999999" });
        }
        let mut config = Config { boot_nanos: self.boot_nanos, ..self.options.clone().into() };
        if let Some(pause) = self.tolerate_pause {
            if pause > MAX_PAUSE {
                let (name, range) = ("tolerate_pause", "0 to 86400000 ms");
                let value = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
                return Err(ConfigError::OutOfRange { name, value, range });
            }
            config = config.tolerate_pause(pause);
        }
        let unix_time = self.unix_time.filter(|_| config.timers == Timers::Owned);
        let Self {
            id, address, mut metadata, extensions, options, clock, prefer_neighbours, ..
        } = self;
        if !extensions.is_empty() {
            metadata.insert(Member::EXTENSIONS.to_owned(), extensions);
        }
        term::set_mark(&mut metadata, self.standby_mark);
        let mut protocol = GossipProtocol::assemble(id, address, metadata, &options, config, clock);
        if prefer_neighbours {
            protocol.engine.prefer_neighbours();
        }
        if self.joins_by_stream {
            protocol.engine.join_by_stream();
        }
        if let Some(origin) = unix_time {
            protocol.engine.use_shared_schedule(origin);
        }
        Ok(protocol)
    }
}

/// The settings that only `swim-node` makes.
#[doc(hidden)]
impl Builder {
    /// For a driver that sends each request of a join by stream, and judges the answer itself.
    #[must_use]
    pub fn join_by_stream(mut self) -> Self {
        self.joins_by_stream = true;
        self
    }

    /// Sets the value of the metadata key [`Member::EXTENSIONS`], by which other members know the
    /// extensions of this node. An empty list sets no key. The key does not count towards
    /// [`Options::metadata_limit`], so the limit must leave room for it in a datagram.
    #[must_use]
    pub fn extensions(mut self, list: String) -> Self {
        self.extensions = list;
        self
    }

    /// Sets the mark with which this node starts.
    #[must_use]
    pub fn standby_mark(mut self, mark: StandbyMark) -> Self {
        self.standby_mark = mark;
        self
    }

    /// Sets the nanoseconds of this node's boot time, from 0 to 999,999,999, beside the seconds
    /// of [`Options::boot_epoch`].
    #[must_use]
    pub fn boot_nanos(mut self, nanos: u32) -> Self {
        self.boot_nanos = nanos;
        self
    }
}
