//! Named timers in a [`Cluster`], which drives such a node with `tick` and `handle_timer`.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use swim_core::{GossipAction, Mechanisms, Options, Timers};

use super::Cluster;

/// The name under which a call of `tick` is scheduled and recorded.
pub(crate) const TICK: &str = "tick";

/// Returns the options of `GossipProtocol::new`. That constructor takes a random seed and the
/// system's clock, so a cluster that must replay its run passes these options to the builder.
pub(crate) fn prototype() -> Options {
    let mechanisms = Mechanisms { stream_ping: false, ..Mechanisms::all() };
    Options { timers: Timers::Named, coordinates: false, mechanisms, ..Options::default() }
}

/// One call of `tick` or `handle_timer`.
#[derive(Debug)]
pub(crate) struct Fired {
    pub(crate) name: String,
    /// The recipient of each message that the call has returned.
    pub(crate) sent_to: Vec<SocketAddr>,
}

/// The timers of one node, in microseconds.
pub(super) struct NamedTimers {
    due: BTreeMap<String, u64>,
    tick_interval: u64,
}

impl NamedTimers {
    pub(super) fn new(first_tick: u64, tick_interval: u64) -> Self {
        Self { due: [(TICK.to_owned(), first_tick)].into(), tick_interval }
    }

    /// Sets a timer, in place of one with the same name.
    pub(super) fn schedule(&mut self, name: String, at: u64) {
        self.due.insert(name, at);
    }

    pub(super) fn next(&self) -> Option<u64> {
        self.due.values().copied().min()
    }

    /// Takes the earliest timer, if it is due.
    fn take_due(&mut self, now: u64) -> Option<String> {
        let (name, _) = self.due.iter().filter(|(_, at)| **at <= now).min_by_key(|(_, at)| **at)?;
        let name = name.clone();
        self.due.remove(&name);
        if name == TICK {
            self.schedule(name.clone(), now + self.tick_interval);
        }
        Some(name)
    }
}

impl Cluster {
    /// Fires the earliest timer of a node, if it is due.
    pub(super) fn fire_named_timer(&mut self, node: usize) {
        let now = self.clock.micros();
        let Some(name) = self.node_mut(node).timers.as_mut().and_then(|it| it.take_due(now)) else {
            return self.note_wake(node);
        };
        let mut sent_to = Vec::new();
        self.act(node, |protocol| {
            let actions = if name == TICK { protocol.tick() } else { protocol.handle_timer(&name) };
            for action in &actions {
                if let GossipAction::Send { to, .. } = action {
                    sent_to.push(*to);
                }
            }
            actions
        });
        self.fired.push(Fired { name, sent_to });
    }
}
