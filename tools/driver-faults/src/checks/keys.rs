//! Copies of keys are whole versions, never go back, and arrive in time.

use std::collections::BTreeMap;

use super::load::Load;
use crate::history::{Event, History, Record, Violation};
use crate::plan::{END, Kind, Member, Millis, SECOND};

/// Returns the write from which the copy of an observer is.
fn copy(history: &History, [owner, observer]: [Member; 2], at: Millis) -> Option<u32> {
    history.before(observer, at).find_map(|record| match record.event {
        Event::Copy { owner: of, id, .. } if of == owner => Some(id),
        _ => None,
    })?
}

/// Returns the last write of the process that a member has at this time, and the time of the write.
fn last_write(history: &History, owner: Member, at: Millis) -> Option<(u32, Millis)> {
    history.before(owner, at).find_map(|record| match record.event {
        Event::Wrote { id, .. } => Some((id, record.at)),
        _ => None,
    })
}

pub(super) fn check(history: &History, load: &Load<'_>, found: &mut Vec<Violation>) {
    check_contents(history, found);
    let mut require = |kind, pair: [Member; 2], (id, since): (u32, Millis), at, why: &str| {
        let ([owner, observer], has) = (pair, copy(history, pair, at));
        if has < Some(id) {
            let text = format!("n{observer} has {has:?} and not write {id} of n{owner} {why}");
            found.push(Violation { kind, time: since..at, members: pair.into(), text });
        }
    };
    let everybody = 0..history.plan.members;
    for &Record { at, member, ref event } in &history.records {
        for other in everybody.clone().filter(|other| *other != member) {
            let pair = [member, other];
            match *event {
                Event::Wrote { id, .. } => {
                    let Some(deadline) = load.deadline(pair, at) else { continue };
                    let size = size(history, member, deadline);
                    let why = format!("after {} ms; the map has {size} bytes", deadline - at);
                    require("late keys", pair, (id, at), deadline, &why);
                }
                Event::Synced => {
                    let Some(write) = last_write(history, other, at.saturating_sub(35 * SECOND))
                    else {
                        continue;
                    };
                    if history.faults_on(&[other], &(write.1..at)).next().is_none() {
                        require("synced without keys", [other, member], write, at, "when synced");
                    }
                }
                Event::Stopped => {
                    let Some(write) = last_write(history, member, at - 1) else { continue };
                    let time = write.1..END.min(at + 30 * SECOND);
                    let mut faults = history.faults_on(&pair, &time);
                    let only_leaves = (faults.next(), faults.next()) == (Some(Kind::Leave), None);
                    if only_leaves && !history.is_running(member, time.end) {
                        let why = format!("from {} ms before its leave", at - write.1);
                        require("write lost at leave", pair, write, time.end, &why);
                    }
                }
                _ => {}
            }
        }
    }
    for owner in everybody.clone() {
        let Some(write) = last_write(history, owner, END) else { continue };
        for observer in everybody.clone().filter(|it| history.is_running(*it, END)) {
            require("no agreement", [owner, observer], write, END, "at the end");
        }
    }
}

/// Returns the bytes of the values of a member.
fn size(history: &History, owner: Member, at: Millis) -> usize {
    let size = history.before(owner, at).find_map(|record| match &record.event {
        Event::Wrote { keys, .. } => Some(keys.values().flatten().map(|it| it.len).sum()),
        _ => None,
    });
    size.unwrap_or(0)
}

fn check_contents(history: &History, found: &mut Vec<Violation>) {
    let (mut written, mut newest) = (BTreeMap::new(), BTreeMap::new());
    for &Record { at, member, ref event } in &history.records {
        match event {
            Event::Started => newest.retain(|(observer, _), _| *observer != member),
            Event::Wrote { id, keys, .. } => drop(written.insert((member, *id), keys)),
            Event::Copy { owner, id, keys } => {
                let is_whole = id.map_or(keys.is_empty(), |id| {
                    written.get(&(*owner, id)).is_some_and(|written| *written == keys)
                });
                let former = id.and_then(|id| newest.insert((member, *owner), id));
                let text = match former {
                    _ if !is_whole => format!("n{owner} never had the copy of n{member}: {keys:?}"),
                    Some(former) if Some(former) > *id => {
                        format!("n{member} went back from write {former} of n{owner} to {id:?}")
                    }
                    _ => continue,
                };
                let (time, members) = (at.saturating_sub(5 * SECOND)..at, vec![*owner, member]);
                found.push(Violation { kind: "wrong keys", time, members, text });
            }
            _ => {}
        }
    }
}
