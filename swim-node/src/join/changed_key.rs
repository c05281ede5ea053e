//! Keeps a node unready that has restarted with another key, until its former members accept it.
//!
//! One answer is not enough, because a rollout may have given the same wrong key to several hosts.
//! So the former members that are back, with this node, must outnumber those that
//! [reject it](super::unreadable). Silent members do not count, and a node with an unchanged key is
//! never delayed.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use swim_core::{MemberEvent, MemberState};

use super::Joiner;
use crate::api::stored::{Change, Stored};
use crate::env::Env;

/// Time for an answer or a rejection, after the last request of a round.
const ANSWER_TIME: Duration = Duration::from_secs(3);

/// The ID of the primary key in the data directory, and the check after a start with another key.
#[derive(Debug)]
pub(super) struct KeyRecord {
    stored: Option<u32>,
    at_start: u32,
    /// A key that has replaced the stored one without a rotation. The next start checks it.
    unconfirmed: Option<u32>,
    /// `None` if the key is unchanged, and once the node has been ready.
    check: Option<Box<KeyCheck>>,
}

#[derive(Debug)]
struct KeyCheck {
    /// The names of all members from before the restart.
    former: BTreeSet<String>,
    /// Those of them that are live.
    back: BTreeSet<String>,
    round: Round,
    /// Whether a rejection has begun or ended since the start of the last round. That round may
    /// then have missed members, because few streams are open at a time, and some get lost.
    has_changed: bool,
}

/// A round asks each unseen member that is not known to reject this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Round {
    /// The node has found nobody. It asks its former members like any restarted node.
    NotStarted,
    Until(Instant),
    Over,
}

impl KeyRecord {
    /// Returns `None` without a key, or without a place for its ID.
    pub(super) fn new(stored: Option<&Stored>, env: &Env) -> Option<Self> {
        let stored = stored.filter(|it| it.has_key_record)?;
        let at_start = env.encryption.key_id()?;
        let is_changed = stored.key_id.is_some_and(|id| id != at_start);
        let check = is_changed.then(|| {
            Box::new(KeyCheck {
                former: stored.members.keys().filter(|it| *it != env.own_name()).cloned().collect(),
                back: BTreeSet::new(),
                round: Round::NotStarted,
                has_changed: false,
            })
        });
        Some(Self { stored: stored.key_id, at_start, unconfirmed: None, check })
    }

    pub(super) fn is_checking(&self) -> bool {
        self.check.is_some()
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        if let Round::Until(end) = self.check.as_ref()?.round { Some(end) } else { None }
    }

    pub(super) fn handle_member_event(&mut self, event: &MemberEvent) {
        let name = event.member.as_str();
        let Some(check) = &mut self.check else { return };
        if !event.state.is_some_and(MemberState::is_live) {
            check.back.remove(name);
        } else if check.former.contains(name) {
            check.back.insert(name.to_owned());
        }
    }

    /// Notes that a former member has begun or ceased to reject this node.
    pub(super) fn handle_changed_rejections(&mut self) {
        if let Some(check) = &mut self.check {
            check.has_changed = true;
        }
    }
}

impl Joiner {
    /// Returns true from a start with another key until this node is ready.
    pub(super) fn is_checking_key(&self) -> bool {
        self.key_record.as_ref().is_some_and(KeyRecord::is_checking)
    }

    /// Returns true if too many former members reject this node's new key, or may still do so.
    pub(super) fn is_key_unconfirmed(&self, env: &Env) -> bool {
        let Some(check) = self.key_record.as_ref().and_then(|it| it.check.as_ref()) else {
            return false;
        };
        let awaits_answers = match check.round {
            Round::NotStarted => self.has_found_peer(env),
            Round::Until(_) => true,
            Round::Over => check.has_changed,
        };
        if awaits_answers {
            env.unlisted.unseen_count() > check.back.len()
        } else {
            self.is_outnumbered(env, check)
        }
    }

    fn has_found_peer(&self, env: &Env) -> bool {
        self.has_answer || !env.is_single_node()
    }

    /// Returns true if at least as many former members reject this node as have its key.
    fn is_outnumbered(&self, env: &Env, check: &KeyCheck) -> bool {
        self.unreadable_by.names(&env.unlisted).nth(check.back.len()).is_some()
    }

    /// Starts and ends the rounds of the check. Ends the check once this node is ready, or has
    /// moved to another cluster.
    #[inline]
    pub(crate) fn check_key(&mut self, env: &Env) {
        if self.is_checking_key() {
            self.continue_key_check(env);
        }
    }

    fn continue_key_check(&mut self, env: &Env) {
        let is_over = self.is_ready(env, env.now) || self.rejoin.has_moved();
        let Some(mut check) = self.key_record.as_mut().and_then(|it| it.check.take()) else {
            return;
        };
        self.rejoin.asks_missing = !is_over;
        if is_over {
            return;
        }
        if matches!(check.round, Round::Until(end) if end <= env.now) {
            check.round = Round::Over;
        }
        let needs_round = match check.round {
            Round::NotStarted => self.has_found_peer(env),
            Round::Until(_) => false,
            Round::Over => check.has_changed && !self.is_outnumbered(env, &check),
        };
        if needs_round && !env.is_leaving() {
            let rejecting = self.unreadable_by.names(&env.unlisted).map(String::as_str);
            let rejecting = BTreeSet::from_iter(rejecting);
            let is_undecided = |name: &str| {
                env.unlisted.unseen_address(name).is_some() && !rejecting.contains(name)
            };
            let time = self.rejoin.start_last_round(env.now, is_undecided);
            (check.round, check.has_changed) = (Round::Until(env.now + time + ANSWER_TIME), false);
        }
        if let Some(record) = &mut self.key_record {
            record.check = Some(check);
        }
    }

    /// Stores the ID of the primary key once this node has a member with it, and after each
    /// rotation. A key that is still being checked is not stored.
    pub(crate) fn store_key_id(&mut self, env: &mut Env) {
        let (Some(record), Some(id)) = (&mut self.key_record, env.encryption.key_id()) else {
            return;
        };
        if record.stored == Some(id) {
            // A reload may have brought the former key back.
            record.check = None;
            self.rejoin.asks_missing = false;
        } else if record.check.is_none()
            && record.unconfirmed != Some(id)
            && (id != record.at_start || !env.is_single_node())
        {
            // In a rotation, the former key stays for a while.
            let is_gone = |former| !env.encryption.has_key(former);
            if id != record.at_start && record.stored.is_some_and(is_gone) {
                record.unconfirmed = Some(id);
                return;
            }
            record.stored = Some(id);
            env.store(Change::KeyId(id));
        }
    }
}
