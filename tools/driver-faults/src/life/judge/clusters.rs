//! The agents of one cluster find each other, and two clusters stay apart.
//!
//! The other rules read from the member lists whether an agent has joined. These rules check the
//! lists against the plan, so that an agent cannot excuse its errors by not joining.

use super::agent::Agent;
use super::table::{EXCHANGE_TIME, JOIN_TIME, SEED_TIME};
use crate::life::history::Sample;
use crate::plan::{Member, Millis, SECOND};

/// Time in which a restarted agent has asked its seeds, and then its live members.
const HEAD_START: Millis = 1_500;

pub(super) fn check_join(agent: Agent<'_>, _: &Sample) -> Option<(&'static str, String)> {
    let mut unlisted = agent.others().filter(|it| !agent.list().live.contains(&it.life.member));
    unlisted.find_map(|other| {
        let (time, member) = (agent.time_in_reach(other)?, other.life.member);
        let is_seed = agent.life.seeds.contains(&other.life.address);
        let is_stored = agent.former().is_some_and(|former| {
            let mut peers = former.at(former.life.time.end).peers();
            former.list().live.contains(&member)
                && peers.any(|(it, time)| it.life.address == other.life.address && time > JOIN_TIME)
        });
        let was_there_at_start = time == agent.age() && time > EXCHANGE_TIME;
        let kind = if is_seed
            && (time > SEED_TIME || was_there_at_start && agent.first_contact().is_none())
        {
            "seed is not found"
        } else if is_stored && was_there_at_start {
            "stored member is not found"
        } else {
            return None;
        };
        Some((kind, format!("n{member} is in reach, and not listed as live")))
    })
}

/// Returns a listed member that has never been in the agent's cluster.
pub(super) fn foreign_member(agent: Agent<'_>) -> Option<Member> {
    let own =
        || agent.all().filter(|it| it.life.is_in_second_cluster == agent.life.is_in_second_cluster);
    agent.list().live.iter().copied().find(|member| own().all(|it| it.life.member != *member))
}

/// Returns true if the manual warns that the clusters can merge now.
pub(super) fn may_merge(agent: Agent<'_>) -> bool {
    let mut running = agent.all().filter(|it| it.life.time.end + SECOND >= agent.now);
    let reasons = [asks_all_stored_members, has_missed_a_move, expects_old_cluster, has_moved_seed];
    running.any(|agent| reasons.iter().any(|applies| applies(agent)))
}

/// An agent joins any agent that answers at the address of a seed.
fn has_moved_seed(agent: Agent<'_>) -> bool {
    agent.others().any(|it| {
        it.life.is_in_second_cluster != agent.life.is_in_second_cluster
            && agent.life.seeds.contains(&it.life.address)
    })
}

/// A restarted agent does so unless it finds an older process of its cluster at once.
fn asks_all_stored_members(agent: Agent<'_>) -> bool {
    let start = agent.life.time.start;
    let mut peers = agent.at(start + HEAD_START).peers();
    agent.has_restarted() && !peers.any(|(it, _)| it.life.time.start + SECOND <= start)
}

/// An agent that has not seen a leave takes the host for failed, and reconnects to it.
fn has_missed_a_move(agent: Agent<'_>) -> bool {
    let mut moved = agent.others().filter(|it| it.life.is_in_second_cluster);
    !agent.life.is_in_second_cluster
        && moved.any(|moved| {
            let member = &moved.life.member;
            let lists = agent.lineage().flat_map(|it| it.at(moved.life.time.start - 1).lists());
            let mut states = lists.filter_map(|(_, list)| {
                let is_expected = list.live.contains(member) || list.dead.contains(member);
                (is_expected || list.left.contains(member)).then_some(is_expected)
            });
            states.next() == Some(true)
        })
}

/// A host that moves with its directory notices that only at its first start, and after a second.
/// If a former member has gone, it may also take its new seed for the replacement.
fn expects_old_cluster(agent: Agent<'_>) -> bool {
    let moved = agent.lineage().take_while(|it| it.life.is_in_second_cluster);
    let Some(first) = moved.last().filter(|it| it.has_restarted()) else { return false };
    let (time, live) = (&first.life.time, first.live_at_stop());
    let mut old_lists = first.lineage().skip(1).flat_map(Agent::lists);
    time.end - time.start < HEAD_START || old_lists.any(|(_, list)| !list.live.is_subset(&live))
}
