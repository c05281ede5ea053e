//! An answer that may lack members is marked as stale.

use super::agent::Agent;
use super::table::{EXCHANGE_TIME, JOIN_TIME, SLACK, Situation};
use crate::life::history::{Question, Sample};
use crate::plan::Member;

pub(super) fn check(agent: Agent<'_>, sample: &Sample) -> Option<(&'static str, String)> {
    let is_lone = agent.situation() == Situation::LoneSeed && agent.has_absent_members(sample);
    if sample.services().is_some() && !is_lone {
        return None;
    }
    let (question, _) = sample.answered().find(|(_, answer)| !answer.is_stale)?;
    Some(("doubt without a mark", format!("{question:?} is not stale")))
}

pub(super) fn check_isolated(agent: Agent<'_>, sample: &Sample) -> Option<(&'static str, String)> {
    let (question, _) = sample.answered().find(|(_, answer)| !answer.is_stale)?;
    let (list, last) = (agent.list(), agent.lists().find(|(_, it)| !it.live.is_empty())?);
    // An agent whose last live member has left is a cluster of its own.
    let has_failed = |member: &Member| list.dead.contains(member) || list.live.contains(member);
    (last.1.live.iter().all(has_failed) && agent.time_isolated() > EXCHANGE_TIME)
        .then(|| ("isolation without a mark", format!("{question:?} is not stale")))
}

/// A new seed that finds only silence marks its answers. It stays ready, and only DNS gives errors:
/// for each service that the seed does not have.
pub(super) fn check_new_seed(agent: Agent<'_>, sample: &Sample) -> Option<(&'static str, String)> {
    if agent.situation() != Situation::LoneSeed || agent.has_restarted() || !has_silent_seed(agent)
    {
        return None;
    }
    if let Some((question, _)) = sample.answered().find(|(_, answer)| !answer.is_stale) {
        return Some(("silent seed without a mark", format!("{question:?} is not stale")));
    }
    let needs_error = |question: Question| {
        matches!(question, Question::Dns(_)) && !question.is_about(agent.life.member)
    };
    if let Some((question, _)) = sample.answered().find(|(question, _)| needs_error(*question)) {
        return Some(("denial by DNS of a new seed", format!("{question:?} is no error")));
    }
    let is_serving = sample.is_ready
        && sample.answers.iter().all(|(it, answer)| answer.is_some() || needs_error(*it));
    (!is_serving && agent.time_awake() > JOIN_TIME + SLACK)
        .then(|| ("new seed does not serve", "it is not ready, or gives an error".to_owned()))
}

/// Returns true if the host of another seed has been silent since the start of the agent.
fn has_silent_seed(agent: Agent<'_>) -> bool {
    let (plan, own, changes) = (agent.plan, agent.life, agent.plan.changes());
    let mut seeds = plan.lives.iter().filter(|it| own.seeds.contains(&it.address));
    seeds.any(|seed| {
        let mut times = changes.range(own.time.start..=agent.now);
        times.all(|&at| plan.is_silent(seed.address, at) || plan.is_cut(own, seed, at))
    })
}
