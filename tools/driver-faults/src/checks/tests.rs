//! Each check fails on a history that is falsified for it.

use swim_cluster::{Reason, RequestError};

use super::check;
use crate::history::{Event, History, Record};
use crate::plan::{Fault, Kind, Plan, SECOND};
use crate::run::run;

/// Changes records, and returns the kinds of violations.
fn kinds_after(history: &History, change: fn(&mut Record)) -> Vec<&'static str> {
    let mut history = history.clone();
    history.records.iter_mut().for_each(change);
    history.records.sort_by_key(|record| record.at);
    check(&history).iter().map(|violation| violation.kind).collect()
}

#[test]
fn each_check_can_fail() {
    let small = (0..).map(Plan::new).find(|plan| plan.members == 3 && plan.more_services == 0);
    let mut history = run(Plan { faults: Vec::new(), ..small.unwrap() });
    assert_eq!(kinds_after(&history, |_| {}), [""; 0]);

    macro_rules! assert_finds {
        ($kind:literal, $record:ident, $pattern:pat => $change:expr) => {
            let kinds = kinds_after(&history, |$record| {
                if let $pattern = &mut $record.event {
                    $change;
                }
            });
            assert!(kinds.contains(&$kind), "{} is not among {kinds:?}", $kind);
        };
    }
    assert_finds!("wrong keys", it, Event::Copy { keys, .. } => keys.pop_first());
    assert_finds!("wrong keys", it, Event::Copy { .. } => it.at = 200 * SECOND - it.at);
    assert_finds!("late keys", it, Event::Copy { .. } => it.at += 2 * SECOND);
    assert_finds!("no agreement", it, Event::Copy { id, .. } => *id = None);
    assert_finds!("wrong request", it, Event::Handled(payload) => *payload = None);
    assert_finds!("wrong request", it, Event::Handled(Some(payload)) => payload.len += 1);
    assert_finds!("wrong answer", it, Event::Answered { result, .. } => *result = Ok(None));
    assert_finds!("wrong answer", it,
        Event::Answered { result, .. } => *result = Err(RequestError::Overloaded));
    assert_finds!("failed request", it,
        Event::Answered { result, .. } => *result = Err(RequestError::TimedOut));
    assert_finds!("late answer", it, Event::Answered { .. } => it.at += SECOND);
    assert_finds!("healthy instance missing", it,
        Event::Instances { healthy, .. } => healthy.clear());
    assert_finds!("failed instance stays", it,
        Event::Reported { is_healthy } => *is_healthy = false);
    assert_finds!("no agreement", it, Event::Instances { count, .. } => *count += 1);
    assert_finds!("no agreement", it, Event::Live(live) => live.pop_first());
    assert_finds!("false death", it, Event::Synced => it.event = Event::Died(0, Reason::Crashed));

    let handled = history.records.iter().position(|it| matches!(it.event, Event::Handled(_)));
    history.records.insert(handled.unwrap(), history.records[handled.unwrap()].clone());
    history.traffic.sent_bytes *= 10;
    assert_eq!(kinds_after(&history, |_| {}), ["request ran twice", "too many bytes"]);

    history.records.retain(|it| !matches!(it.event, Event::Copy { .. }));
    assert_finds!("synced without keys", it, Event::Synced => it.at += 60 * SECOND);
    let at = history.records.last().unwrap().at + 1;
    history.plan.faults.push(Fault { kind: Kind::Leave, member: 0, time: at..1_000 * SECOND });
    history.records.push(Record { at, member: 0, event: Event::Stopped });
    assert!(kinds_after(&history, |_| {}).contains(&"write lost at leave"));
}
