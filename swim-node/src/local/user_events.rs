//! Passes the user events of the protocol to the caller.

use std::sync::Arc;

use crate::api::event::{Event, UserEvent};
use crate::env::Env;

/// Publishes an event, unless a former run of this node has sent it.
///
/// That run has delivered it at once, but perhaps with another Lamport time than the members know.
/// So the stored IDs cannot prove that it was missed.
pub(crate) fn publish(env: &mut Env, event: Arc<swim_core::UserEvent>, ltime: u64) {
    let arrival = env.protocol.take_arrival(&event).unwrap_or_default();
    let swim_core::UserEvent { origin, name, payload } = Arc::unwrap_or_clone(event);
    if arrival.is_missed && origin.as_str() == env.own_name() {
        let event = name.as_str();
        log!(
            WARN,
            event,
            ltime,
            "this agent may have missed its own event, and does not repeat it"
        );
        return;
    }
    let (origin, time) = (origin.0, env.clock.system_time());
    env.events.push_back(Event::User(UserEvent { name, payload, origin, ltime, time, arrival }));
}
