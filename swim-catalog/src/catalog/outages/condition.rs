//! Reads from the index whether clients get a service, and why not.

use swim_cluster::internal::Doubt;

use crate::status::Status;
use crate::view::certainty::{Certainty, Scope, certainty};
use crate::view::index::Index;
use crate::view::listing::Listing;
use crate::view::selection::Selection;

/// What clients of DNS get of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum State {
    /// A healthy instance on a live member.
    Up,
    /// Only instances on other hosts, which an isolated member keeps.
    Unreachable,
    /// Nothing, because no instance is healthy.
    Down,
    /// Nothing, because no member has an instance.
    Gone,
}

/// Why an instance does not serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    Check,
    Starting,
    /// Also the drain of a deploy, which the reason names.
    Maintenance,
    HostMaintenance,
    Dead,
    /// This member receives nothing, and so may never learn of a death.
    Isolated,
    Left,
    Removed,
}

/// The instance that explains a state. At the start of an outage, it is the last healthy one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) cause: Cause,
    pub(super) member: String,
    pub(super) id: String,
    /// As its member publishes it. The output of a check is not in the index otherwise.
    pub(super) reason: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Condition {
    pub(super) state: State,
    /// `None` while the service is up.
    pub(super) fault: Option<Fault>,
    /// Why this member's view may be wrong.
    pub(super) doubt: Option<String>,
}

impl Fault {
    fn new(cause: Cause, listing: &Listing) -> Self {
        Self {
            cause,
            member: listing.member().to_owned(),
            id: listing.id().to_owned(),
            reason: None,
        }
    }

    /// Describes an instance that is not healthy, or is on a dead member.
    fn of_listed(index: &Index, listing: &Listing) -> Self {
        if index.dead.has_member(listing.member()) {
            return Self::new(Cause::Dead, listing);
        }
        let info = listing.info();
        let cause = match info.status {
            Status::Starting => Cause::Starting,
            Status::Maintenance if info.is_host_in_maintenance => Cause::HostMaintenance,
            Status::Maintenance => Cause::Maintenance,
            _ => Cause::Check,
        };
        Self { reason: info.reason, ..Self::new(cause, listing) }
    }

    /// Describes the same instance after it has disappeared.
    fn without_instance(self, index: &Index) -> Self {
        let member = index.members.views().get_any(&self.member);
        let cause = match member {
            _ if self.is_of_absence() => self.cause,
            _ if index.dead.has_member(&self.member) => Cause::Dead,
            Some(member) if member.state().is_live() => Cause::Removed,
            _ => Cause::Left,
        };
        Self { cause, reason: None, ..self }
    }

    fn is_of_absence(&self) -> bool {
        matches!(self.cause, Cause::Left | Cause::Removed)
    }
}

impl Condition {
    /// Reads a service. `changed` is one of its instances that has changed since `before`.
    ///
    /// It takes O(log n), and a step for each instance before the first healthy one.
    pub(super) fn read(
        index: &Index,
        service: &str,
        before: Option<&Self>,
        changed: Option<&Listing>,
    ) -> Self {
        let doubt = doubt(index, service);
        // The later steps of the choice leave no client without an instance.
        let candidates = index.candidates(service);
        let healthy = || candidates.iter().filter(|it| Selection::HEALTHY.selects(it));
        let is_reachable = |it: &Listing| {
            let is_own = it.member() == index.members.local().name;
            is_own || !index.is_isolated && !index.dead.has_member(it.member())
        };
        if healthy().any(is_reachable) {
            return Self { state: State::Up, fault: None, doubt };
        }
        if let Some(kept) = healthy().next() {
            let is_dead = index.dead.has_member(kept.member());
            let fault = Some(Fault::new(if is_dead { Cause::Dead } else { Cause::Isolated }, kept));
            return Self { state: State::Unreachable, fault, doubt };
        }

        let dead = index.dead.listings(Some(service));
        let all = || candidates.iter().chain(dead.iter());
        let former = before.and_then(|it| it.fault.clone());
        // A removal explains the outage that it has begun, although other instances are listed.
        let keeps_absent = former.as_ref().is_none_or(Fault::is_of_absence)
            && before.is_none_or(|it| it.state != State::Gone);
        let blamed = former.or_else(|| changed.map(|it| Fault::new(Cause::Check, it)));
        let is_blamed = |it: &&Listing| {
            blamed.as_ref().is_some_and(|fault| fault.member == it.member() && fault.id == it.id())
        };
        let other = all().next().filter(|_| !keeps_absent || blamed.is_none());
        let fault = match all().find(is_blamed).or(other) {
            Some(listing) => Some(Fault::of_listed(index, listing)),
            None => blamed.map(|it| it.without_instance(index)),
        };
        let is_dead = fault.as_ref().is_some_and(|it| it.cause == Cause::Dead);
        let state = if all().next().is_some() || is_dead { State::Down } else { State::Gone };
        Self { state, fault, doubt }
    }

    pub(super) fn cause(&self) -> Option<Cause> {
        self.fault.as_ref().map(|it| it.cause)
    }

    /// Returns true if the change from `before` deserves a line. The reason of a check may change
    /// with each run, whereas that of a maintenance says that a deploy has failed.
    pub(super) fn is_new_since(&self, before: &Self) -> bool {
        let [old, new] = [before, self].map(|it| it.fault.as_ref()?.reason.as_deref());
        let is_maintenance =
            matches!(self.cause(), Some(Cause::Maintenance | Cause::HostMaintenance));
        let has_new_reason = new.is_some() && new != old && (old.is_none() || is_maintenance);
        let has_new_doubt =
            self.state != State::Up && self.doubt.is_some() != before.doubt.is_some();
        self.state != before.state
            || self.cause() != before.cause()
            || has_new_reason
            || has_new_doubt
    }
}

/// Returns why the answer for a service is marked as stale, if it is.
fn doubt(index: &Index, service: &str) -> Option<String> {
    if certainty(index, Scope::Service(service)) == Certainty::Known {
        return None;
    }
    let reason = index.doubt.as_ref().and_then(Doubt::reason);
    // The remedies follow the semicolon, and `swim info` has them.
    let why = reason.as_deref().and_then(|it| it.split("; ").next());
    let why = why.unwrap_or("it lacks the latest services of some members");
    Some(format!("this agent may be wrong, because {why}"))
}
