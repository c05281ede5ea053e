//! No running member is reported dead within the tolerated pause, and all lists agree at the end.

use std::collections::BTreeSet;

use crate::history::{Event, History, RECOVERY, Record, Violation};
use crate::plan::{ACTIVE, END, Member, Millis, SECOND};

/// A report can come so much before the end of the tolerated pause.
const EARLY: Millis = 250;
/// Two outages count as one if their gap is shorter.
const GAP: Millis = 2 * SECOND;

/// Returns true if one of these members was stopped shortly before, or had outages that join into
/// the tolerated pause.
fn may_look_dead(history: &History, pair: [Member; 2], at: Millis) -> bool {
    let faults = history.plan.faults.iter().filter(|it| it.time.start <= at);
    let mut outages: Vec<_> = faults.filter(|it| it.separates(pair)).collect();
    outages.sort_by_key(|fault| fault.time.start);
    let mut silence = 0..0;
    outages.into_iter().any(|fault| {
        if fault.time.start >= silence.end + GAP {
            silence.start = fault.time.start;
        }
        silence.end = silence.end.max(at.min(fault.time.end));
        let is_long = silence.end - silence.start + EARLY >= history.plan.tolerate_pause;
        let has_stopped = fault.kind.is_stop() && fault.member == pair[0];
        (is_long || has_stopped) && at < silence.end + RECOVERY
    })
}

pub(super) fn check(history: &History, found: &mut Vec<Violation>) {
    for &Record { at, member: observer, ref event } in &history.records {
        if let Event::Died(member, reason) = *event
            && !may_look_dead(history, [member, observer], at)
        {
            let text = format!("n{observer} reports n{member} dead with the reason {reason:?}");
            let (time, members) = (at.saturating_sub(RECOVERY)..at, vec![member, observer]);
            found.push(Violation { kind: "false death", time, members, text });
        }
    }
    let running: BTreeSet<_> =
        (0..history.plan.members).filter(|member| history.is_running(*member, END)).collect();
    for &observer in &running {
        let live = history.before(observer, END).find_map(|record| match &record.event {
            Event::Live(live) => Some(live),
            _ => None,
        });
        if live != Some(&running) {
            let text = format!("n{observer} lists {live:?} as live at the end, not {running:?}");
            let (time, members) = (ACTIVE.end..END, vec![observer]);
            found.push(Violation { kind: "no agreement", time, members, text });
        }
    }
}
