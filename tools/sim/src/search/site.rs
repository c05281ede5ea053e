//! The hosts of a run: they configure their members as the agent does, keep their data directories,
//! and record their events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use swim_core::engine::MemberIdx;
use swim_core::internal::FormerRun;
use swim_core::{MemberState, Time};
use swim_kv::{Limits, Replicator};
use swim_node::stored::{Change, Stored};
use swim_node::{Config, Event, Reply, RequestError, RequestId};

use super::history::{History, Listing, Process, Request};
use super::schedule::{Action, Comeback, Ending, Schedule, Work};
use super::work::number_of;
use crate::node::Io;
use crate::nodes::identity::{address, member_at, name, shared_seal};
use crate::nodes::whole::{FIRST_TIME, WholeNode, WirePacket};
use crate::rng::SimRng;
use crate::world::{Moment, Observer};

/// Number of calls without progress of the time that show a busy loop.
const BUSY_LOOP: u32 = 1_000_000;

struct Host {
    name: String,
    /// The system time at the start of the run.
    clock: Duration,
    stored: Stored,
    /// The user events that its runs have received, as a node with handlers records them.
    events: FormerRun,
    /// The places of the open requests in the record of the process.
    requests: BTreeMap<RequestId, usize>,
}

/// The state of all hosts, outside of their processes.
pub(super) struct Site<'a> {
    schedule: &'a Schedule,
    hosts: Vec<Host>,
    rng: SimRng,
    pub(super) history: History,
    /// The members that have finished their leave, and whose processes are to end now.
    pub(super) stopped: Vec<MemberIdx>,
    last_call: Time,
    simultaneous_calls: u32,
}

impl<'a> Site<'a> {
    pub(super) fn new(schedule: &'a Schedule, mut rng: SimRng) -> Self {
        let cluster = &schedule.cluster;
        let host = |host| Host {
            name: name(host),
            clock: FIRST_TIME + cluster.skew.mul_f64(rng.unit()),
            stored: Stored::default(),
            events: FormerRun::default(),
            requests: BTreeMap::new(),
        };
        Self {
            schedule,
            hosts: cluster.hosts().map(host).collect(),
            rng,
            history: History {
                hosts: cluster.hosts().map(|_| Vec::new()).collect(),
                ..History::default()
            },
            stopped: Vec::new(),
            last_call: Time::ZERO,
            simultaneous_calls: 0,
        }
    }

    pub(super) fn name(&self, host: MemberIdx) -> &str {
        &self.hosts[host.0 as usize].name
    }

    /// Gives a host that has not started yet the name of another one.
    pub(super) fn copy_name(&mut self, host: MemberIdx, owner: MemberIdx) {
        self.hosts[host.0 as usize].name = self.name(owner).to_owned();
        self.history.namesakes.insert(host);
    }

    /// Creates the next process of a host.
    pub(super) fn spawn(&mut self, now: Time, host: MemberIdx, comeback: Comeback) -> WholeNode {
        let index = host.0 as usize;
        let boot = self.history.hosts[index].len() as u32 + 1;
        if comeback != Comeback::Stored {
            self.hosts[index].stored = Stored::default();
            self.hosts[index].events = FormerRun::default();
        }
        if comeback == Comeback::Successor {
            self.hosts[index].name = format!("{}-{boot}", name(host));
        }
        let mut node = WholeNode::with_config(self.config(now, host), boot);
        node.handler_time = self.schedule.cluster.handler_time;
        if let Some(max) = self.schedule.cluster.monitors {
            node.limit_monitors(max);
        }
        let members = node.core().members();
        let stored_deaths = members.failed().map(|member| Listing {
            at: now,
            name: member.name.clone(),
            host: member_at(member.address),
            incarnation: 0,
            state: Some(MemberState::Dead),
            reason: None,
            by: None,
        });
        self.history.hosts[index].push(Process {
            host,
            name: members.local().name.clone(),
            incarnations: vec![members.local().incarnation],
            started: now,
            comeback,
            ended: None,
            began_leave: None,
            listings: stored_deaths.collect(),
            marks: Vec::new(),
            removals: Vec::new(),
            received: BTreeMap::new(),
            requests: Vec::new(),
            events: Vec::new(),
            answers: BTreeSet::new(),
        });
        node
    }

    fn config(&mut self, now: Time, host: MemberIdx) -> Config {
        let Schedule { cluster, steps } = self.schedule;
        let Host { name, clock, stored, events, .. } = &mut self.hosts[host.0 as usize];
        let started = UNIX_EPOCH + *clock + now.since(Time::ZERO);
        let mut config = Config::new(name.as_str(), address(host), started);
        config.secret = Some(u128::from(self.rng.fork()).to_le_bytes());
        config.seeds =
            self.schedule.seeds_of(host).iter().map(|&it| address(it).to_string()).collect();
        config.tolerate_pause = Some(cluster.tolerate_pause);
        if let Some(max) = cluster.max_members {
            config.max_members = max as usize;
        }
        config.links = !cluster.without_links.contains(&host);
        // Requests are on in the library, and off in the program.
        config.requests =
            steps.iter().any(|it| matches!(it.action, Action::Work(Work::Request, _)));
        config.optional_extensions.push(Box::new(Replicator::new(Limits::default())));
        if cluster.zones > 0 {
            config.metadata.insert("zone".to_owned(), format!("z{}", host.0 % cluster.zones));
        }
        config.seal = cluster.is_encrypted.then(|| shared_seal(&config.cluster));
        stored.epoch = config.boot_epoch().max(stored.epoch + 1);
        stored.set_events(events.clone());
        events.epochs.push(stored.epoch);
        events.has_stopped = false;
        config.stored = Some(stored.clone());
        config
    }

    pub(super) fn record_end(&mut self, now: Time, host: MemberIdx, ending: Ending) {
        self.process(host).ended = Some((now, ending));
        self.hosts[host.0 as usize].requests.clear();
    }

    pub(super) fn record_request(&mut self, host: MemberIdx, id: RequestId, request: Request) {
        let place = self.process(host).requests.len();
        self.process(host).requests.push(request);
        self.hosts[host.0 as usize].requests.insert(id, place);
    }

    fn record_response(
        &mut self,
        host: MemberIdx,
        id: RequestId,
        result: Result<u64, RequestError>,
    ) {
        let place = self.hosts[host.0 as usize].requests.remove(&id).expect("a request ends once");
        self.process(host).requests[place].result = Some(result);
    }

    pub(super) fn has_open_requests(&self) -> bool {
        self.hosts.iter().any(|host| !host.requests.is_empty())
    }

    pub(super) fn process(&mut self, host: MemberIdx) -> &mut Process {
        self.history.hosts[host.0 as usize].last_mut().expect("the host has started")
    }

    fn record_work(&mut self, now: Time, host: MemberIdx, payload: &[u8]) {
        self.process(host).received.entry(number_of(payload)).or_default().push(now);
    }

    fn store(&mut self, host: MemberIdx, change: Change) {
        let Host { stored, events, .. } = &mut self.hosts[host.0 as usize];
        match change {
            Change::Member { name, place } => drop(stored.members.insert(name, place)),
            Change::Overlay(overlay) => stored.overlay = overlay,
            Change::EventClock(clock) => stored.event_clock = stored.event_clock.max(clock),
            Change::StartOfEvents(ltime) => {
                events.complete_above = events.complete_above.max(Some(ltime));
            }
            other => panic!("the simulator cannot store {other:?}"),
        }
    }
}

impl Observer<WholeNode> for Site<'_> {
    fn node_called(
        &mut self,
        moment: Moment<'_>,
        at: MemberIdx,
        node: &WholeNode,
        io: &Io<WirePacket>,
    ) {
        let now = moment.now;
        self.simultaneous_calls =
            if now == self.last_call { self.simultaneous_calls + 1 } else { 0 };
        self.last_call = now;
        assert!(self.simultaneous_calls < BUSY_LOOP, "{} is in a busy loop at {now}", at.0);
        let incarnation = node.core().protocol().local_member().incarnation;
        if self.process(at).incarnations.last() != Some(&incarnation) {
            self.process(at).incarnations.push(incarnation);
        }
        for event in &io.events {
            match event {
                Event::Member(event) => self.process(at).listings.push(Listing {
                    at: now,
                    name: event.name.clone(),
                    host: member_at(event.address),
                    incarnation: event.incarnation,
                    state: event.state,
                    reason: Some(event.reason),
                    by: event.by.clone(),
                }),
                Event::User(event) => {
                    let events = &mut self.hosts[at.0 as usize].events;
                    assert!(
                        events.delivered.insert(event.arrival().id),
                        "{} gets an event twice",
                        at.0
                    );
                    events.latest = events.latest.max(event.ltime);
                    self.record_work(now, at, &event.payload);
                }
                Event::Query(query) => self.record_work(now, at, &query.event.payload),
                Event::Reply(_, Reply::Answer { from, payload }) => {
                    let is_first =
                        self.process(at).answers.insert((number_of(payload), from.clone()));
                    assert!(is_first, "{} gets an answer of {from} twice", at.0);
                }
                Event::Request(request) => self.record_work(now, at, &request.payload),
                Event::Response(id, result) => {
                    self.record_response(at, *id, result.clone().map(|it| number_of(&it)));
                }
                Event::Store(change) => self.store(at, change.clone()),
                Event::Stopped => {
                    self.hosts[at.0 as usize].events.has_stopped = true;
                    self.stopped.push(at);
                }
                _ => {}
            }
        }
    }
}
