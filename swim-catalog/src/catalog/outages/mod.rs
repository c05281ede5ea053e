//! Logs when a service loses its last healthy instance, why, and when it is back.
//!
//! A task compares versions of the index, so it does nothing for a packet, and reads only the
//! services that have changed. Each service also gets a line when this member first sees it.
//! Otherwise the last line of a former run could report an outage that has ended since.

mod condition;
mod ledger;
mod lines;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use swim_cluster::Node;
use swim_cluster::internal::Cause as DoubtCause;
use swim_kv::internal::{Comparison, SharedList};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use self::condition::{Cause, Condition, State};
use self::ledger::{Ledger, Moment};
use crate::view::index::Index;
use crate::view::listing::{Listing, Listings};

/// The pause after each line, for up to [`lines::MAX_SINGLE_LINES`] at once. Changes collect
/// meanwhile, so that many of them become a summary.
const PAUSE: Duration = Duration::from_secs(1);
/// A shorter pause of this member hardly changes a duration.
const NOTABLE_PAUSE: Duration = Duration::from_secs(2);
/// Interval of the looks at changes that the index does not announce.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which a dead member that returns may lack its instances, before they count as removed.
/// An idle node compares its keys every 12 s.
const KEYS_TIME: Duration = Duration::from_secs(15);

#[derive(Default)]
struct OutageLog {
    ledger: Ledger,
    /// The instances on live and on dead members at the last look.
    lists: [SharedList<Listing>; 2],
    /// The member's doubt at that time, and whether the keys of some members were stale.
    doubt: (Option<DoubtCause>, bool),
    was_isolated: bool,
    /// The services whose dead member has returned without them, each with the end of that wait.
    awaited: BTreeMap<Arc<str>, Instant>,
}

fn now() -> Moment {
    Moment { instant: Instant::now(), system: SystemTime::now() }
}

/// Logs until the catalog ends, or the future is dropped.
pub(super) async fn run(node: Node, mut index: watch::Receiver<Index>) {
    // A service may lack its healthy instances until the first fetch is over.
    if index.wait_for(Index::has_copy).await.is_err() {
        return;
    }
    let (mut log, mut quiet_until) = (OutageLog::default(), Instant::now());
    loop {
        let (now, is_isolated) = (now(), index.borrow().is_isolated);
        log.follow(&index.borrow_and_update(), now);
        if log.ledger.next_due().is_some_and(|due| due.max(quiet_until) <= now.instant) {
            let pause = node.info().await.ok().and_then(|info| info.standstill);
            let since_pause = pause.filter(|it| it.lasted >= NOTABLE_PAUSE).map(|it| it.ago);
            let mut reports = log.ledger.take_due(now);
            reports.iter_mut().for_each(|report| report.qualify(since_pause));
            let written = lines::log(&reports);
            quiet_until = now.instant + PAUSE * written.min(lines::MAX_SINGLE_LINES) as u32;
        }
        // A death changes no answer of an isolated member, and so wakes no reader of the index.
        let poll = (is_isolated || !log.awaited.is_empty()).then(|| now.instant + POLL_INTERVAL);
        let due = log.ledger.next_due().map(|due| due.max(quiet_until));
        let wake = due.into_iter().chain(poll).min();
        tokio::select! {
            biased;
            changed = index.changed() => if changed.is_err() { return },
            () = sleep_until(wake.unwrap_or(now.instant)), if wake.is_some() => {}
        }
    }
}

/// Returns the services with a changed instance. Each has the instance that explains an outage
/// best: one that was healthy.
fn changed_services<'a>(
    old: &'a [SharedList<Listing>; 2],
    new: &'a [SharedList<Listing>; 2],
) -> BTreeMap<&'a str, &'a Listing> {
    let mut services = BTreeMap::new();
    for (old, new) in old.iter().zip(new) {
        let mut comparison = Comparison::default();
        while let Some((old, new)) = comparison.next(old, new, Listing::compare) {
            match (old, new) {
                (Some(old), Some(new)) if old.is_clone_of(new) => {}
                (Some(old), _) if old.published_status().is_healthy() => {
                    services.insert(old.service(), old);
                }
                (Some(any), _) | (_, Some(any)) => {
                    services.entry(any.service()).or_insert(any);
                }
                (None, None) => {}
            }
        }
    }
    services
}

impl OutageLog {
    fn follow(&mut self, index: &Index, now: Moment) {
        let new = [index.list.clone(), index.dead.list().clone()];
        let old = std::mem::replace(&mut self.lists, new.clone());
        for (service, changed) in changed_services(&old, &new) {
            let is_new = old.iter().all(|list| Listings::of(list, service).iter().next().is_none());
            self.follow_service(index, service, Some(changed), is_new, now);
        }
        if std::mem::replace(&mut self.was_isolated, index.is_isolated) != index.is_isolated {
            for (service, listings) in index.all().by_service() {
                self.follow_service(index, &service, listings.iter().next(), false, now);
            }
        }
        let doubt = (index.cause(), !index.stale_members.is_empty());
        let has_new_doubt = std::mem::replace(&mut self.doubt, doubt) != doubt;
        let mut services = if has_new_doubt { self.ledger.failing() } else { Vec::new() };
        let is_over =
            |(service, end): (&Arc<str>, &Instant)| (*end <= now.instant).then(|| service.clone());
        services.extend(self.awaited.iter().filter_map(is_over));
        for service in services {
            self.follow_service(index, &service, None, false, now);
        }
    }

    fn follow_service(
        &mut self,
        index: &Index,
        service: &str,
        changed: Option<&Listing>,
        is_new: bool,
        now: Moment,
    ) {
        let before = self.ledger.condition(service);
        let condition = Condition::read(index, service, before, changed);
        let was_dead = before.and_then(Condition::cause) == Some(Cause::Dead);
        let member_of = |it: &Condition| it.fault.as_ref().map(|fault| fault.member.clone());
        let blames_other =
            condition.state == State::Down && member_of(&condition) != before.and_then(member_of);
        if was_dead && (blames_other || condition.cause() == Some(Cause::Removed)) {
            let end = self.awaited.entry(service.into()).or_insert(now.instant + KEYS_TIME);
            if now.instant < *end {
                return;
            }
        }
        self.awaited.remove(service);
        self.ledger.update(service, condition, is_new, now);
    }
}

impl Drop for OutageLog {
    /// The agent stops, and its next run will not know when an outage has begun.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            lines::log(&self.ledger.finish(now()));
        }
    }
}
