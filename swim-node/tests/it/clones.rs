//! Several newcomers have the name of a live member.

use std::time::Duration;

use swim_node::swim_core::EventKind;
use swim_node::{Event, NodeCore};

use crate::network::NoFaults;
use crate::support::{Cluster, SECOND, config};

const SIZE: usize = 10;
const SEED: usize = 0;
/// Times from the start of an original to that of its clone, which decide the clone's boot epoch.
const TOGETHER: Duration = Duration::ZERO;
const LATER: Duration = Duration::from_secs(100);

/// Starts a clone of a member on the next host, and returns that host.
fn start_clone(cluster: &mut Cluster, original: usize, delay: Duration) -> usize {
    let host = cluster.nodes.len();
    let mut clone = config(host);
    clone.name = format!("n{original}");
    clone.started += delay;
    cluster.nodes.push(NodeCore::new(clone, cluster.now).unwrap());
    host
}

fn assert_leave_changes_nothing(cluster: &mut Cluster, clone: usize) {
    cluster.events.clear();
    cluster.nodes[clone].leave(cluster.now);
    cluster.run(10 * SECOND);
    for (host, event) in cluster.events.iter().filter(|(host, _)| *host < SIZE) {
        let is_change = matches!(event, Event::Member(it) if it.kind != EventKind::Conflict);
        assert!(!is_change, "n{host} after the leave of host {clone}: {event:?}");
    }
}

#[test]
fn leave_of_any_clone_evicts_nobody() {
    for (original, delay) in [(SEED, TOGETHER), (SEED, LATER), (2, TOGETHER), (2, LATER)] {
        for leaving in 0..3 {
            let mut cluster = Cluster::new((0..SIZE).map(config));
            let clones = [(); 3].map(|()| start_clone(&mut cluster, original, delay));
            cluster.run(10 * SECOND);
            assert_leave_changes_nothing(&mut cluster, clones[leaving]);
        }
    }
}

/// Lets the seed ask a member whether it still runs, on a stream that then hangs.
fn occupy_stream_of_seed(cluster: &mut Cluster, member: usize) {
    let clone = start_clone(cluster, member, LATER);
    cluster.nodes[clone].handle_timeout(cluster.now);
    while cluster.take_output(clone) {}
    while let Some(request) = cluster.in_flight.pop_front() {
        cluster.deliver(request, &mut NoFaults);
    }
    while cluster.take_output(SEED) {}
    cluster.in_flight.clear();
    cluster.nodes.pop();
}

#[test]
fn seed_without_a_free_stream_remembers_clones() {
    let mut cluster = Cluster::new((0..SIZE).map(config));
    let clone = start_clone(&mut cluster, 1, TOGETHER);
    cluster.run(10 * SECOND);
    (2..SIZE).for_each(|member| occupy_stream_of_seed(&mut cluster, member));
    cluster.run(40 * SECOND);
    assert_leave_changes_nothing(&mut cluster, clone);
}

#[test]
fn leave_of_a_later_clone_needs_no_check() {
    let mut cluster = Cluster::new((0..SIZE).map(config));
    (2..SIZE).for_each(|member| occupy_stream_of_seed(&mut cluster, member));
    let clone = start_clone(&mut cluster, 1, LATER);
    cluster.run(10 * SECOND);
    assert_leave_changes_nothing(&mut cluster, clone);
}
