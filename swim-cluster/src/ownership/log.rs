//! Logs once what a group lacks, and each change of its lead.

use std::fmt;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{Level, Span, span};

use crate::context::NodeContext;

/// Time after which a lack is logged, unless it has ended work. A normal start is shorter.
const START_TIME: Duration = Duration::from_secs(15);
/// Time after which the lack of a spare member is logged. The restart of a host is shorter.
const SPARE_TIME: Duration = Duration::from_secs(180);

/// The worst thing that a group lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lack {
    Room,
    Join,
    Quorum { live: usize, size: usize, outsiders: Outsiders },
    ServingMajority { serving: usize, size: usize },
    ServingMember,
    EqualCount { own: u32, other: u32 },
    LargerSize { live: usize, size: usize },
    SpareMember { live: usize, size: usize },
}

/// The live members that do not count for a quorum.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Outsiders {
    /// The two reasons for this node.
    pub(super) is_observer: bool,
    pub(super) is_rejected: bool,
    /// The numbers of other members.
    pub(super) rejected: usize,
    pub(super) without_call: usize,
}

/// Writes each reason after a semicolon.
impl fmt::Display for Outsiders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_observer {
            f.write_str("; this node is an observer, and does not count")?;
        } else if self.is_rejected {
            f.write_str("; `among` rejects this node")?;
        }
        if self.rejected > 0 {
            write!(f, "; other live members that `among` rejects: {}", self.rejected)?;
        }
        if self.without_call > 0 {
            write!(
                f,
                "; other live members that make no call for this group: {}",
                self.without_call
            )?;
            f.write_str(" (check that its name is the same on each)")?;
        }
        Ok(())
    }
}

impl Lack {
    fn delay(self, has_ended_work: bool) -> Duration {
        match self {
            Self::Room => Duration::ZERO,
            Self::Quorum { .. } | Self::EqualCount { .. } if has_ended_work => Duration::ZERO,
            Self::SpareMember { .. } => SPARE_TIME,
            _ => START_TIME,
        }
    }

    fn stops_work(self) -> bool {
        !matches!(self, Self::LargerSize { .. } | Self::SpareMember { .. })
    }

    fn message(self) -> String {
        let needed = |size: usize| size / 2 + 1;
        match self {
            Self::Room => "this node gets no work, because its record has no room for the call: \
                make fewer calls, or lower `metadata_limit`"
                .to_owned(),
            Self::Join => "the group has no quorum, because this node has not joined".to_owned(),
            Self::Quorum { live, size, outsiders } => format!(
                "the group has no quorum: {live} of {size} live, {} needed{outsiders}",
                needed(size)
            ),
            Self::ServingMajority { serving, size } => format!(
                "the shards wait for a majority: {serving} of {size} out of standby, {} needed",
                needed(size)
            ),
            Self::ServingMember => "no member of the group is out of standby".to_owned(),
            Self::EqualCount { own, other } => format!(
                "this node gets no work: it has {own} shards and the group works with {other}"
            ),
            Self::LargerSize { live, size } => format!(
                "the group has {live} live members, but its size on this node is {size}, so both \
                 sides of a partition could work: raise the size on each member"
            ),
            Self::SpareMember { live, size } => format!(
                "the group has no member to spare: {live} of {size} live, {} needed",
                needed(size)
            ),
        }
    }
}

/// An unbroken time with the same kind of lack.
struct Episode {
    kind: Discriminant<Lack>,
    /// `None` once it is logged.
    due: Option<Instant>,
}

pub(super) struct GroupLog {
    node: Arc<NodeContext>,
    call: &'static str,
    name: Option<Arc<str>>,
    episode: Option<Episode>,
    is_working: bool,
    /// Whether the log says that the group does not work.
    has_warned: bool,
    leader: Option<String>,
}

impl GroupLog {
    pub(super) fn new(node: Arc<NodeContext>, call: &'static str, name: Option<Arc<str>>) -> Self {
        Self { node, call, name, episode: None, is_working: false, has_warned: false, leader: None }
    }

    /// Returns true if a lack waits for its time in the log.
    pub(super) fn is_pending(&self) -> bool {
        self.episode.as_ref().is_some_and(|it| it.due.is_some())
    }

    /// Takes the result of a check.
    pub(super) fn note_lack(&mut self, lack: Option<Lack>) {
        let is_working = !lack.is_some_and(Lack::stops_work);
        let was_working = std::mem::replace(&mut self.is_working, is_working);
        if is_working && std::mem::take(&mut self.has_warned) {
            self.span().in_scope(|| tracing::info!("the group can work now"));
        }
        self.episode.take_if(|it| lack.as_ref().map(discriminant) != Some(it.kind));
        let Some(lack) = lack else { return };
        let episode = self.episode.get_or_insert_with(|| Episode {
            kind: discriminant(&lack),
            due: Some(Instant::now() + lack.delay(was_working)),
        });
        if episode.due.take_if(|due| *due <= Instant::now()).is_some() {
            self.has_warned |= !is_working;
            self.span().in_scope(|| tracing::warn!("{}", lack.message()));
        }
    }

    pub(super) fn warn_of_unannounced_calls(&self) {
        let _entered = self.span().entered();
        tracing::warn!(
            "this node cannot announce its calls, and a member with the same settings gets work \
             without a call: lower `metadata_limit`"
        );
    }

    pub(super) fn warn_of_equal_call(&self) {
        let _entered = self.span().entered();
        tracing::warn!(
            "this node already makes this call, so both get the same work, and it passes on only \
             when both have ended: give each call its own name"
        );
    }

    pub(super) fn note_leader(&mut self, leader: Option<&str>) {
        if self.leader.as_deref() == leader {
            return;
        }
        self.leader = leader.map(str::to_owned);
        let _entered = self.span().entered();
        match leader {
            Some(name) if name == self.node.name => tracing::info!("this node leads the group"),
            Some(name) => tracing::info!(leader = name, "another member leads the group"),
            None => tracing::info!("the group has no leader"),
        }
    }

    /// The span has the level of the warnings, so that they name their group at that level too.
    fn span(&self) -> Span {
        let (call, name) = (self.call, self.name.as_deref());
        self.node.span().in_scope(|| span!(Level::WARN, "group", call, name))
    }
}
