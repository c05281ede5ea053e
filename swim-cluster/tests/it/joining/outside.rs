//! Members that their cluster no longer accepts. Virtual time, with the timing of production.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use swim_cluster::diagnostics::{Info, UnreachedReason};
use swim_cluster::swim_core::RemovalError;
use swim_cluster::{EventItem, ForceLeaveError, MemberState, Node, Options};
use swim_transport::{Direction, Faults, Faulty, Network, Protocol};
use tokio::time::{Instant, sleep};

use crate::support::{SEED, addr, alive, buffered, builder, node_builder, sized, state, until};

const SECOND: Duration = Duration::from_secs(1);
/// The time within which a rejected member must say so.
const LIMIT: Duration = Duration::from_secs(30);

/// Agents by their numbers, and the settings of those that start next.
struct Cluster {
    network: Network,
    nodes: BTreeMap<u8, (Node, Faults)>,
    max_members: usize,
    tolerate_pause: Duration,
    blocks_udp: bool,
    has_watches: bool,
    /// While it is set, members do not admit `n3`.
    bans_third: Option<Arc<AtomicBool>>,
    starts: u32,
}

impl Cluster {
    fn new(max_members: usize) -> Self {
        let (network, nodes, tolerate_pause) = (Network::new(), BTreeMap::new(), 5 * SECOND);
        let (blocks_udp, has_watches, bans_third, starts) = (false, true, None, 0);
        Self {
            network,
            nodes,
            max_members,
            tolerate_pause,
            blocks_udp,
            has_watches,
            bans_third,
            starts,
        }
    }

    async fn with(mut self, count: u8) -> Self {
        for number in 1..=count {
            self.start(number, &format!("n{number}")).await;
        }
        for (node, _) in self.nodes.values() {
            alive(node, count.into()).await;
        }
        sleep(LIMIT).await;
        self
    }

    async fn start(&mut self, number: u8, name: &str) {
        if let Some((former, _)) = self.nodes.remove(&number) {
            former.abort().await;
        }
        self.starts += 1;
        let transport = Faulty::new(self.network.bind(addr(number)).unwrap(), number.into());
        let faults = transport.faults();
        if self.blocks_udp {
            faults.block_protocol(Protocol::Udp, Direction::Both);
        }
        let (seed, boot_epoch) = (Some(self.starts.into()), self.starts);
        let mut node = node_builder()
            .name(name)
            .transport(buffered(transport))
            .options(Options { seed, boot_epoch, ..Options::lan() })
            .tolerate_pause(self.tolerate_pause)
            .max_members(self.max_members)
            .crash_evidence(self.has_watches)
            .join([SEED]);
        if let Some(is_banned) = self.bans_third.clone() {
            node = node.admit(move |it| match it.name {
                "n3" if is_banned.load(Ordering::Relaxed) => Err("banned".to_owned()),
                _ => Ok(()),
            });
        }
        self.nodes.insert(number, (node.spawn().await.unwrap(), faults));
    }

    fn node(&self, number: u8) -> &Node {
        &self.nodes[&number].0
    }

    async fn info(&self, number: u8) -> Info {
        self.node(number).info().await.unwrap()
    }

    fn cut_off(&self, group: &[u8]) {
        for other in (1..30).filter(|it| !group.contains(it)) {
            group.iter().for_each(|&number| self.network.cut(addr(number), addr(other)));
        }
    }

    /// Cuts a group off for `time`, in which agents from number 21 on take its places.
    async fn replace(&mut self, group: &[u8], time: Duration) {
        self.cut_off(group);
        for number in group {
            state(self.node(1), &format!("n{number}"), MemberState::Dead).await;
        }
        sleep(10 * SECOND).await;
        for number in (21..).take(group.len()) {
            self.start(number, &format!("n{number}")).await;
            self.node(number).joined().await.unwrap();
        }
        sleep(time).await;
        self.network.heal_all();
    }

    /// Cuts an agent off for a moment, in which agent 21 takes its name.
    async fn take_name(&mut self, number: u8) {
        self.cut_off(&[number]);
        self.start(21, &format!("n{number}")).await;
        self.node(21).joined().await.unwrap();
        sleep(3 * SECOND).await;
        self.network.heal_all();
    }

    /// Asserts that these agents are outside within `limit`, and stay so. The others stay ready.
    async fn assert_outside(&self, group: &[u8], reason: UnreachedReason, limit: Duration) {
        sleep(limit).await;
        for seconds in 0..sized(60, 400) {
            for (number, (node, _)) in &self.nodes {
                let (info, is_outside) = (self.info(*number).await, group.contains(number));
                let found = (info.outside, !info.ready, node.members().is_isolated());
                let cause = info.unreached.map(|it| it.reason);
                let expected = ((is_outside, is_outside, is_outside), is_outside.then_some(reason));
                assert_eq!((found, cause), expected, "agent {number} after {seconds} s more");
            }
            sleep(SECOND).await;
        }
    }

    async fn assert_return(&self, number: u8) {
        let (name, started) = (self.node(number).name(), Instant::now());
        until(self.node(1), "the return", |members| {
            members.get(name).is_some_and(|it| it.state.is_live() && it.address == addr(number))
        })
        .await;
        until(self.node(number), "its end", |members| !members.is_isolated()).await;
        let info = self.info(number).await;
        assert_eq!((info.ready, info.outside, info.unreached), (true, false, None));
        assert!(started.elapsed() < LIMIT, "{:?}", started.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn replaced_member_is_outside_until_there_is_room() {
    for (size, blocks_udp) in [(3, false), (2, false), (5, true), (sized(9, 15), false)] {
        let mut cluster = Cluster { blocks_udp, ..Cluster::new(size.into()) }.with(size).await;
        cluster.replace(&[size], SECOND).await;
        cluster.assert_outside(&[size], UnreachedReason::TableFull, LIMIT).await;
        cluster.node(21).leave().await.unwrap();
        cluster.assert_return(size).await;
    }
}

#[tokio::test(start_paused = true)]
async fn member_whose_name_is_taken_is_outside() {
    for (size, pause, blocks_udp) in [(3, 5, false), (2, 5, false), (4, 600, false), (4, 600, true)]
    {
        let tolerate_pause = pause * SECOND;
        let cluster = Cluster { blocks_udp, tolerate_pause, ..Cluster::new(100) };
        let mut cluster = cluster.with(size).await;
        cluster.take_name(size).await;
        cluster.assert_outside(&[size], UnreachedReason::NameConflict, LIMIT).await;
        cluster.node(21).leave().await.unwrap();
        cluster.assert_return(size).await;
    }
}

#[tokio::test(start_paused = true)]
async fn member_that_is_no_longer_admitted_is_outside() {
    let mut cluster = Cluster::new(100).with(3).await;
    let is_banned = Arc::new(AtomicBool::new(true));
    cluster.bans_third = Some(Arc::clone(&is_banned));
    for number in 1..=2 {
        cluster.start(number, &format!("n{number}")).await;
        sleep(5 * SECOND).await;
    }
    cluster.assert_outside(&[3], UnreachedReason::Rejected, LIMIT).await;
    is_banned.store(false, Ordering::Relaxed);
    cluster.assert_return(3).await;
}

#[tokio::test(start_paused = true)]
async fn rejected_members_that_probe_each_other_are_outside() {
    for (size, group) in [(4, &[3, 4][..]), (6, &[4, 5, 6])] {
        let mut cluster = Cluster::new(size.into()).with(size).await;
        cluster.replace(group, SECOND).await;
        cluster.assert_outside(group, UnreachedReason::TableFull, LIMIT).await;
    }
}

#[tokio::test(start_paused = true)]
async fn member_whose_members_are_dead_names_the_cause() {
    let mut cluster = Cluster::new(3).with(3).await;
    cluster.replace(&[3], 600 * SECOND).await;
    let members = cluster.node(3).members();
    assert!(members.is_isolated() && members.live_count() == 1, "{members:?}");
    cluster.assert_outside(&[3], UnreachedReason::TableFull, LIMIT).await;
}

#[tokio::test(start_paused = true)]
async fn outside_member_refuses_force_leave() {
    let mut cluster = Cluster::new(3).with(3).await;
    cluster.replace(&[3], SECOND).await;
    sleep(LIMIT).await;
    let mut events = cluster.node(1).events();
    let refusal = cluster.node(3).force_leave("n2", false).await.unwrap_err();
    assert!(matches!(refusal, ForceLeaveError::Refused(RemovalError::Rejected { .. })));
    assert!(refusal.to_string().contains("its member table is full"), "{refusal}");

    cluster.node(21).leave().await.unwrap();
    cluster.assert_return(3).await;
    sleep(LIMIT).await;
    while let Some(EventItem::Event(event)) = events.try_next() {
        assert!(event.name != "n2" || event.state != Some(MemberState::Left), "{event:?}");
    }
    cluster.node(3).force_leave("n2", false).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn rejected_newcomer_refuses_force_leave() {
    let mut cluster = Cluster::new(2).with(2).await;
    cluster.start(3, "n3").await;
    sleep(SECOND).await;
    let refusal = cluster.node(3).force_leave("n2", false).await.unwrap_err();
    assert!(matches!(refusal, ForceLeaveError::Refused(RemovalError::Rejected { .. })));
}

#[tokio::test(start_paused = true)]
async fn rejected_restart_trusts_no_former_member() {
    let (mut cluster, folder) = (Cluster::new(3).with(2).await, tempfile::tempdir().unwrap());
    let network = cluster.network.clone();
    let start = |boot_epoch| {
        let options = Options { boot_epoch, ..Options::lan() };
        builder(&network, 3).options(options).data_dir(folder.path()).spawn()
    };
    let first = start(1).await.unwrap();
    alive(&first, 3).await;
    first.stop_for_restart().await.unwrap();
    cluster.replace(&[3], SECOND).await;
    let node = start(2).await.unwrap();
    for _ in 0..10 {
        sleep(LIMIT).await;
        let (info, members) = (node.info().await.unwrap(), node.members());
        assert!(!info.ready && (members.live_count() == 1 || members.is_isolated()), "{info:?}");
    }
    cluster.node(21).leave().await.unwrap();
    node.joined().await.unwrap();
    assert!(!node.members().is_isolated());
}

#[tokio::test(start_paused = true)]
async fn one_misconfigured_peer_puts_nobody_outside() {
    for (size, wrong, max_members) in [(2, 1, 1), (2, 2, 1), (3, 1, 1), (3, 3, 2), (5, 5, 2)] {
        let mut cluster = Cluster::new(100).with(size).await;
        cluster.max_members = max_members;
        cluster.start(wrong, &format!("n{wrong}")).await;
        for _ in 0..120 {
            sleep(SECOND).await;
            for number in (1..=size).filter(|it| *it != wrong) {
                let info = cluster.info(number).await;
                assert_eq!((info.ready, info.unreached), (true, None), "{number} of {size}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn idle_cluster_opens_no_stream() {
    for size in [2, 3, 8, sized(9, 25)] {
        // Watches are renewed every few minutes.
        let cluster = Cluster { has_watches: false, ..Cluster::new(100) }.with(size).await;
        let streams = cluster.network.total_traffic().streams;
        sleep(sized(120, 600) * SECOND).await;
        assert_eq!(cluster.network.total_traffic().streams, streams, "{size} members");
    }
}
