//! Tests that a restarted agent finds its cluster again, whichever members it knows. Virtual time.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::support::{addr, alive, builder, cluster, options, sized, spawn, sweep};
use swim_cluster::{EventItem, Node};
use swim_core::{MemberState, Options};
use swim_transport::Network;
use tokio::time::sleep;

/// Starts the seed again, without any known members.
async fn again(network: &Network) -> Node {
    let options = Options { boot_epoch: 2, ..options(77) };
    builder(network, 1).options(options).spawn().await.expect("an agent")
}

#[tokio::test(start_paused = true)]
async fn restarted_seed_is_found_by_other_members() {
    let network = Network::new();
    let mut agents = cluster(&network, 3).await;
    // Until all joins have ended and no gossip is left.
    sleep(Duration::from_secs(sized(120, 600))).await;
    agents.remove(0).leave().await.unwrap();
    agents.push(again(&network).await);
    sleep(Duration::from_secs(15)).await;
    for agent in &agents {
        assert_eq!(agent.members().count(MemberState::Alive), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn quickly_restarted_seed_knows_all_within_seconds() {
    for count in [2, sized(5, 10)] {
        let network = Network::new();
        let mut agents = cluster(&network, count).await;
        // Until all joins have ended and no gossip is left.
        sleep(Duration::from_secs(120)).await;
        agents.remove(0).abort().await;
        let seed = again(&network).await;
        sleep(Duration::from_secs(10)).await;
        assert_eq!(seed.members().count(MemberState::Alive), usize::from(count));
    }
}

#[tokio::test(start_paused = true)]
async fn joining_through_a_restarted_seed_reaches_the_cluster() {
    let network = Network::new();
    let mut agents = cluster(&network, 4).await;
    // Until all joins have ended and no gossip is left.
    sleep(Duration::from_secs(sized(120, 600))).await;
    agents.remove(0).abort().await;
    // The newcomer joins the seed before another member pings the seed.
    agents.push(again(&network).await);
    agents.push(spawn(&network, 5).await);
    alive(agents.last().unwrap(), 2).await;
    for agent in &agents {
        alive(agent, 5).await;
    }
}

/// Returns the number of user events that an agent has delivered.
fn delivered_events(agent: &Node) -> usize {
    let mut events = agent.events_with_backlog(512);
    let all = std::iter::from_fn(|| events.try_next());
    all.filter(|item| matches!(item, EventItem::User(_))).count()
}

#[tokio::test(start_paused = true)]
async fn restarted_seed_delivers_no_old_events() {
    for leaves in [false, true] {
        let network = Network::new();
        let mut agents = cluster(&network, 3).await;
        for _ in 0..20 {
            agents[1].send_event("deploy", "").await.unwrap();
        }
        sleep(Duration::from_secs(60)).await;
        let seed = agents.remove(0);
        match leaves {
            true => seed.leave().await.unwrap(),
            false => seed.abort().await,
        }
        let seed = again(&network).await;
        alive(&seed, 3).await;
        sleep(Duration::from_secs(120)).await;
        agents[1].send_event("next", "").await.unwrap();
        sleep(Duration::from_secs(5)).await;
        assert_eq!(delivered_events(&seed), 1, "leaves: {leaves}");
    }
}

/// Small random generator that yields the same histories on every machine.
struct Chance(u64);

impl Chance {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % end
    }

    fn agent(&mut self) -> u8 {
        1 + self.below(AGENTS.into()) as u8
    }
}

const AGENTS: u8 = 6;

/// Cluster of which only some agents run at a time.
struct History {
    network: Network,
    seeds: Vec<u8>,
    agents: BTreeMap<u8, Node>,
    lives: u32,
    log: Vec<String>,
}

impl History {
    async fn start(&mut self, number: u8) {
        self.lives += 1;
        let seeds = self.seeds.iter().filter(|&&seed| seed != number);
        let builder = builder(&self.network, number)
            .join(seeds.map(|&seed| addr(seed).to_string()))
            .options(Options { boot_epoch: self.lives, ..options(self.lives.into()) });
        self.agents.insert(number, builder.spawn().await.expect("an agent"));
        self.log.push(format!("n{number} starts"));
    }

    /// Applies a random change to an agent or to the network.
    async fn go_on(&mut self, chance: &mut Chance) {
        let (one, other) = (chance.agent(), chance.agent());
        if !self.agents.contains_key(&one) {
            return self.start(one).await;
        }
        let what = chance.below(8);
        match what {
            0 | 1 => self.agents.remove(&one).unwrap().abort().await,
            2 => self.agents.remove(&one).unwrap().leave().await.unwrap(),
            3 => {
                let apart: Vec<u8> = (1..=AGENTS).filter(|_| chance.below(2) == 1).collect();
                for (a, b) in (1..=AGENTS).flat_map(|a| (1..a).map(move |b| (a, b))) {
                    if apart.contains(&a) != apart.contains(&b) {
                        self.network.cut(addr(a), addr(b));
                    }
                }
            }
            4 => self.network.heal_all(),
            5 => self.network.cut_one_way(addr(one), addr(other)),
            // The call fails for a stopped agent and for the agent itself, which does no harm.
            6 => drop(self.agents[&one].force_leave(format!("n{other}"), false).await),
            _ => {
                self.agents.remove(&one).unwrap().abort().await;
                self.start(one).await;
            }
        }
        self.log.push(format!("{what}: n{one}, n{other}"));
    }

    fn is_whole(&self) -> bool {
        let all = |agent: &Node| agent.members().count(MemberState::Alive) == usize::from(AGENTS);
        self.agents.len() == usize::from(AGENTS) && self.agents.values().all(all)
    }
}

#[tokio::test(start_paused = true)]
async fn random_restarts_and_partitions_end_in_one_cluster() {
    for seed in sweep(0..8) {
        let mut chance = Chance(seed);
        let mut history = History {
            network: Network::new(),
            seeds: (1..=1 + chance.below(2) as u8).collect(),
            agents: BTreeMap::new(),
            lives: 0,
            log: Vec::new(),
        };
        for number in 1..=AGENTS {
            history.start(number).await;
        }
        sleep(Duration::from_secs(20)).await;
        for _ in 0..=chance.below(11) {
            history.go_on(&mut chance).await;
            let pause = [0, 50, 300, 2_000, 8_000, 100_000][chance.below(6) as usize];
            sleep(Duration::from_millis(pause)).await;
        }
        history.network.heal_all();
        for number in 1..=AGENTS {
            if !history.agents.contains_key(&number) {
                history.start(number).await;
            }
        }
        let mut seconds = 0;
        while !history.is_whole() {
            assert!(seconds < 600, "history {seed}: {:#?}", history.log);
            sleep(Duration::from_secs(5)).await;
            seconds += 5;
        }
        for agent in history.agents.into_values() {
            agent.abort().await;
        }
    }
}
