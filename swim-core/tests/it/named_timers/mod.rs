//! The interface with named timers: what each call returns. `Timers::Named` lists the timers.

mod cluster;
mod dissemination;
mod members;
mod probes;
mod reports;
mod suspicion;
mod timer_names;
mod updates;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::time::Duration;

use swim_core::{
    Accusation, AdvancedGossipConfig, GossipAction, GossipConfig, GossipMessage, GossipProtocol,
    Member, MemberId, MemberState, MemberUpdate, MetadataError, Options, Timers,
};

fn addr(node: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, node], 7946))
}

fn name(node: u8) -> MemberId {
    MemberId(format!("n{node}"))
}

fn protocol() -> GossipProtocol {
    GossipProtocol::new(name(0), addr(0), GossipConfig::default())
}

fn alive(node: u8, incarnation: u64) -> MemberUpdate {
    MemberUpdate {
        id: name(node),
        state: MemberState::Alive,
        incarnation,
        address: Some(addr(node)),
        metadata: Some(HashMap::new()),
    }
}

fn claim(node: u8, state: MemberState, incarnation: u64) -> MemberUpdate {
    MemberUpdate { id: name(node), state, incarnation, address: None, metadata: None }
}

/// Creates a node that knows members 1 to `n` and has an empty gossip queue.
fn knowing(n: u8) -> GossipProtocol {
    knowing_with(n, GossipConfig::default())
}

fn knowing_with(n: u8, config: GossipConfig) -> GossipProtocol {
    let mut protocol = GossipProtocol::new(name(0), addr(0), config);
    let updates = (1..=n).map(|node| alive(node, 0)).collect();
    receive(&mut protocol, 1, updates);
    (0..200).for_each(|_| drop(protocol.handle_timer("gossip")));
    protocol
}

fn receive(
    protocol: &mut GossipProtocol,
    from: u8,
    updates: Vec<MemberUpdate>,
) -> Vec<GossipAction> {
    protocol.handle_message(addr(from), GossipMessage::Gossip { updates })
}

fn state(protocol: &GossipProtocol, node: u8) -> Option<MemberState> {
    protocol.all_members().iter().find(|member| member.id == name(node)).map(|member| member.state)
}

fn incarnation(protocol: &GossipProtocol, node: u8) -> u64 {
    let members = protocol.all_members();
    members.iter().find(|member| member.id == name(node)).unwrap().incarnation
}

fn sends(actions: &[GossipAction]) -> Vec<(SocketAddr, &GossipMessage)> {
    let send = |action| match action {
        &GossipAction::Send { to, ref message } => Some((to, message)),
        _ => None,
    };
    actions.iter().filter_map(send).collect()
}

fn pings(actions: &[GossipAction]) -> Vec<(SocketAddr, u64)> {
    let ping = |(to, message): (SocketAddr, &GossipMessage)| match message {
        GossipMessage::Ping { seq, .. } => Some((to, *seq)),
        _ => None,
    };
    sends(actions).into_iter().filter_map(ping).collect()
}

fn timers(actions: &[GossipAction]) -> BTreeMap<String, Duration> {
    let timer = |action: &GossipAction| match action {
        GossipAction::ScheduleTimer { name, delay } => Some((name.clone(), *delay)),
        _ => None,
    };
    actions.iter().filter_map(timer).collect()
}

fn changes(actions: &[GossipAction]) -> Vec<(MemberId, MemberState, MemberState)> {
    let change = |action: &GossipAction| match action {
        GossipAction::MembershipChange { member, old_state, new_state } => {
            Some((member.clone(), *old_state, *new_state))
        }
        _ => None,
    };
    actions.iter().filter_map(change).collect()
}

/// Returns the sent updates about a member, with their recipients.
fn updates_about(actions: &[GossipAction], node: u8) -> Vec<(SocketAddr, MemberUpdate)> {
    let mut found = Vec::new();
    for (to, message) in sends(actions) {
        if let GossipMessage::Gossip { updates } = message {
            let about = updates.iter().filter(|update| update.id == name(node));
            found.extend(about.map(|update| (to, update.clone())));
        }
    }
    found
}

fn node_of(address: SocketAddr) -> u8 {
    match address.ip() {
        std::net::IpAddr::V4(ip) => ip.octets()[3],
        std::net::IpAddr::V6(_) => unreachable!("all addresses here are IPv4"),
    }
}

/// Calls `tick` until `node` is pinged. Returns the `seq`.
fn ping_of(protocol: &mut GossipProtocol, node: u8) -> u64 {
    for _ in 0..100 {
        if let Some(&(_, seq)) = pings(&protocol.tick()).iter().find(|(to, _)| *to == addr(node)) {
            return seq;
        }
    }
    panic!("node {node} must be pinged");
}
