//! Checks that data gets from each node to each other one.

use super::report::{Finding, Outcome};
use super::wait::{TIMEOUT, until};
use crate::events::EventItem;
use crate::node::Node;

/// The name of the key, the request and the event.
const NAME: &str = "conformance";

/// Returns bytes in which a lost or swapped block shows.
fn payload(len: usize) -> Vec<u8> {
    (0..len).map(|at| (at % 251) as u8).collect()
}

fn others<'a>(nodes: &'a [Node], node: &Node) -> impl Iterator<Item = &'a Node> {
    nodes.iter().filter(|other| other.name() != node.name())
}

fn loss(what: &str, len: usize, from: &Node, to: &Node) -> String {
    format!("{what} of {len} bytes did not get from {} to {}", from.name(), to.name())
}

pub(super) async fn keys(nodes: &[Node], len: usize) -> Outcome {
    let value = payload(len);
    for writer in nodes {
        writer.kv().set(NAME, &value).await?;
        for reader in others(nodes, writer) {
            let has_value = async || {
                reader.kv().of(writer.name()).is_some_and(|keys| keys.get(NAME) == Some(&value[..]))
            };
            until(&loss("a value", len, writer, reader), has_value).await?;
        }
    }
    Ok(())
}

pub(super) fn echo_requests(node: &Node) {
    node.handle_requests(NAME, async |request| Ok(request.payload().to_vec()));
}

pub(super) async fn requests(nodes: &[Node], len: usize) -> Outcome {
    let sent = payload(len);
    for client in nodes {
        for server in others(nodes, client) {
            let answer = client.request_with_timeout(server.name(), NAME, sent.clone(), TIMEOUT);
            let why = match answer.await {
                Ok(answer) if answer == sent => continue,
                Ok(_) => "its bytes were changed".to_owned(),
                Err(error) => error.to_string(),
            };
            let loss = loss("a request", len, client, server);
            return Err(Finding::Failed(format!("{loss} and back: {why}")));
        }
    }
    Ok(())
}

pub(super) async fn events(nodes: &[Node], len: usize) -> Outcome {
    let sent = payload(len);
    for sender in nodes {
        let receivers: Vec<_> = others(nodes, sender).map(|node| (node, node.events())).collect();
        sender.send_event(NAME, sent.clone()).await?;
        let is_sent = |item| match item {
            EventItem::User(event) => event.origin == sender.name() && event.payload == sent,
            _ => false,
        };
        for (receiver, mut events) in receivers {
            let has_event = async || std::iter::from_fn(|| events.try_next()).any(is_sent);
            until(&loss("an event", len, sender, receiver), has_event).await?;
        }
    }
    Ok(())
}

pub(super) async fn datagrams(nodes: &[Node]) -> Outcome {
    let mut without = Vec::new();
    for node in nodes {
        if node.info().await?.counters.datagrams_received == 0 {
            without.push(node.name());
        }
    }
    if without.len() == nodes.len() {
        return Err(Finding::SwitchedOff("none arrives, so each message costs a stream".into()));
    }
    if !without.is_empty() {
        return Err(Finding::Failed(format!("none arrives at {}", without.join(" and "))));
    }
    Ok(())
}
