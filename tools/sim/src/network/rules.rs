//! Faults between groups of hosts. Any number of them can overlap, and each ends on its own.

use std::collections::BTreeMap;
use std::time::Duration;

use swim_core::Time;
use swim_core::engine::MemberIdx;

use crate::node::Via;

/// Longest wait in the queue of a slow link. Further datagrams are dropped, and TCP slows down.
const QUEUE: Duration = Duration::from_millis(200);
/// Size of the headers of a packet on a slow link, in bytes.
const HEADERS: u32 = 40;

/// The packets that a firewall stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocols {
    /// Datagrams and streams.
    Both,
    /// Only datagrams.
    Udp,
    /// Only streams.
    Tcp,
    /// All that goes to the receiver's port. Answers on open streams pass.
    Port,
}

impl Protocols {
    /// Returns true if the firewall stops packets that travel in this way.
    pub fn has(self, via: Via) -> bool {
        match self {
            Self::Both => true,
            Self::Udp => via == Via::Datagram,
            Self::Tcp => via != Via::Datagram,
            Self::Port => via != Via::Answer,
        }
    }
}

/// The effect of a rule on a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The packet is dropped.
    Drop(Protocols),
    /// The packet is dropped, and a new connection is refused. A rejected datagram looks like a
    /// dropped one, because an agent's socket gets no ICMP errors.
    Reject(Protocols),
    /// This percentage of the packets is lost.
    Loss(u8),
    /// The packet takes this much longer.
    Delay(Duration),
    /// All packets of the rule share a link with this many kilobits a second.
    Rate(u32),
}

/// A fault of the packets from some hosts to others.
#[derive(Debug, Clone)]
pub struct Rule {
    from: Vec<bool>,
    to: Vec<bool>,
    /// The effect on these packets.
    pub effect: Effect,
    /// When a slow link has sent all waiting datagrams, and all waiting packets.
    busy_until: [Time; 2],
}

impl Rule {
    /// Creates a rule. `from` and `to` have a flag for each host.
    pub fn new(from: Vec<bool>, to: Vec<bool>, effect: Effect) -> Self {
        Self { from, to, effect, busy_until: [Time::ZERO; 2] }
    }

    /// Returns true if the rule applies to packets between these hosts.
    pub fn has_path(&self, from: MemberIdx, to: MemberIdx) -> bool {
        self.from[from.0 as usize] && self.to[to.0 as usize]
    }

    /// Puts a packet on a slow link. Returns its delay, or `None` if it is dropped.
    fn enqueue(&mut self, now: Time, via: Via, sending: Duration) -> Option<Duration> {
        let [datagrams, all] = &mut self.busy_until;
        let mut waited = all.since(now);
        if via == Via::Datagram {
            if datagrams.since(now) > QUEUE {
                return None;
            }
            *datagrams = now.max(*datagrams) + sending;
            // The rest of the streams' data waits at its senders.
            waited = waited.min(QUEUE);
        }
        *all = now.max(*all) + sending;
        Some(waited + sending)
    }
}

/// The rules in force, under numbers that the caller chooses.
#[derive(Debug, Clone, Default)]
pub struct Rules(BTreeMap<usize, Vec<Rule>>);

impl Rules {
    /// Starts the rules of one fault.
    pub fn insert(&mut self, number: usize, rules: Vec<Rule>) {
        self.0.insert(number, rules);
    }

    /// Ends the rules of one fault.
    pub fn remove(&mut self, number: usize) {
        self.0.remove(&number);
    }

    fn effects(&self, from: MemberIdx, to: MemberIdx) -> impl Iterator<Item = Effect> {
        self.0.values().flatten().filter(move |it| it.has_path(from, to)).map(|it| it.effect)
    }

    /// Returns the share of the packets that pass.
    pub(super) fn passing(&self, from: MemberIdx, to: MemberIdx, via: Via) -> f64 {
        let share = |effect| match effect {
            Effect::Drop(protocols) | Effect::Reject(protocols) if protocols.has(via) => 0.0,
            Effect::Loss(percent) => 1.0 - f64::from(percent) / 100.0,
            _ => 1.0,
        };
        self.effects(from, to).map(share).product()
    }

    pub(crate) fn is_refusing(&self, from: MemberIdx, to: MemberIdx) -> bool {
        self.effects(from, to).any(|it| matches!(it, Effect::Reject(of) if of.has(Via::Stream)))
    }

    /// Returns the further delay of a packet, or `None` if a full queue drops it.
    pub(super) fn delay(
        &mut self,
        now: Time,
        from: MemberIdx,
        to: MemberIdx,
        via: Via,
        bytes: u32,
    ) -> Option<Duration> {
        let mut delay = Duration::ZERO;
        for rule in self.0.values_mut().flatten() {
            let is_on_path = rule.has_path(from, to);
            match rule.effect {
                // The handshake goes there and back before the data.
                Effect::Delay(more) if via == Via::Stream => {
                    delay +=
                        more * (2 * u32::from(is_on_path) + u32::from(rule.has_path(to, from)));
                }
                Effect::Delay(more) if is_on_path => delay += more,
                Effect::Rate(kilobits) if is_on_path => {
                    let sending = Duration::from_millis(8) * (bytes + HEADERS) / kilobits;
                    delay += rule.enqueue(now, via, sending)?;
                }
                _ => {}
            }
        }
        Some(delay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: MemberIdx = MemberIdx(0);
    const B: MemberIdx = MemberIdx(1);

    fn from_a_to_b(effects: &[Effect]) -> Rules {
        let rule = |&effect| vec![Rule::new(vec![true, false], vec![false, true], effect)];
        Rules(effects.iter().map(rule).enumerate().collect())
    }

    #[test]
    fn overlapping_rules_end_on_their_own() {
        let mut rules = from_a_to_b(&[Effect::Reject(Protocols::Tcp), Effect::Loss(50)]);
        assert_eq!([Via::Datagram, Via::Stream].map(|via| rules.passing(A, B, via)), [0.5, 0.0]);
        assert!(rules.is_refusing(A, B) && !rules.is_refusing(B, A));
        rules.remove(0);
        assert_eq!(
            [rules.passing(A, B, Via::Stream), rules.passing(B, A, Via::Stream)],
            [0.5, 1.0]
        );
    }

    #[test]
    fn slow_link_drops_datagrams_and_queues_streams() {
        let mut rules = from_a_to_b(&[Effect::Rate(80)]);
        let mut millis = |via| rules.delay(Time::ZERO, A, B, via, 960).map(|it| it.as_millis());
        assert_eq!([Via::Datagram; 4].map(&mut millis), [Some(100), Some(200), Some(300), None]);
        assert_eq!(millis(Via::Answer), Some(400));
    }
}
