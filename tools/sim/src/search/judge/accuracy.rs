//! A member reports a running one dead only if the two were apart for the tolerated pause.

use std::time::Duration;

use swim_core::{MemberIdx, MemberState, Reason, Time};

use super::paths::{GAP, Paths};
use super::violation::{Kind, Violation};
use crate::network::Effect;
use crate::node::Via;
use crate::search::history::History;
use crate::search::schedule::{Action, Ending, Schedule, Step};

/// Time by which an outage may fall short. A ping can be on its way at the start, and clocks drift.
const PRECISION: Duration = Duration::from_millis(250);
/// Longest time between a crash and the start of a firewall that coincide.
const COINCIDENCE: Duration = Duration::from_secs(3);
/// Number of members with adjacent names whose common crash the manual promises to report.
const ADJACENT: u32 = 16;

pub(in crate::search) fn judge(paths: &Paths<'_>, history: &History) -> Vec<Violation> {
    let pause = paths.schedule.cluster.tolerate_pause;
    let mut violations = Vec::new();
    for process in history.processes() {
        for (death, subject) in history.entries(process) {
            let at = death.at;
            // An entry from the data directory is no report.
            let is_report = death.state == Some(MemberState::Dead) && death.reason.is_some();
            if !is_report || !subject.is_running(at) {
                continue;
            }
            let (observer, subject) = (process.host, subject.host);
            let outage =
                paths.last_outage(observer, subject, at).filter(|it| at.since(it.end) < GAP);
            let apart = outage.map_or(Duration::ZERO, |it| it.end - it.start);
            if apart + PRECISION >= pause {
                continue;
            }
            let kind = match death.reason {
                Some(Reason::Crashed) => coincidence(paths, history, subject, at),
                _ => None,
            };
            let text = format!(
                "{} reports {} dead after {:.1} s apart",
                observer.0,
                subject.0,
                apart.as_secs_f64()
            );
            let kind = kind.unwrap_or(Kind::FalseDeath);
            violations.push(Violation { kind, at, observer, subject, text });
        }
    }
    violations
}

/// Returns true if a running member went silent in some view, although no single fault was as long
/// as the tolerated pause. That breaks no promise, because faults can add up.
pub(in crate::search) fn have_short_faults_killed(schedule: &Schedule, history: &History) -> bool {
    let is_short = |it: &Step| it.lasts.is_some_and(|it| it < schedule.cluster.tolerate_pause);
    let mut entries = history.processes().flat_map(|process| history.entries(process));
    schedule.steps.iter().all(|step| step.is_work() || is_short(step))
        && entries.any(|(entry, subject)| {
            let is_silence = entry.reason.is_some_and(|it| it != Reason::Crashed);
            entry.state == Some(MemberState::Dead) && is_silence && subject.is_running(entry.at)
        })
}

/// Returns the times at which the members just before `subject` by name have closed their watches.
fn closes_before(
    paths: &Paths<'_>,
    history: &History,
    subject: MemberIdx,
) -> impl Iterator<Item = Time> {
    let members = paths.schedule.members();
    let is_before = move |host: &MemberIdx| {
        (1..=ADJACENT).contains(&((members + subject.0 - host.0) % members))
    };
    let ends = history.processes().filter(move |it| is_before(&it.host)).filter_map(|it| it.ended);
    let crashes = ends.filter(|(_, ending)| *ending != Ending::PowerOff).map(|(end, _)| end);
    let proxies = paths.schedule.steps.iter().filter(|it| it.action == Action::ProxyRestart);
    crashes.chain(proxies.filter(move |it| it.hosts.iter().any(is_before)).map(|it| it.at))
}

/// Returns the coincidence by which a running member has looked crashed, if there was one.
fn coincidence(paths: &Paths<'_>, history: &History, subject: MemberIdx, at: Time) -> Option<Kind> {
    let is_near_crash = |start: Time| {
        let is_near = |close: Time| close.since(start).max(start.since(close)) < COINCIDENCE;
        closes_before(paths, history, subject).any(is_near)
    };
    let effects = paths.schedule.cluster.hosts().flat_map(|from| paths.effects(from, subject));
    let coincidences = effects.filter_map(|(step, effect)| {
        let is_refusal = matches!(effect, Effect::Reject(protocols) if protocols.has(Via::Stream));
        let is_recent = step.at <= at && step.end().is_none_or(|end| at.since(end) < GAP);
        if !is_refusal || !is_recent {
            None
        } else if step.action == Action::ProxyRestart && step.hosts.contains(&subject) {
            Some(Kind::ProxyLikeCrash)
        } else {
            is_near_crash(step.at).then_some(Kind::FirewallLikeCrash)
        }
    });
    coincidences.min()
}
