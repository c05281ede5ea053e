//! No process receives a request or an event twice. A request runs only at its receiver, and ends
//! with that receiver's answer or with an error.

use swim_core::MemberIdx;
use swim_node::RequestError;

use super::paths::Paths;
use super::violation::{Kind, Violation};
use crate::nodes::identity::member_named;
use crate::search::history::{History, Process, Request};
use crate::search::work::REQUEST_TIMEOUT;

pub(in crate::search) fn judge(paths: &Paths<'_>, history: &History) -> Vec<Violation> {
    let mut violations = Vec::new();
    for process in history.processes() {
        let observer = process.host;
        for times in process.received.values() {
            if let [first, at, ..] = times[..] {
                let text = format!("{} receives the work of {first} again", observer.0);
                violations.push(Violation {
                    kind: Kind::RanTwice,
                    at,
                    observer,
                    subject: observer,
                    text,
                });
            }
        }
        let requests = process.requests.iter();
        violations.extend(requests.filter_map(|it| judge_request(paths, history, process, it)));
    }
    violations
}

fn judge_request(
    paths: &Paths<'_>,
    history: &History,
    sender: &Process,
    request: &Request,
) -> Option<Violation> {
    let Request { number, sent, ref receiver, ref result } = *request;
    let (observer, subject) = (sender.host, member_named(receiver));
    let runners = || history.processes().filter(|it| it.received.contains_key(&number));
    if let Some(other) = runners().find(|it| it.name != *receiver) {
        let text = format!("{} runs a request for {receiver}", other.name);
        let at = other.received[&number][0];
        return Some(Violation { kind: Kind::WrongReceiver, at, observer, subject, text });
    }
    let at = sent + REQUEST_TIMEOUT;
    let is_right = match result {
        Some(Ok(answer)) => *answer == number && runners().next().is_some(),
        Some(Err(RequestError::TimedOut)) => may_time_out(paths, observer, subject),
        Some(Err(_)) => true,
        None => sender.ended.is_some() || history.end <= at,
    };
    let text = format!("a request of {} to {} has the result {result:?}", observer.0, subject.0);
    (!is_right).then_some(Violation { kind: Kind::WrongResult, at, observer, subject, text })
}

fn may_time_out(paths: &Paths<'_>, sender: MemberIdx, receiver: MemberIdx) -> bool {
    let schedule = paths.schedule;
    2 * schedule.cluster.handler_time > REQUEST_TIMEOUT
        || schedule.has_fault_at(sender)
        || schedule.has_fault_at(receiver)
}
