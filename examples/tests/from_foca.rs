//! The example `from_foca` reports moves, failures and isolation, on virtual time.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::{EventError, GossipAction, GossipProtocol, Options};

#[expect(dead_code, reason = "its `main`")]
#[path = "../from_foca.rs"]
mod example;

use example::Notification::{self, Isolated, MemberDown, MemberMoved, MemberUp, Reconnected};
use example::{Driver, EVENT_LIMIT};

fn addr(host: u8) -> SocketAddr {
    ([10, 0, 0, host], 7946).into()
}

struct Cluster {
    elapsed: Duration,
    /// Each driver, with the time on its clock at which the test has begun.
    drivers: BTreeMap<SocketAddr, (Driver, Instant)>,
    /// The notifications on host 1.
    notifications: Vec<Notification>,
    /// The number of user events that all hosts together have received.
    events: usize,
}

impl Cluster {
    /// Starts the members `a` to `d` on the hosts 1 to 4.
    fn new() -> Self {
        let (elapsed, drivers, notifications, events) = Default::default();
        let mut cluster = Self { elapsed, drivers, notifications, events };
        cluster.start("a", 1, 1_000);
        for (name, host) in [("b", 2), ("c", 3), ("d", 4)] {
            cluster.start(name, host, 1_000);
            assert_eq!(cluster.run(5), [MemberUp(name.into(), addr(host))]);
        }
        cluster
    }

    fn start(&mut self, name: &str, host: u8, millis: u64) {
        let options = Options { seed: Some(1), ..Options::lan() };
        let mut driver =
            Driver::new(name, addr(host), Duration::from_millis(millis), options).unwrap();
        let origin = driver.core.local_member().last_update;
        driver.core.set_time(origin + self.elapsed);
        self.drivers.insert(addr(host), (driver, origin));
        self.call(host, |core| core.bootstrap(vec![addr(1)]));
    }

    fn call(&mut self, host: u8, call: impl FnOnce(&mut GossipProtocol) -> Vec<GossipAction>) {
        let (driver, _) = self.drivers.get_mut(&addr(host)).unwrap();
        let actions = call(&mut driver.core);
        self.carry_out([(addr(host), actions)].into());
    }

    fn carry_out(&mut self, mut queue: VecDeque<(SocketAddr, Vec<GossipAction>)>) {
        while let Some((from, actions)) = queue.pop_front() {
            let (sender, _) = self.drivers.get_mut(&from).unwrap();
            if from == addr(1) {
                sender.notify(&actions, |it| self.notifications.push(it));
            }
            let is_event =
                |action: &&GossipAction| matches!(action, GossipAction::UserEvent { .. });
            self.events += actions.iter().filter(is_event).count();
            for packet in sender.datagrams(&actions) {
                if let Some((receiver, _)) = self.drivers.get_mut(&packet.to) {
                    queue.push_back((packet.to, receiver.handle_datagram(from, &packet.bytes)));
                }
            }
        }
    }

    /// Returns the notifications since the last call.
    fn run(&mut self, seconds: u32) -> Vec<Notification> {
        for _ in 0..seconds * 50 {
            self.elapsed += Duration::from_millis(20);
            let mut queue = VecDeque::new();
            for (address, (driver, origin)) in &mut self.drivers {
                let now = *origin + self.elapsed;
                driver.core.set_time(now);
                queue.push_back((*address, driver.core.handle_timeout(now)));
            }
            self.carry_out(queue);
        }
        std::mem::take(&mut self.notifications)
    }
}

#[test]
fn restart_at_another_address_is_a_move() {
    // Also within the second of the first start, and with a clock that stands still.
    for millis in [2_000, 1_001, 1_000] {
        let mut cluster = Cluster::new();
        cluster.drivers.remove(&addr(2));
        cluster.start("b", 9, millis);
        assert_eq!(cluster.run(30), [MemberMoved("b".into(), addr(9))]);
    }
}

#[test]
fn running_member_moves() {
    let mut cluster = Cluster::new();
    let moving = cluster.drivers.remove(&addr(2)).unwrap();
    cluster.drivers.insert(addr(9), moving);
    cluster.call(9, |core| core.set_address(addr(9)));
    assert_eq!(cluster.run(30), [MemberMoved("b".into(), addr(9))]);
}

#[test]
fn failed_and_leaving_members_go_down() {
    let mut cluster = Cluster::new();
    cluster.drivers.remove(&addr(2));
    assert_eq!(cluster.run(30), [MemberDown("b".into())]);
    cluster.call(3, GossipProtocol::leave);
    assert_eq!(cluster.run(1), [MemberDown("c".into())]);
}

#[test]
fn isolation_and_its_end_are_reported() {
    let mut cluster = Cluster::new();
    let others = cluster.drivers.split_off(&addr(2));
    assert_eq!(cluster.run(60), [Isolated]);
    cluster.drivers.extend(others);
    assert_eq!(cluster.run(30), [Reconnected]);
}

#[test]
fn each_accepted_event_arrives_at_once() {
    let mut cluster = Cluster::new();
    let (driver, _) = cluster.drivers.get_mut(&addr(1)).unwrap();
    let error = driver.core.send_event("e", [0; 2_000]).unwrap_err();
    assert!(matches!(error, EventError::TooLarge { limit: EVENT_LIMIT, .. }), "{error}");
    let longest = (0..2_000).rfind(|len| driver.core.check_event("e", &vec![0; *len]).is_ok());
    // Events of several senders name each other as predecessors, which takes room.
    for round in 1..=5 {
        for host in 1..=4 {
            cluster.call(host, |core| core.send_event("e", vec![0; longest.unwrap()]).unwrap());
        }
        cluster.run(1);
        assert_eq!(cluster.events, round * 4 * 4);
    }
}

#[test]
fn driver_refuses_a_wildcard_address() {
    for address in ["0.0.0.0:7950", "[::]:7950"] {
        assert!(
            Driver::new("a", address.parse().unwrap(), Duration::ZERO, Options::lan()).is_err()
        );
    }
}
