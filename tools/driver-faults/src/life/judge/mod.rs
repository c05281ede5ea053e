//! Judges each sample and each member list of a history. The rules read only what users can see.

mod agent;
mod clusters;
mod denials;
mod departures;
mod errors;
mod leftovers;
mod rejection;
mod staleness;
mod table;

use super::history::{History, List, Sample};
use crate::plan::Millis;
use agent::Agent;

/// Returns the kind of a violation, and what was seen.
type Rule = fn(Agent<'_>, &Sample) -> Option<(&'static str, String)>;
/// The same for a change of the agent's member list, from the first list to the second.
type ListRule = fn(Agent<'_>, &List, &List) -> Option<(&'static str, String)>;

const RULES: [Rule; 12] = [
    staleness::check,
    staleness::check_isolated,
    staleness::check_new_seed,
    errors::check,
    denials::check,
    leftovers::check_answers,
    leftovers::check_members,
    clusters::check_join,
    departures::check_answers,
    rejection::check_standing,
    rejection::check_return,
    rejection::check_accepted,
];
const LIST_RULES: [ListRule; 5] = [
    departures::check_live,
    departures::check_dead,
    departures::check_left,
    rejection::check_list,
    rejection::check_replacement,
];

pub(super) struct Violation {
    pub(super) kind: &'static str,
    pub(super) text: String,
    /// The index of the process in the plan.
    pub(super) life: usize,
    pub(super) at: Millis,
}

/// Returns the first violation of each kind. Later ones mostly have the same cause.
pub(super) fn judge(history: &History) -> Vec<Violation> {
    let (mut violations, mut end) = (Vec::new(), Millis::MAX);
    let logs = || history.logs.iter().enumerate();
    let changes = logs().flat_map(|(life, log)| log.lists.iter().map(move |(at, _)| (*at, life)));
    let merges = changes.filter_map(|(at, life)| {
        Some((at, life, clusters::foreign_member(Agent::new(history, life, at))?))
    });
    if let Some((at, life, member)) = merges.min() {
        // From here on, the plan does not say who belongs together.
        end = at;
        if !clusters::may_merge(Agent::new(history, life, at)) {
            let text = format!("it lists n{member}");
            violations.push(Violation { kind: "two clusters merge", text, life, at });
        }
    }
    for (life, log) in logs() {
        for sample in log.samples.iter().take_while(|it| it.at < end) {
            let (agent, at) = (Agent::new(history, life, sample.at), sample.at);
            let found = RULES.iter().filter_map(|rule| rule(agent, sample));
            violations.extend(found.map(|(kind, text)| Violation { kind, text, life, at }));
        }
        let empty = List::default();
        let former = std::iter::once(&empty).chain(log.lists.iter().map(|(_, list)| list));
        for (before, &(at, ref list)) in former.zip(&log.lists).filter(|(_, (at, _))| *at < end) {
            let agent = Agent::new(history, life, at);
            let found = LIST_RULES.iter().filter_map(|rule| rule(agent, before, list));
            violations.extend(found.map(|(kind, text)| Violation { kind, text, life, at }));
        }
    }
    violations.sort_by_key(|it| (it.kind, it.at));
    violations.dedup_by_key(|it| it.kind);
    violations
}
