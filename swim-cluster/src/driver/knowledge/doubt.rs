//! Decides whether a node's view may be partial, why, and since when.
//!
//! [`assess`] is the only place for that. Answers, metrics, `swim info` and the node's claim to its
//! peers translate its result.

use std::sync::Arc;
use std::time::Instant;

use swim_kv::internal::{Doubt as PeerDoubt, Standing};

use super::Knowledge;
use super::losses::NameSet;

/// The gravest reason why a node's view may be partial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The node joins, or fetches the keys of the others.
    Fetching,
    /// It has restarted, and cannot join, or awaits former members or their keys.
    Awaiting,
    /// It has restarted, and has given up on members that were live at its stop.
    Alone,
    /// It has restarted, and has found nobody. All other members were dead before.
    LastSurvivor,
    /// It has known its cluster, and now receives nothing.
    Isolated,
    /// It has started a cluster, while another seed may be running one.
    SilentSeeds,
    /// It has lost half of its members at once.
    Loss,
    /// Several members reject it, although more of them accept it.
    Disputed,
    /// It has started beside a peer whose view may be partial.
    Peer,
}

/// The state of a node whose view may be partial.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Doubt {
    /// Decides the answers for clients.
    pub cause: Cause,
    /// When the view was last complete, or the start of the node. A new cause keeps this time.
    pub since: Instant,
    /// The members that a loss has taken, whatever the cause is.
    pub lost: Arc<NameSet>,
    /// Whether some of them are back, and their keys may still be on the way.
    pub is_returning: bool,
    /// The doubt that the node has taken over from a peer, whatever the cause is.
    pub peer: Option<PeerDoubt>,
}

impl Doubt {
    /// Returns a doubt without lost members.
    pub fn new(cause: Cause, since: Instant) -> Self {
        Self { cause, since, lost: Arc::default(), is_returning: false, peer: None }
    }
}

/// All that the doubt depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct DoubtFacts<'a> {
    pub(super) knowledge: Knowledge,
    pub(super) has_peers: bool,
    /// Whether members that were live before the restart have not been seen since.
    pub(super) has_unseen: bool,
    pub(super) has_silent_seeds: bool,
    pub(super) is_disputed: bool,
    pub(super) lost: &'a Arc<NameSet>,
    pub(super) is_returning: bool,
    pub(super) peer: Option<&'a PeerDoubt>,
}

/// Returns the doubt that follows on `before`, or `None` if anything that the node lacks is gone.
#[inline]
pub(super) fn assess(
    facts: &DoubtFacts<'_>,
    before: Option<&Doubt>,
    now: impl FnOnce() -> Instant,
) -> Option<Doubt> {
    // The unseen members return before their keys do.
    let is_catching_up = facts.has_peers && before.is_some_and(|it| it.cause == Cause::Alone);
    let cause = match facts.knowledge {
        Knowledge::Fetching => Cause::Fetching,
        Knowledge::Unjoined | Knowledge::Awaiting => Cause::Awaiting,
        Knowledge::Alone if facts.has_unseen || is_catching_up => Cause::Alone,
        Knowledge::Alone => Cause::LastSurvivor,
        Knowledge::Isolated => Cause::Isolated,
        Knowledge::Complete if facts.has_silent_seeds => Cause::SilentSeeds,
        Knowledge::Complete if !facts.lost.is_empty() => Cause::Loss,
        Knowledge::Complete if facts.is_disputed => Cause::Disputed,
        Knowledge::Complete if facts.peer.is_some() => Cause::Peer,
        Knowledge::Complete => return None,
    };
    Some(Doubt {
        cause,
        since: before.map_or_else(now, |it| it.since),
        lost: Arc::clone(facts.lost),
        is_returning: facts.is_returning,
        peer: facts.peer.cloned(),
    })
}

/// Returns the standing that peers get. It has only what the node knows at first hand, so that
/// nodes cannot keep each other in doubt.
pub(super) fn standing(doubt: Option<&Doubt>, has_late_members: impl Fn() -> bool) -> Standing {
    let Some(doubt) = doubt else { return Standing::Complete };
    match doubt.cause {
        Cause::Peer => Standing::Complete,
        Cause::Fetching | Cause::Awaiting if has_late_members() => Standing::Waiting,
        Cause::Fetching | Cause::Awaiting if doubt.lost.is_empty() => Standing::New,
        _ => Standing::Stale,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn complete(lost: &Arc<NameSet>) -> DoubtFacts<'_> {
        DoubtFacts {
            knowledge: Knowledge::Complete,
            has_peers: true,
            has_unseen: false,
            has_silent_seeds: false,
            is_disputed: false,
            lost,
            is_returning: false,
            peer: None,
        }
    }

    fn two_members() -> Arc<NameSet> {
        Arc::new(["b", "c"].map(Arc::from).into())
    }

    #[test]
    fn gravest_fact_decides_cause_and_standing() {
        use {Cause::*, Standing::*};
        let (nobody, lost) = (Arc::default(), two_members());
        let peer = PeerDoubt { origin: "p".into(), standing: Stale };
        let sure = complete(&nobody);
        let shared = DoubtFacts { peer: Some(&peer), ..sure };
        let minority = DoubtFacts { lost: &lost, is_disputed: true, ..shared };
        let row = |knowledge, facts| DoubtFacts { knowledge, ..facts };
        for (facts, cause, claimed) in [
            (sure, None, Complete),
            (DoubtFacts { has_unseen: true, ..sure }, None, Complete),
            (shared, Some(Peer), Complete),
            (DoubtFacts { is_disputed: true, ..shared }, Some(Disputed), Stale),
            (minority, Some(Loss), Stale),
            (DoubtFacts { has_silent_seeds: true, ..sure }, Some(SilentSeeds), Stale),
            (row(Knowledge::Isolated, minority), Some(Isolated), Stale),
            (row(Knowledge::Alone, minority), Some(LastSurvivor), Stale),
            (row(Knowledge::Alone, DoubtFacts { has_unseen: true, ..sure }), Some(Alone), Stale),
            (row(Knowledge::Awaiting, minority), Some(Awaiting), Stale),
            (row(Knowledge::Unjoined, shared), Some(Awaiting), New),
            (row(Knowledge::Fetching, sure), Some(Fetching), New),
        ] {
            let doubt = assess(&facts, None, Instant::now);
            assert_eq!(doubt.as_ref().map(|it| it.cause), cause, "{facts:?}");
            assert_eq!(standing(doubt.as_ref(), || false), claimed, "{facts:?}");
        }
        assert_eq!(standing(Some(&Doubt::new(Awaiting, Instant::now())), || true), Waiting);
    }

    #[test]
    fn new_cause_keeps_the_age() {
        let (start, lost) = (Instant::now(), two_members());
        let later = || start + Duration::from_secs(9);
        let isolated = Doubt::new(Cause::Isolated, start);
        let doubt = assess(&complete(&lost), Some(&isolated), later).unwrap();
        assert_eq!((doubt.cause, doubt.since, &doubt.lost), (Cause::Loss, start, &lost));
        assert_eq!(assess(&complete(&lost), None, later).unwrap().since, later());
    }

    #[test]
    fn lone_node_stays_alone_until_the_keys_arrive() {
        let (nobody, before) = (Arc::default(), Doubt::new(Cause::Alone, Instant::now()));
        for (has_peers, expected) in [(true, Cause::Alone), (false, Cause::LastSurvivor)] {
            let facts = DoubtFacts { knowledge: Knowledge::Alone, has_peers, ..complete(&nobody) };
            assert_eq!(assess(&facts, Some(&before), Instant::now).unwrap().cause, expected);
        }
    }
}
