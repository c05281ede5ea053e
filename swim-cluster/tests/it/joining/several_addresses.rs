//! Tests of members that send from another address than the one they advertise. Virtual time.

use std::time::Duration;

use swim_cluster::{EventItem, Node, Query};
use swim_transport::Network;

use crate::support::rerouted::two_addresses;
use crate::support::{alive, builder, over};

/// Starts four agents. The last two have two addresses each.
async fn cluster(network: &Network) -> Vec<Node> {
    let mut agents = Vec::new();
    for number in 1..=2 {
        agents.push(builder(network, number).spawn().await.unwrap());
    }
    for number in 3..=4 {
        let agent = over(two_addresses(network, number, 100 + number), number);
        agents.push(agent.spawn().await.unwrap());
    }
    for agent in &agents {
        alive(agent, 4).await;
    }
    agents
}

#[tokio::test(start_paused = true)]
async fn events_from_another_source_address_are_delivered() {
    let network = Network::new();
    let agents = cluster(&network).await;
    for (number, sender) in agents.iter().enumerate() {
        let mut events: Vec<_> = agents.iter().map(Node::events).collect();
        sender.send_event(format!("e{number}"), "").await.unwrap();
        for (agent, events) in agents.iter().zip(&mut events) {
            let delivery =
                async { while !matches!(events.next().await, Some(EventItem::User(_))) {} };
            let in_time = tokio::time::timeout(Duration::from_secs(2), delivery).await;
            assert!(in_time.is_ok(), "event of {} at {}", sender.name(), agent.name());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn queries_reach_members_with_several_addresses() {
    let network = Network::new();
    let agents = cluster(&network).await;
    for agent in &agents {
        let mut answers = agent.query(Query::new(Query::PING)).await.unwrap();
        while answers.next().await.is_some() {}
        let missing: Vec<&str> = answers.missing().collect();
        assert!(answers.is_complete(), "{}: no answer of {missing:?}", agent.name());
    }
}
