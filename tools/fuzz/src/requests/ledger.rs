//! Records each request as its caller and its handler see it, and compares the two.

use std::time::{Duration, Instant};

use swim_core::Decline;
use swim_node::{IncomingRequest, MAX_FAILURE_MESSAGE, RequestError, RequestId};

use super::forgery::LIAR;
use crate::network::Cluster;
use crate::source::Source;

/// The timers of extensions may be this late.
const TIMER_SLACK: Duration = Duration::from_millis(10);

type Outcome = Result<Vec<u8>, RequestError>;

/// Returns bytes that name their serial number and their length, which is at least nine.
pub(super) fn payload(serial: usize, length: usize) -> Vec<u8> {
    let pattern =
        [&(serial as u32).to_be_bytes()[..], &(length as u32).to_be_bytes(), b"."].concat();
    let mut bytes = pattern.repeat(length / pattern.len() + 1);
    bytes.truncate(length.max(pattern.len()));
    bytes
}

/// Returns the serial number of a payload, which must be whole.
pub(super) fn serial_of(bytes: &[u8]) -> usize {
    let [serial, length] = [0, 1].map(|at| u32::from_be_bytes(bytes.as_chunks().0[at]) as usize);
    assert!(length <= bytes.len() && bytes == payload(serial, length), "a changed payload");
    serial
}

struct Call {
    from: usize,
    to: usize,
    /// `None` once the caller expects no result.
    id: Option<RequestId>,
    deadline: Instant,
    /// Whether the present process of the receiver has run it.
    has_run: bool,
    /// The results of its handlers, one for each process.
    results: Vec<Outcome>,
    outcome: Option<Outcome>,
    /// Whether the caller got an error that promises that no handler runs.
    is_refused: bool,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// By serial number.
    calls: Vec<Call>,
    /// The unanswered requests with their receivers. Forged ones have no serial number.
    running: Vec<(usize, Option<usize>, IncomingRequest)>,
}

impl Ledger {
    pub(super) fn len(&self) -> usize {
        self.calls.len()
    }

    pub(super) fn running(&self) -> usize {
        self.running.len()
    }

    pub(super) fn request(
        &mut self,
        cluster: &mut Cluster,
        from: usize,
        to: usize,
        length: usize,
        timeout: Duration,
    ) {
        let (now, payload) = (cluster.now, payload(self.calls.len(), length));
        let id = cluster.nodes[from].request(now, &format!("n{to}"), ("get", &payload), timeout);
        self.calls.push(Call {
            from,
            to,
            id: id.clone().ok(),
            deadline: now + timeout,
            has_run: false,
            results: Vec::new(),
            is_refused: id.is_err(),
            outcome: id.err().map(Err),
        });
    }

    pub(super) fn cancel(&mut self, cluster: &mut Cluster, source: &mut Source<'_>) {
        if let Some(serial) = source.pick(self.calls.len())
            && let Some(id) = self.calls[serial].id.take()
        {
            cluster.nodes[self.calls[serial].from].cancel_request(cluster.now, id);
        }
    }

    /// Ends a handler. With a source without bytes, the latest one answers.
    pub(super) fn respond(
        &mut self,
        cluster: &mut Cluster,
        length: usize,
        source: &mut Source<'_>,
    ) {
        let Some(index) = source.pick(self.running.len()) else { return };
        let (number, serial, request) = self.running.remove(index);
        let (node, now) = (&mut cluster.nodes[number], cluster.now);
        let result = match source.below(8) {
            7 => {
                let text = |bytes: usize| "€".repeat(bytes / "€".len());
                node.fail_request(now, &request, &text(length + 3));
                Err(RequestError::FailedWith(text(MAX_FAILURE_MESSAGE.min(length + 3))))
            }
            kind @ 4.. => {
                let why = [Decline::NoHandler, Decline::Busy, Decline::Failed][kind - 4];
                node.respond(now, &request, Err(why));
                Err(why.into())
            }
            _ => {
                let answer = payload(!serial.unwrap_or(0), length);
                node.respond(now, &request, Ok(&answer));
                Ok(answer)
            }
        };
        if let Some(serial) = serial {
            node.respond(now, &request, Ok(b"a second answer is ignored"));
            self.calls[serial].results.push(result);
        }
    }

    pub(super) fn handle_request(&mut self, at: usize, request: IncomingRequest, is_forged: bool) {
        let serial = (!is_forged).then(|| serial_of(&request.payload));
        if let Some(serial) = serial {
            let call = &mut self.calls[serial];
            assert_eq!((at, request.from.as_str()), (call.to, &*format!("n{}", call.from)));
            assert!(!call.has_run, "request {serial} runs twice");
            assert!(!call.is_refused, "request {serial} runs after {:?}", call.outcome);
            call.has_run = true;
        }
        self.running.push((at, serial, request));
    }

    pub(super) fn handle_response(&mut self, at: usize, id: RequestId, outcome: Outcome) {
        let call = self.calls.iter_mut().find(|call| (call.from, call.id) == (at, Some(id)));
        let call = call.expect("only an open request ends");
        match &outcome {
            _ if call.to == LIAR || call.results.contains(&outcome) => {}
            Err(RequestError::TimedOut | RequestError::Gone(_) | RequestError::Stopped) => {}
            Err(RequestError::Overloaded) if !call.has_run => call.is_refused = true,
            _ => panic!("no handler has returned {:?}", outcome.map(|answer| answer.len())),
        }
        (call.id, call.outcome) = (None, Some(outcome));
    }

    pub(super) fn end_process(&mut self, number: usize) {
        self.running.retain(|(at, ..)| *at != number);
        for call in &mut self.calls {
            call.id.take_if(|_| call.from == number);
            if call.to == number {
                (call.has_run, call.is_refused) = (false, false);
            }
        }
    }

    /// The caller of a node that has left ends the open requests itself.
    pub(super) fn assert_none_overdue(&self, now: Instant, has_left: [bool; 2]) {
        for call in self.calls.iter().filter(|call| call.id.is_some() && !has_left[call.from]) {
            assert!(now <= call.deadline + TIMER_SLACK, "a request outlasts its timeout");
        }
    }

    pub(super) fn assert_answered(&self, serial: usize) {
        let outcome = &self.calls[serial].outcome;
        assert!(matches!(outcome, Some(Ok(_))), "{outcome:?} on a network without faults");
    }
}
