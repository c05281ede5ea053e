//! No process receives a request or an event twice. A request runs only at its receiver, and ends
//! with that receiver's answer or with an error. Between members that are well, requests succeed,
//! events arrive, and queries get their answers.

use std::time::Duration;

use swim_core::{MemberState, Time};
use swim_node::RequestError;

use super::assumptions::is_short;
use super::paths::{GAP, Paths};
use super::violation::{Kind, Violation};
use crate::nodes::identity::member_named;
use crate::search::history::{History, Process, Request, SentEvent};
use crate::search::schedule::{Action, Step};
use crate::search::work::REQUEST_TIMEOUT;

/// Time for which two members must stay well, so that work is sure to arrive.
const DELIVERY: Duration = REQUEST_TIMEOUT;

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
        let events = process.events.iter();
        violations.extend(events.filter_map(|it| {
            judge_event(paths, history, process, it)
                .or_else(|| judge_answers(paths, history, process, it))
        }));
    }
    violations
}

fn judge_request(
    paths: &Paths<'_>,
    history: &History,
    sender: &Process,
    request: &Request,
) -> Option<Violation> {
    let Request { number, sent, bytes, ref receiver, ref result } = *request;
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
        Some(Err(RequestError::TimedOut))
            if paths.schedule.cluster.handler_time >= REQUEST_TIMEOUT =>
        {
            true
        }
        Some(Err(_)) => {
            !history.named(receiver).any(|it| are_well(paths, [sender, it], sent, bytes))
        }
        None => history.end <= at || has_ended_before_result(paths, sender, sent),
    };
    let text = format!("a request of {} to {} has the result {result:?}", observer.0, subject.0);
    (!is_right).then_some(Violation { kind: Kind::WrongResult, at, observer, subject, text })
}

/// Returns true if a process has ended before its timer of a request was sure to fire.
fn has_ended_before_result(paths: &Paths<'_>, sender: &Process, sent: Time) -> bool {
    let Some((end, _)) = sender.ended else { return false };
    let stalls =
        paths.schedule.steps.iter().filter(|it| it.is_stall() && it.hosts.contains(&sender.host));
    let stalled =
        stalls.map(|it| it.end().unwrap_or(end).min(end).since(it.at.max(sent))).sum::<Duration>();
    end < sent + REQUEST_TIMEOUT + GAP + stalled
}

fn judge_event(
    paths: &Paths<'_>,
    history: &History,
    sender: &Process,
    event: &SentEvent,
) -> Option<Violation> {
    let SentEvent { number, sent, bytes, .. } = *event;
    let mut without = history.processes().filter(|it| !it.received.contains_key(&number));
    let observer = without.find(|it| are_well(paths, [sender, it], sent, bytes))?.host;
    let text = format!("{} lacks the event that {} sent at {sent}", observer.0, sender.host.0);
    Some(Violation {
        kind: Kind::LostEvent,
        at: sent + DELIVERY,
        observer,
        subject: sender.host,
        text,
    })
}

fn judge_answers(
    paths: &Paths<'_>,
    history: &History,
    asker: &Process,
    query: &SentEvent,
) -> Option<Violation> {
    let SentEvent { sent, bytes, .. } = *query;
    let mut silent = history.processes().filter(|it| lacks_answer(asker, query, it));
    let subject = silent.find(|it| are_well(paths, [asker, it], sent, bytes))?.host;
    let (observer, at) = (asker.host, sent + DELIVERY);
    let text = format!("the query of {} at {sent} lacks the answer of {}", observer.0, subject.0);
    Some(Violation { kind: Kind::LostAnswer, at, observer, subject, text })
}

fn lacks_answer(asker: &Process, query: &SentEvent, member: &Process) -> bool {
    query.is_query && !asker.answers.contains(&(query.number, member.name.clone()))
}

/// Returns true if an event or an answer may still be on its way to a process.
pub(in crate::search) fn awaits_event(history: &History, now: Time) -> bool {
    let events =
        history.processes().flat_map(|sender| sender.events.iter().map(move |it| (sender, it)));
    events.filter(|(_, event)| now < event.sent + DELIVERY).any(|(sender, event)| {
        let mut receivers = history.processes().filter(|it| it.is_running(event.sent));
        receivers.any(|it| {
            it.is_running(now)
                && (!it.received.contains_key(&event.number) || lacks_answer(sender, event, it))
        })
    })
}

/// Returns true if two processes list each other as alive when work is `sent`, and keep running
/// with a usable path.
fn are_well(paths: &Paths<'_>, [one, other]: [&Process; 2], sent: Time, bytes: u32) -> bool {
    let time = Time::ZERO + sent.since(Time::ZERO + GAP)..sent + DELIVERY;
    let keeps_running = |process: &Process| {
        // A leave begins before the end of its process.
        let stops = |step: &Step| {
            matches!(step.action, Action::Stop(..))
                && step.hosts.contains(&process.host)
                && (process.started..time.end).contains(&step.at)
        };
        process.is_running(time.start) && !paths.schedule.steps.iter().any(stops)
    };
    let lists = |observer: &Process, subject: &Process| {
        observer.host == subject.host
            || observer.state_of(&subject.name, sent) == Some(MemberState::Alive)
    };
    keeps_running(one)
        && keeps_running(other)
        && lists(one, other)
        && lists(other, one)
        && paths.can_carry(one.host, other.host, time, !is_short(bytes))
}
