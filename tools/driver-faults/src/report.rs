//! Prints a violation with its timeline.

use crate::history::{Event, History, Record, Violation};
use crate::plan::{Millis, Plan, SECOND};

/// The timeline has the first and the last half of so many records.
const MAX_RECORDS: usize = 40;

pub(crate) fn seconds(time: Millis) -> String {
    format!("{:7.3} s", time as f64 / SECOND as f64)
}

pub(crate) fn print(history: &History, violation: &Violation) {
    let (plan, Violation { kind, time, members, text }) = (&history.plan, violation);
    println!("\n{kind}: {text}");
    let Plan { members: count, tolerate_pause, delay, .. } = plan;
    println!("  {count} members, tolerated pause {tolerate_pause} ms, delay {delay} ms");
    let mut lines = vec![(time.end, "VIOLATION".to_owned())];
    for fault in history.faults(time) {
        let (member, kind, end) = (fault.member, fault.kind, seconds(fault.time.end));
        lines.push((fault.time.start, format!("n{member} FAULT {kind:?} until {end}")));
    }
    let is_near = |record: &&Record| {
        members.contains(&record.member) && (time.start..=time.end).contains(&record.at)
    };
    let near: Vec<_> = history.records.iter().filter(is_near).collect();
    let left_out = MAX_RECORDS / 2..near.len().saturating_sub(MAX_RECORDS / 2);
    for (index, Record { at, member, event }) in near.into_iter().enumerate() {
        let text = match event {
            _ if left_out.contains(&index) && index > left_out.start => continue,
            _ if left_out.contains(&index) => format!("... {} records", left_out.len()),
            Event::Wrote { id, bytes, .. } => format!("n{member} Wrote {id}: {bytes} bytes"),
            Event::Copy { owner, id, .. } => format!("n{member} Copy of n{owner}: {id:?}"),
            event => format!("n{member} {event:?}"),
        };
        lines.push((*at, text));
    }
    lines.sort_by_key(|(at, _)| *at);
    lines.iter().for_each(|(at, text)| println!("  {}  {text}", seconds(*at)));
    println!("  repeat: SWIM_SEEDS={} cargo test -p swim-driver-faults promises", plan.seed);
}
