//! The answers of untouched members have the healthy instances, and lose the failed ones in time.

use super::load::Load;
use crate::history::{Event, History, Record, Violation};
use crate::plan::{ACTIVE, END, Kind, Member, Millis, SECOND};

/// Time to notice and spread a death, beyond the tolerated pause.
const DETECTION: Millis = 10 * SECOND;

/// Returns the last report of a running member's check, and its time.
fn health(history: &History, member: Member, at: Millis) -> Option<(bool, Millis)> {
    history.before(member, at).find_map(|record| match record.event {
        Event::Reported { is_healthy } => Some((is_healthy, record.at)),
        _ => None,
    })
}

/// Returns true if an isolated member may keep the instance of a stopped one: it lists that member
/// as a suspect, or no member that it lists as live has a healthy instance.
fn is_in_doubt(history: &History, answer: &Record, member: Member, at: Millis) -> bool {
    let Event::Instances { healthy, is_stale: true, .. } = &answer.event else { return false };
    let live = history.before(answer.member, at).find_map(|record| match &record.event {
        Event::Live(live) => Some(live),
        _ => None,
    });
    live.is_some_and(|live| live.contains(&member) || !healthy.iter().any(|it| live.contains(it)))
}

pub(super) fn check(history: &History, load: &Load<'_>, found: &mut Vec<Violation>) {
    for observer in 0..history.plan.members {
        let is_answer = |it: &&Record| matches!(it.event, Event::Instances { .. });
        let own = history.records.iter().filter(|it| it.member == observer);
        let answers: Vec<_> = own.filter(is_answer).collect();
        for (index, answer) in answers.iter().enumerate() {
            // An answer is most overdue just before the next one.
            let at = answers.get(index + 1).map_or(END, |next| next.at - 1);
            if at >= ACTIVE.start && history.faults_on(&[observer], &(at..at)).next().is_none() {
                check_answer(history, load, answer, at, found);
            }
            if index > 0 && at >= answer.at + SECOND {
                check_change(history, answers[index - 1], answer, found);
            }
        }
    }
}

/// Under any fault, a healthy instance is listed for exactly as long as its member is live.
fn check_change(history: &History, before: &Record, answer: &Record, found: &mut Vec<Violation>) {
    let (Event::Instances { healthy: former, .. }, Event::Instances { healthy, is_stale, .. }) =
        (&before.event, &answer.event)
    else {
        return;
    };
    let (observer, time) = (answer.member, answer.at..answer.at + SECOND);
    if *is_stale || !history.before(observer, time.end).any(|it| it.at <= before.at) {
        return;
    }
    for &member in former.union(healthy) {
        let is_live = [time.start, time.end].map(|at| history.is_live([member, observer], at));
        // A member's earlier failure or restart may arrive only now.
        let was_ever_out = || {
            let mut own = history.records.iter().filter(|it| it.member == member);
            own.any(|it| {
                let is_out =
                    matches!(it.event, Event::Stopped | Event::Reported { is_healthy: false });
                is_out && it.at <= time.start
            })
        };
        let kind = match (healthy.contains(&member), is_live) {
            (true, [false, false]) => "failed instance stays",
            (false, [true, true]) if !was_ever_out() => "healthy instance missing",
            _ => continue,
        };
        let text =
            format!("the answer of n{observer} is {healthy:?}, against its list for n{member}");
        found.push(Violation { kind, time: time.clone(), members: vec![member, observer], text });
    }
}

fn check_answer(
    history: &History,
    load: &Load<'_>,
    answer: &Record,
    at: Millis,
    found: &mut Vec<Violation>,
) {
    let Event::Instances { healthy, count, is_stale } = &answer.event else { return };
    let (plan, observer) = (&history.plan, answer.member);
    let mut expected_count = 0;
    for member in 0..plan.members {
        let pair = [member, observer];
        let is_touched = history.faults_on(&[member], &(at..at)).next().is_some();
        let (is_healthy, since) = match health(history, member, at) {
            Some((is_healthy, since)) => {
                expected_count += 1 + if member == 0 { plan.more_services } else { 0 };
                let is_due = load.deadline(pair, since).is_some_and(|deadline| deadline <= at);
                if (!is_due || is_touched) && at < END {
                    continue;
                }
                (is_healthy, since)
            }
            None => {
                let is_stop = |it: &&Record| it.member == member && it.event == Event::Stopped;
                let stops = history.records.iter().filter(is_stop);
                let since = stops.map(|it| it.at).rfind(|since| *since <= at).unwrap_or(0);
                let has_outage = history.faults_on(&[observer], &(since..at)).any(Kind::is_outage);
                if (at < since + plan.tolerate_pause + DETECTION || has_outage) && at < END {
                    continue;
                }
                if is_in_doubt(history, answer, member, at) {
                    continue;
                }
                (false, since)
            }
        };
        if healthy.contains(&member) != is_healthy {
            let kind =
                if is_healthy { "healthy instance missing" } else { "failed instance stays" };
            let stale = if *is_stale { "stale " } else { "" };
            let text =
                format!("the {stale}answer of n{observer} is {healthy:?}, wrong for n{member}");
            found.push(Violation { kind, time: since..at, members: pair.into(), text });
        }
    }
    if at == END && !is_stale && *count != expected_count {
        let text = format!("n{observer} has {count} instances at the end, not {expected_count}");
        found.push(Violation {
            kind: "no agreement",
            time: answer.at..at,
            members: vec![observer],
            text,
        });
    }
}
