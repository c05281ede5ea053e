//! Decides which received queries are for this node, and acknowledges or declines them.

use std::sync::Arc;

use swim_core::internal::Arrival;
use swim_core::{Decline, UserQuery};

use crate::api::error::RespondError;
use crate::api::event::{Event, IncomingQuery, UserEvent};
use crate::env::Env;
use crate::local::metadata::LocalMetadata;
use crate::local::timing::Timing;
use crate::outbox::Outbox;

/// The payload of a ping query that members answer with their release.
pub const VERSION_QUESTION: &str = "swim.version";

/// Publishes a query of any member, except pings and key queries. If it may be for this node,
/// [`handle_match`] follows: at once, or after the caller has matched its own patterns.
pub(crate) fn handle_query(
    env: &mut Env,
    id: u64,
    query: Arc<UserQuery>,
    ltime: u64,
    metadata: &LocalMetadata,
    has_own_patterns: bool,
) {
    let event = UserEvent {
        name: query.name.clone(),
        payload: query.payload.clone(),
        origin: query.origin.0.clone(),
        ltime,
        time: env.clock.system_time(),
        arrival: Arrival::default(),
    };
    if query.name != IncomingQuery::PING && query.name != IncomingQuery::KEYS {
        env.events.push_back(Event::AnyQuery(event.clone()));
    }
    let local = env.protocol.local_member();
    if !query.nodes.is_empty() && !query.nodes.contains(&local.id) {
        return;
    }
    let is_match = query.metadata.iter().all(|(key, value)| local.metadata.get(key) == Some(value));
    let was_origin_live = env.is_live(query.origin.as_str());
    let is_filter_outdated = metadata.has_changed_recently(&query.metadata, env.now);
    let incoming = IncomingQuery { event, query, id, was_origin_live, is_filter_outdated };
    if has_own_patterns && !incoming.query.metadata.is_empty() {
        env.events.push_back(Event::MatchQuery(incoming));
    } else {
        handle_match(env, incoming, is_match);
    }
}

/// Acknowledges a query whose filter matches, and passes it to the caller. The node answers a ping
/// itself, and does not acknowledge a key query. It declines key queries without a keyring, and the
/// queries of programs while it leaves.
pub(crate) fn handle_match(env: &mut Env, incoming: IncomingQuery, is_match: bool) {
    let query = &incoming.query;
    if !is_match {
        // A former value may have matched, so the asking node may expect an answer. The decline
        // ends its wait, and is ignored if it expects none.
        if incoming.is_filter_outdated {
            decline(env, &incoming, Decline::NoHandler);
        }
    } else if query.name == IncomingQuery::KEYS && env.encryption.has_keyring() {
        env.queries.add(&incoming, env.now);
        env.events.push_back(Event::KeyQuery(incoming));
    } else if query.name == IncomingQuery::KEYS {
        decline(env, &incoming, Decline::NoHandler);
    } else if env.is_leaving() && query.name != IncomingQuery::PING {
        decline(env, &incoming, Decline::Busy);
    } else {
        // The answer comes first, because the ack ends the wait for this member.
        if query.name == IncomingQuery::PING
            && let Some(answer) = answer_to_ping(env, &query.payload)
        {
            let actions = env.protocol.answer_query(incoming.id, query, answer.as_bytes());
            env.actions.extend(actions.into_iter().flatten());
        }
        if query.ack {
            env.actions.extend(env.protocol.ack_query(incoming.id, query));
        }
        if query.name != IncomingQuery::PING {
            env.queries.add(&incoming, env.now);
            env.events.push_back(Event::Query(incoming));
        }
    }
}

/// Returns the answer if the payload of a ping is a question.
fn answer_to_ping(env: &Env, payload: &[u8]) -> Option<String> {
    match str::from_utf8(payload).ok()? {
        VERSION_QUESTION => Some(env!("CARGO_PKG_VERSION").to_owned()),
        Timing::QUESTION => {
            let (probe_interval, probe_timeout) = env.protocol.configured_probe_times();
            let tolerate_pause = env.protocol.tolerated_pause();
            Some(Timing { probe_interval, probe_timeout, tolerate_pause }.encode())
        }
        _ => None,
    }
}

/// Sends an answer. If the asking member is not live yet, the protocol sends it once it is.
pub(crate) fn answer(
    env: &mut Env,
    to: &IncomingQuery,
    payload: &[u8],
) -> Result<(), RespondError> {
    if to.was_origin_live && !env.is_live(to.query.origin.as_str()) {
        return Err(RespondError::Gone);
    }
    let actions = env.protocol.answer_query(to.id, &to.query, payload);
    env.actions.extend(actions.map_err(RespondError::Refused)?);
    env.queries.record_answer(to, env.now);
    Ok(())
}

/// Informs the asking node that this one will not answer.
pub(crate) fn decline(env: &mut Env, incoming: &IncomingQuery, why: Decline) {
    env.actions.extend(env.protocol.decline_query(incoming.id, &incoming.query, why));
    env.queries.remove(incoming);
}

/// Returns true if a live member waits for the answer to a query.
pub(crate) fn has_waiting(env: &Env) -> bool {
    env.queries.waiting(env.now).any(|member| env.is_live(member.as_str()))
}

/// Returns true if the answer to a query may be on a stream that has not ended.
pub(crate) fn has_answer_on_stream(env: &Env, outbox: &Outbox) -> bool {
    let mut addresses =
        env.queries.answered(env.now).filter_map(|it| env.live_address(it.as_str()));
    addresses.any(|to| outbox.streams.has_transfer_to(to))
}
