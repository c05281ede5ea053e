//! `POST /v1/query`: sends a query and streams the answers as lines of JSON.
//!
//! The first line names the members that are expected to answer. Each ack and each answer has a
//! line of its own, and the last line is a summary. Empty lines keep the connection open.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use futures_util::{FutureExt as _, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::swim_core::{MemberId, UserEvent, UserQuery};
use swim_cluster::{Answers, Decline, MemberState, Pattern, Query, Reply};
use swim_util::input_end::InputEnd;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time;

use crate::body::LargeBody;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::patterns::Budget;
use crate::payload::PayloadBody;
use crate::response::{EndOfInput, KEEP_ALIVE_INTERVAL, UNBUFFERED};
use crate::routes::members::split_condition;
use crate::routes::send_event::with_broadcast_errors;
use crate::time::millis;
use crate::{MAX_QUERIES, Shared};

/// Time in which the agent can answer its own query, if the join has used up the timeout.
const LOCAL_ANSWER_TIME: Duration = Duration::from_millis(250);

/// Body of `POST /v1/query`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with name")]
pub struct QueryRequest {
    /// Handlers select queries by this name.
    #[schemars(length(min = 1, max = UserEvent::MAX_NAME))]
    pub name: String,
    /// The payload as text. Without it and `payload_base64`, the payload is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    /// The payload in base64 with padding. Do not send `payload` too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("contentEncoding" = "base64"))]
    pub payload_base64: Option<String>,
    /// Names of the members to ask, all if empty.
    #[serde(default)]
    #[schemars(length(max = UserQuery::MAX_FILTERS))]
    #[schemars(inner(length(min = 1, max = MemberId::MAX_LEN)))]
    pub nodes: Vec<String>,
    /// Conditions for metadata in the form `KEY=REGEX`. A member must match all of them. An agent
    /// that is embedded in a service compares for equality, unless it has `NodeBuilder::patterns`.
    #[serde(default)]
    #[schemars(length(max = UserQuery::MAX_FILTERS), inner(pattern("=")))]
    pub meta: Vec<String>,
    /// Time limit for answers in milliseconds. The default is 5,000.
    #[serde(default)]
    #[schemars(range(min = 1, max = millis(Query::MAX_TIMEOUT)))]
    pub timeout_ms: Option<u64>,
    /// Whether members acknowledge the query. The default is true.
    #[serde(default)]
    pub ack: Option<bool>,
    /// Number of members that also relay each answer, for networks with high packet loss.
    #[serde(default)]
    #[schemars(range(max = Query::MAX_RELAYS))]
    pub relays: u8,
}

/// One line of the answer to `POST /v1/query`.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum QueryLine {
    /// The query has been sent.
    #[schemars(title = "QuerySent")]
    Query {
        name: String,
        /// Live members that match the query.
        expected: BTreeSet<String>,
    },
    /// A member has received the query.
    #[schemars(title = "QueryAck")]
    Ack {
        from: String,
        /// Time since the query was sent.
        after_ms: u64,
    },
    /// A member answered.
    #[schemars(title = "QueryAnswer")]
    Answer {
        from: String,
        after_ms: u64,
        #[serde(flatten)]
        payload: PayloadBody,
    },
    /// A member declined the query, because none of its handlers answers.
    #[schemars(title = "QueryDeclined")]
    Declined {
        from: String,
        after_ms: u64,
        /// `none`, `busy` or `failed`. A handler with `drain` can also refuse with `deploying` or
        /// `last_instance`.
        reason: String,
    },
    /// An expected member died or left, so its answer is no longer expected.
    #[schemars(title = "QueryGone")]
    Gone {
        from: String,
        after_ms: u64,
        /// `dead` or `left`.
        state: String,
    },
    /// The last line.
    #[schemars(title = "QueryDone")]
    Done {
        acks: usize,
        answers: usize,
        /// Members that declined, each with the reason.
        declined: BTreeMap<String, String>,
        /// Members that died or left, each with its state.
        gone: BTreeMap<String, String>,
        /// Members whose ack has come through a relay.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        relayed: BTreeSet<String>,
        /// Other members that have not answered the query, or that have not acked a ping.
        missing: BTreeSet<String>,
        /// Replies that were dropped because the client read too slowly.
        dropped: u64,
        after_ms: u64,
    },
}

pub(crate) fn describe() -> Operation {
    let filters = UserQuery::MAX_FILTERS;
    let operation = Operation::new("events", "sendQuery", "Send a query and read the answers")
        .details("The response ends when all members have answered or the query has timed out.")
        .large_body::<QueryRequest>()
        .json_lines::<QueryLine>(
            "One JSON object in each line, from `query` to `done`. Skip empty lines, which only \
             keep the connection open.",
        )
        .error(400, "A field is out of range, or a regular expression is invalid.")
        .error(400, &format!("`nodes` and `meta` have more than {filters} entries together."))
        .error(503, &format!("{MAX_QUERIES} queries are open already."));
    with_broadcast_errors(operation)
}

/// Responds with the answers until all members have answered or the query has timed out.
pub(crate) async fn query(
    State(admin): Shared,
    EndOfInput(input_end): EndOfInput,
    LargeBody(request): LargeBody<QueryRequest>,
) -> Result<Response, ApiError> {
    let permit = admin.queries.clone().try_acquire_owned();
    let permit = permit.map_err(|_| admin.drop_request("too many queries are open"))?;
    let query = parse(request)?;
    let name = query.name.clone();
    let (arrived, timeout) = (time::Instant::now(), query.timeout);
    let answers = admin.node.query(query).await?;
    let members = admin.node.members();
    let (expected, absent) = answers.expected().map(str::to_owned).partition(|name: &String| {
        members.views().get(name).is_some_and(|it| it.state().is_live())
    });
    let reader = AnswerReader {
        answers,
        absent,
        sent: Instant::now(),
        deadline: arrived + timeout + LOCAL_ANSWER_TIME,
        first_line: Some(QueryLine::Query { name, expected }),
        is_done: false,
        input_end,
        _permit: permit,
    };
    let headers = [(header::CONTENT_TYPE, "application/x-ndjson")];
    let body = Body::from_stream(stream::unfold(reader, next_line));
    Ok((headers, [UNBUFFERED], body).into_response())
}

fn parse(request: QueryRequest) -> Result<Query, ApiError> {
    let mut query = Query::new(request.name);
    let payload = PayloadBody { payload: request.payload, payload_base64: request.payload_base64 };
    query.payload = payload.bytes().map_err(ApiError::bad_request)?;
    query.nodes = request.nodes;
    for meta in request.meta {
        let (key, pattern) = split_condition(&meta)?;
        query.metadata.push((key.to_owned(), pattern.to_owned()));
    }
    if let Some(timeout) = request.timeout_ms {
        query.timeout = Duration::from_millis(timeout);
    }
    query.ack = request.ack.unwrap_or(query.ack);
    query.relays = request.relays;
    Ok(query)
}

/// Compiles a metadata pattern of a query. Like all filters, it matches any part of the value.
pub fn pattern(budget: &mut Budget, text: &str) -> Result<Pattern, String> {
    let regex = budget.compile(text)?;
    Ok(Box::new(move |value| regex.is_match(value)))
}

/// Pause between two empty lines for a client whose input has ended. Only a failed write shows that
/// it has gone, and frees its permit.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// State of one response. The permit is released when the client has gone.
struct AnswerReader {
    answers: Answers,
    /// Named members that were not live when the query was sent. Clients see that they are not
    /// among the expected ones, and get no line for them.
    absent: BTreeSet<String>,
    sent: Instant,
    /// End of the response. A query that has waited for the join would otherwise last too long.
    deadline: time::Instant,
    /// The first line, until it is sent.
    first_line: Option<QueryLine>,
    /// Whether the last line has been sent.
    is_done: bool,
    input_end: InputEnd,
    _permit: OwnedSemaphorePermit,
}

async fn next_line(mut reader: AnswerReader) -> Option<(Result<Bytes, Infallible>, AnswerReader)> {
    if reader.is_done {
        return None;
    }
    let line = match reader.first_line.take() {
        Some(line) => Some(line),
        None => {
            let input_end = reader.input_end.clone();
            // An empty line keeps the connection open, and shows whether the client has gone.
            tokio::select! {
                biased;
                reply = reader.next_reply() => Some(reader.reply_line(reply)),
                () = time::sleep(KEEP_ALIVE_INTERVAL) => None,
                () = input_end.wait().then(|()| time::sleep(PROBE_INTERVAL)) => None,
            }
        }
    };
    let text = line.and_then(|line| serde_json::to_string(&line).ok()).unwrap_or_default() + "\n";
    Some((Ok(text.into()), reader))
}

impl AnswerReader {
    /// Waits for the next reply that clients see. Cancel safe.
    async fn next_reply(&mut self) -> Option<Reply> {
        loop {
            match time::timeout_at(self.deadline, self.answers.next()).await.ok()? {
                Some(Reply::Gone { from, .. }) if self.absent.contains(&from) => {}
                reply => return reply,
            }
        }
    }

    /// Converts a reply to its line. The last line follows when there are no more replies.
    fn reply_line(&mut self, reply: Option<Reply>) -> QueryLine {
        let after_ms = millis(self.sent.elapsed());
        match reply {
            Some(Reply::Ack { from }) => QueryLine::Ack { from, after_ms },
            Some(Reply::Answer { from, payload }) => {
                QueryLine::Answer { from, after_ms, payload: PayloadBody::new(payload) }
            }
            Some(Reply::Declined { from, why }) => {
                QueryLine::Declined { from, after_ms, reason: why.as_str().to_owned() }
            }
            Some(Reply::Gone { from, state }) => {
                QueryLine::Gone { from, after_ms, state: state.to_string() }
            }
            _ => {
                self.is_done = true;
                let gone = self.answers.gone().filter(|(name, _)| !self.absent.contains(*name));
                QueryLine::Done {
                    relayed: self.answers.relayed(),
                    acks: self.answers.acked().count(),
                    answers: self.answers.answered().count(),
                    declined: named(self.answers.declined(), Decline::as_str),
                    gone: named(gone, MemberState::as_str),
                    missing: self.answers.missing().map(str::to_owned).collect(),
                    dropped: self.answers.dropped(),
                    after_ms,
                }
            }
        }
    }
}

/// Maps the names of members to the text of their values.
fn named<'a, T>(
    members: impl Iterator<Item = (&'a str, T)>,
    as_str: impl Fn(T) -> &'static str,
) -> BTreeMap<String, String> {
    members.map(|(name, value)| (name.to_owned(), as_str(value).to_owned())).collect()
}
