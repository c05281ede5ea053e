//! The guarantees of the leader, with whole nodes under random faults.

use std::time::Duration;

use swim_core::Options;
use swim_core::engine::MemberIdx;
use swim_sim::contender::Contender;
use swim_sim::network::Network;
use swim_sim::node::Node;
use swim_sim::nodes::whole::WholeNode;
use swim_sim::scenarios::{Leadership, LeadershipOutcome, Outage};
use swim_sim::world::World;

fn runs(hits_leader: bool) -> impl Iterator<Item = (Outage, String, LeadershipOutcome)> {
    let outages = [Outage::Partition, Outage::Pause, Outage::Restart];
    let cases = outages.into_iter().flat_map(|outage| [3, 5, 12].map(|nodes| (outage, nodes)));
    cases.map(move |(outage, nodes)| {
        let experiment =
            Leadership { nodes, network: Network::default(), outage, hits_leader, faults: 20 };
        let outcome = Contender::named("swim", nodes).unwrap().run(&experiment, 1);
        (outage, format!("{outage:?} among {nodes}: {outcome:?}"), outcome)
    })
}

#[test]
#[ignore = "needs --release"]
fn faults_of_followers_do_not_touch_the_lead() {
    for (_, context, run) in runs(false) {
        assert!(run.without.iter().chain(&run.with_two).all(|&time| time == 0.0), "{context}");
    }
}

#[test]
#[ignore = "needs --release"]
fn successor_leads_soon_after_the_first_verdict() {
    for (outage, context, run) in runs(true) {
        assert!(run.after_verdict.len() > 5, "{context}");
        // After a partition, the successor needs its own verdicts on further members.
        let limit = if outage == Outage::Partition { 1.5 } else { 1.0 };
        assert!(run.after_verdict.iter().all(|&time| time < limit), "{context}");
        let without = run.without.iter().sum::<f64>() / run.without.len() as f64;
        assert!(without < 3.0, "{context}");
        // A partition that ends just at a verdict leaves two leaders for up to `stable_for`.
        let longest = if outage == Outage::Partition { 10.0 } else { 4.0 };
        assert!(run.with_two.iter().all(|&time| time < longest), "{context}");
        assert!(run.with_two.iter().sum::<f64>() < run.with_two.len() as f64, "{context}");
    }
}

#[test]
fn leader_that_wakes_without_network_does_not_lead() {
    let second = Duration::from_secs(1);
    let make = |member, boot, seed| WholeNode::new(&Options::lan(), member, boot, seed);
    let (mut world, first) = (World::new(1, Network::default(), make, ()), MemberIdx(0));
    world.add_converged(30);
    world.run_for(20 * second);
    world.network.split((0..30).map(|node| u16::from(node == 0)).collect());
    world.freeze(first);
    world.run_for(20 * second);
    world.release(first);
    for _ in 0..200 {
        world.run_for(second / 10);
        assert!(!world.node(first).unwrap().is_leader(world.now(), 10 * second, 30));
    }
}
