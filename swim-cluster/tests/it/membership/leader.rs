//! The lead in outages, and watching it. Virtual time.

use std::time::Duration;

use swim_cluster::{
    EventItem, EventKind, MemberInfo, MemberState, Members, Node, Options, Stopped,
};
use swim_transport::Network;
use tokio::time::{Instant, sleep};

use crate::support::{
    addr, alive, builder, cluster, cluster_of, options, sized, state, sweep, until,
};

const STABLE: Duration = Duration::from_secs(30);
const SECOND: Duration = Duration::from_secs(1);

async fn stable_cluster(network: &Network, count: u8) -> Vec<Node> {
    let nodes = cluster(network, count).await;
    sleep(STABLE + SECOND).await;
    nodes
}

/// Waits, and returns the time in which the node did not lead.
async fn time_without_lead(node: &Node, expected: usize, length: Duration) -> Duration {
    let (step, end, mut without) = (SECOND / 10, Instant::now() + length, Duration::ZERO);
    while Instant::now() < end {
        sleep(step).await;
        without += step * u32::from(!node.members().is_leader(STABLE, expected));
    }
    without
}

pub(super) fn split(network: &Network, first: u8, count: u8) {
    (1..=first).for_each(|one| (first + 1..=count).for_each(|it| network.cut(addr(one), addr(it))));
}

#[tokio::test(start_paused = true)]
async fn returning_followers_do_not_interrupt_the_lead() {
    for (count, staying) in sweep([(3, 2), (5, 3)]) {
        let network = Network::new();
        let nodes = stable_cluster(&network, count).await;
        for outage in [3, 4, 10, 40] {
            split(&network, staying, count);
            let mut without = time_without_lead(&nodes[0], count.into(), outage * SECOND).await;
            network.heal_all();
            without += time_without_lead(&nodes[0], count.into(), 35 * SECOND).await;
            assert_eq!(without, Duration::ZERO, "{staying} of {count} stay for {outage} s");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn followers_that_crash_in_turn_keep_the_leader() {
    let network = Network::new();
    let mut nodes = stable_cluster(&network, 3).await;
    for (boot_epoch, number) in (2..).zip([3, 2, 2, 3, 3]) {
        let name = format!("n{number}");
        let index = nodes.iter().position(|node| node.name() == name).unwrap();
        nodes.remove(index).abort().await;
        state(&nodes[0], &name, MemberState::Dead).await;
        let options = Options { boot_epoch, ..options(number.into()) };
        nodes.push(builder(&network, number).options(options).spawn().await.unwrap());
        assert_eq!(time_without_lead(&nodes[0], 3, 3 * SECOND).await, Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn outage_without_a_death_ends_no_lead() {
    let network = Network::new();
    let nodes = stable_cluster(&network, 5).await;
    (1..5).for_each(|first| split(&network, first, 5));
    sleep(20 * SECOND).await;
    let members = nodes[0].members();
    assert!(members.is_isolated() && !members.is_leader(STABLE, 5));
    network.heal_all();
    assert!(time_without_lead(&nodes[0], 5, STABLE).await < 5 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn replaced_snapshot_does_not_lead() {
    let nodes = stable_cluster(&Network::new(), 3).await;
    let snapshot = nodes[0].members();
    sleep(STABLE).await;
    assert!(snapshot.is_leader(STABLE, 3), "nothing has changed");
    nodes[0].update_metadata("role", "db").await.unwrap();
    sleep(SECOND).await;
    assert!(!snapshot.is_leader(STABLE, 3) && nodes[0].members().is_leader(STABLE, 3));
}

#[tokio::test(start_paused = true)]
async fn ring_of_an_isolated_node_has_only_itself() {
    let network = Network::new();
    let nodes = cluster(&network, 5).await;
    let whole = nodes[0].members().ring();
    split(&network, 1, 5);
    sleep(10 * SECOND).await;
    let ring = nodes[0].members().ring();
    assert_eq!(ring.members().map(|it| it.name.as_str()).collect::<Vec<_>>(), ["n1"]);
    assert!(!ring.contains("n2") && ring.fingerprint() != whole.fingerprint());
    network.heal_all();
    assert_eq!(alive(&nodes[0], 5).await.ring().fingerprint(), whole.fingerprint());
}

#[tokio::test(start_paused = true)]
async fn watch_reports_time_and_verdicts() {
    let started = Instant::now();
    let nodes = cluster(&Network::new(), 3).await;
    let mut watch = nodes[1].watch_leader(STABLE, 3);
    watch.wait_for(|it| it.leader.as_deref() == Some("n1")).await.unwrap();
    assert!((STABLE..STABLE + SECOND).contains(&started.elapsed()));
    sleep(SECOND).await;
    nodes[0].abort().await;
    state(&nodes[1], "n1", MemberState::Dead).await;
    let verdict = Instant::now();
    assert!(watch.changed().await.unwrap().is_leader);
    assert_eq!(verdict.elapsed(), Duration::ZERO);
    nodes[1].abort().await;
    assert!(!watch.changed().await.unwrap().is_leader);
    assert_eq!(watch.changed().await, Err(Stopped));
}

#[tokio::test(start_paused = true)]
async fn each_role_has_its_own_leader() {
    let nodes = stable_cluster(&Network::new(), 4).await;
    let is_db = |member: &MemberInfo| member.has_metadata("role", "db");
    let mut watch = nodes[2].watch_leader(STABLE, 2).among(is_db);
    for node in &nodes[2..] {
        node.update_metadata("role", "db").await.unwrap();
    }
    watch.wait_for(|it| it.is_leader).await.unwrap();
    sleep(SECOND).await;
    let databases = nodes[0].members().filter(is_db);
    assert_eq!((databases.live_count(), databases.local().name.as_str()), (2, "n1"));
    assert!(!databases.is_leader(STABLE, 2) && !databases.ring().contains("n1"));
    assert!(databases.has_quorum(3) && !databases.has_quorum(4));
}

/// The advice of `docs/tasks/leader-and-ring.md`: metadata for the role, and standby until ready.
#[tokio::test(start_paused = true)]
async fn leader_of_a_role_outlasts_restarting_followers() {
    let network = Network::new();
    let database = |number: u8, boot_epoch| {
        let options = Options { boot_epoch, ..options(number.into()) };
        builder(&network, number).options(options).metadata([("role", "db")])
    };
    let mut nodes = cluster_of(1..=3, |number| database(number, 1)).await;
    let mut watch = nodes[0].watch_leader(STABLE, 3).among(|it| it.has_metadata("role", "db"));
    watch.wait_for(|it| it.is_leader).await.unwrap();
    let restarts = async {
        for number in [2, 3] {
            let node = &mut nodes[usize::from(number) - 1];
            node.leave().await.unwrap();
            sleep(SECOND).await;
            *node = database(number, 2).standby(true).spawn().await.unwrap();
            sleep(2 * SECOND).await;
            node.set_standby(false).await.unwrap();
        }
        sleep(STABLE).await;
    };
    tokio::select! {
        () = restarts => {}
        lost = watch.wait_for(|it| !it.is_leader) => panic!("the lead has ended: {lost:?}"),
    }
}

#[test]
fn test_members_need_a_stable_quorum() {
    let with = |others: [MemberInfo; 2]| {
        Members::for_tests([MemberInfo::for_tests("a")].into_iter().chain(others))
    };
    let mut dead = MemberInfo::for_tests("c");
    dead.state = MemberState::Dead;
    assert!(with([MemberInfo::for_tests("b"), dead.clone()]).is_leader(STABLE, 3));
    assert!(!with([MemberInfo::for_tests("b").with_live_for(SECOND), dead]).is_leader(STABLE, 3));
}

#[tokio::test(start_paused = true)]
async fn return_at_the_verdict_leaves_a_leader() {
    let (network, mut nodes) = (Network::new(), Vec::new());
    let stable_for = 10 * SECOND;
    for number in 1..=5 {
        network.set_delay(addr(number), SECOND / 1_000);
        let options = Options { seed: Some(number.into()), boot_epoch: 1, ..Options::lan() };
        nodes.push(builder(&network, number).options(options).spawn().await.unwrap());
    }
    for side in sweep([2, 1]) {
        for tenths in (52..72).step_by(sized(3, 1)) {
            sleep(2 * stable_for).await;
            split(&network, side, 5);
            sleep(tenths * SECOND / 10).await;
            network.heal_all();
            sleep(5 * SECOND).await;
            let leaders = nodes.iter().filter(|node| node.members().is_leader(stable_for, 5));
            assert_eq!(leaders.count(), 1, "{side} members return after {tenths} tenths");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn step_back_is_no_change_of_metadata() {
    let network = Network::new();
    let nodes = stable_cluster(&network, 3).await;
    let mut events = nodes[1].events();
    split(&network, 1, 3);
    state(&nodes[1], "n1", MemberState::Dead).await;
    network.heal_all();
    sleep(10 * SECOND).await;
    for node in &nodes {
        let returned = node.members().get("n1").unwrap().clone();
        assert!(returned.live_for() < STABLE && returned.metadata.is_empty(), "{returned:?}");
    }
    while let Some(item) = events.try_next() {
        assert!(!matches!(item, EventItem::Event(event) if event.kind == EventKind::Updated));
    }
}

#[tokio::test(start_paused = true)]
async fn filter_may_read_more_than_the_member() {
    let network = Network::new();
    let nodes = stable_cluster(&network, 3).await;
    let (excluded, name) = tokio::sync::watch::channel("");
    let mut watch = nodes[1].watch_leader(STABLE, 3).among(move |it| it.name != *name.borrow());
    for (name, leads) in [("", false), ("n1", true), ("n3", false)] {
        let start = Instant::now();
        excluded.send_replace(name);
        watch.wait_for(|it| it.leader.is_some() && it.is_leader == leads).await.unwrap();
        assert!(start.elapsed() <= SECOND, "{name}: {:?}", start.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn last_survivor_leads_only_after_a_long_isolation() {
    let network = Network::new();
    let nodes = stable_cluster(&network, 5).await;
    let (last, pause) = (&nodes[4], nodes[4].info().await.unwrap().tolerate_pause);
    split(&network, 4, 5);
    until(last, "isolation", Members::is_isolated).await;
    assert!(time_without_lead(last, 1, pause + STABLE).await >= pause + STABLE - SECOND / 10);
    assert_eq!(time_without_lead(last, 1, STABLE).await, Duration::ZERO);
    assert!(!last.members().is_leader(STABLE, 2));

    last.set_standby(true).await.unwrap();
    assert_eq!(last.members().leader(STABLE), None);
    last.set_standby(false).await.unwrap();
    network.heal_all();
    until(last, "contact", |members| !members.is_isolated()).await;
    assert_eq!(time_without_lead(last, 1, 2 * STABLE).await, 2 * STABLE);
}

#[tokio::test(start_paused = true)]
async fn short_cut_makes_no_second_leader_in_a_small_cluster() {
    for size in [2, 3] {
        let network = Network::new();
        let nodes = stable_cluster(&network, size).await;
        split(&network, size - 1, size);
        let last = nodes.last().unwrap();
        assert_eq!(time_without_lead(last, 1, 15 * SECOND).await, 15 * SECOND, "{size}");
        sleep(STABLE).await;
        assert!(last.members().is_leader(STABLE, 1), "{size}");
    }
}

#[tokio::test(start_paused = true)]
async fn survivor_of_a_crash_leads_at_once_and_for_good() {
    let nodes = stable_cluster(&Network::new(), 2).await;
    nodes[0].abort().await;
    sleep(2 * SECOND).await;
    assert_eq!(time_without_lead(&nodes[1], 1, 3 * STABLE).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn minority_names_no_leader() {
    let network = Network::new();
    let nodes = stable_cluster(&network, 5).await;
    split(&network, 3, 5);
    sleep(2 * STABLE).await;
    for (at, node) in nodes.iter().enumerate() {
        let state = node.watch_leader(STABLE, 5).current();
        assert_eq!((state.leader.as_deref(), state.is_leader), ((at < 3).then_some("n1"), at == 0));
    }
}

#[tokio::test(start_paused = true)]
async fn node_names_itself_only_while_it_leads() {
    let network = Network::new();
    let nodes = stable_cluster(&network, 1).await;
    let _second = builder(&network, 2).spawn().await.unwrap();
    assert!(alive(&nodes[0], 2).await.has_quorum(3));
    let mut watch = nodes[0].watch_leader(STABLE, 3);
    assert_eq!(watch.current().leader, None, "the quorum is new");
    assert_eq!(watch.wait_for(|it| it.is_leader).await.unwrap().leader.as_deref(), Some("n1"));
}
