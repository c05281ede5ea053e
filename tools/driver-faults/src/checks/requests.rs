//! A request runs at most once, has the right answer, and succeeds in time if its path allows it.

use std::collections::BTreeMap;
use std::ops::Range;

use swim_cluster::{Request, RequestError};

use super::load::Load;
use crate::history::{Event, History, Record, Violation};
use crate::payload::Payload;
use crate::plan::{Kind, Member, Millis, SECOND};

const TIMEOUT: Millis = Request::TIMEOUT.as_millis() as Millis;
/// Allowance for the pauses between the streams of a node.
const SLACK: Millis = 250;
/// Number of delays for a request and its answer, each with a handshake and a validation.
const TRIPS: Millis = 10;

/// Returns true if both list each other as alive, and have had a path from 2 s before the request.
fn are_well(history: &History, pair @ [one, other]: [Member; 2], time: &Range<Millis>) -> bool {
    let mut outages = history.faults(time).filter(|it| it.separates(pair));
    history.is_alive([one, other], time.start)
        && history.is_alive([other, one], time.start)
        && outages.all(|it| it.time.end + 2 * SECOND <= time.start)
}

pub(super) fn check(history: &History, load: &Load<'_>, found: &mut Vec<Violation>) {
    let (mut runs, mut answers) = (BTreeMap::<u32, Vec<_>>::new(), BTreeMap::new());
    let mut starts = vec![0; history.plan.members];
    for &Record { at, member, ref event } in &history.records {
        match event {
            Event::Started => starts[member] = at,
            Event::Handled(Some(it)) => {
                runs.entry(it.id).or_default().push((member, starts[member], it.len));
            }
            Event::Handled(None) => {
                let (members, text) = (vec![member], format!("n{member} got a damaged request"));
                found.push(Violation { kind: "wrong request", time: at..at, members, text });
            }
            Event::Answered { id, result } => drop(answers.insert(*id, (at, result))),
            _ => {}
        }
    }
    let mut open: Vec<([Member; 2], Millis)> = Vec::new();
    for &Record { at, member, ref event } in &history.records {
        let Event::Asked { id, call } = *event else { continue };
        let (pair, runs) = ([member, call.to], runs.remove(&id).unwrap_or_default());
        let answer = answers.get(&id).copied();
        let time = at..answer.map_or(at + TIMEOUT, |(end, _)| end);
        open.retain(|(_, end)| *end > at);
        // The answer needs a stream too, so the requests of both members count.
        let of_pair = open.iter().filter(|([from, _], _)| pair.contains(from));
        let same = of_pair.clone().filter(|([_, to], _)| pair.contains(to)).count();
        let others = of_pair.count() - same;
        open.push((pair, time.end));
        let mut violate = |kind, what: String| {
            let (to, len, answer_len) = (call.to, call.len, call.answer_len);
            let text = format!(
                "request {id} from n{member} to n{to} ({len} bytes, answer {answer_len} bytes) \
                 {what}, behind {same} between them and {others} to others"
            );
            found.push(Violation { kind, time: time.clone(), members: pair.into(), text });
        };
        if runs.windows(2).any(|two| two[0] == two[1]) {
            violate("request ran twice", format!("ran {} times", runs.len()));
        }
        if runs.iter().any(|(member, _, len)| (*member, *len) != (call.to, call.len)) {
            violate("wrong request", format!("ran as {runs:?}"));
        }
        let Some((end, result)) = answer.filter(|(end, _)| *end <= at + TIMEOUT + SLACK) else {
            violate("late answer", "outlived its timeout".to_owned());
            continue;
        };
        let faults: Vec<_> = history.faults_on(&pair, &time).collect();
        let is_truthful = match result {
            Ok(answer) => *answer == Some(Payload { id, len: call.answer_len }) && !runs.is_empty(),
            Err(RequestError::TimedOut | RequestError::Gone(_) | RequestError::Stopped) => true,
            Err(_) => runs.is_empty() || faults.iter().any(|kind| kind.is_stop()),
        };
        if !is_truthful {
            violate("wrong answer", format!("ran {} times and gave {result:?}", runs.len()));
        }
        let transfer = load.transfer_time(&pair, &time);
        let needed = call.work + TRIPS * load.delay(&pair, &time) + transfer + SLACK;
        let has_outage = faults.iter().copied().any(Kind::is_outage);
        let has_path = (!has_outage || are_well(history, pair, &time)) && needed <= TIMEOUT;
        match result {
            Err(error) if has_path => violate("failed request", format!("gave {error:?}")),
            Ok(_) if faults.is_empty() && end - at > needed => {
                violate("late answer", format!("took {} ms and needs {needed}", end - at));
            }
            _ => {}
        }
    }
}
