//! An answer that may lack members is marked as stale.

use super::agent::Agent;
use super::table::Situation;
use crate::life::history::Sample;

pub(super) fn check(agent: Agent<'_>, sample: &Sample) -> Option<(&'static str, String)> {
    let is_lone = agent.situation() == Situation::LoneSeed && agent.has_absent_members(sample);
    if sample.services().is_some() && !is_lone {
        return None;
    }
    let (question, _) = sample.answered().find(|(_, answer)| !answer.is_stale)?;
    Some(("doubt without a mark", format!("{question:?} is not stale")))
}
