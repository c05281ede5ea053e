//! Connects the requests of the core with their callers and their handlers.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use swim_node::{IncomingRequest, NodeCore, RequestError, RequestId};

use crate::calls::handler_call::Refusal;
use crate::calls::requests::{Caller, NewRequest, Outcome, RequestHandlers};

#[derive(Default)]
pub(super) struct RequestRouter {
    pub(super) handlers: Arc<RequestHandlers>,
    callers: HashMap<RequestId, Caller>,
}

impl RequestRouter {
    pub(super) fn start(&mut self, core: &mut NodeCore, new: NewRequest, now: Instant) {
        match core.request(now, &new.member, (&new.name, &new.payload), new.timeout) {
            Ok(id) => drop(self.callers.insert(id, new.caller)),
            Err(error) => drop(new.caller.send(Err(error))),
        }
    }

    /// Ends the requests whose callers have stopped waiting, so that they are not sent again.
    pub(super) fn cancel_abandoned(&mut self, core: &mut NodeCore, now: Instant) {
        let mut abandoned: Vec<_> = self.callers.extract_if(|_, it| it.is_closed()).collect();
        // In a fixed order, so that equal seeds give equal runs.
        abandoned.sort_unstable_by_key(|(id, _)| *id);
        for (id, _) in abandoned {
            core.cancel_request(now, id);
        }
    }

    pub(super) fn end(&mut self, id: RequestId, result: Result<Vec<u8>, RequestError>) {
        if let Some(caller) = self.callers.remove(&id) {
            // An error means that the caller has stopped waiting.
            let _ = caller.send(result);
        }
    }

    pub(super) fn dispatch(&self, core: &mut NodeCore, request: IncomingRequest, now: Instant) {
        let request = Arc::new(request);
        if let Err(why) = self.handlers.dispatch(&request.name, &request) {
            core.respond(now, &request, Err(why));
        }
    }
}

/// Passes the result of a handler to the core.
pub(super) fn respond(core: &mut NodeCore, Outcome { request, result }: Outcome, now: Instant) {
    match result {
        Ok(answer) => core.respond(now, &request, Ok(&answer)),
        Err(Refusal::Declined(why)) => core.respond(now, &request, Err(why)),
        Err(Refusal::Failed(message)) => core.fail_request(now, &request, &message),
    }
}
