//! The bytes that the work of a run needs. Deadlines and the bound on traffic follow from them.

use std::ops::Range;

use crate::history::{Event, History, RECOVERY, Record, Violation};
use crate::plan::{END, Kind, Member, Millis, SECOND};

/// Time in which a small change reaches all members of a cluster without faults.
const SPREAD: Millis = SECOND;
/// The same with slow or long links. A change can wait at a member that passes it on.
const RELAY: Millis = 15 * SECOND;
/// The same if packets are lost. A member compares its copies with a random peer every ten seconds.
const REPAIR: Millis = 30 * SECOND;
/// The bytes of keys that a member publishes in a second.
const PUBLISH_RATE: u64 = 500_000;
/// The bytes that a stream carries within the delay of its link.
const WINDOW: u64 = 64 * 1024;
/// Bytes of the key of a service.
const SERVICE: usize = 100;
/// Allowance for membership and comparisons, for each member.
const BYTES_PER_SECOND: u64 = 1_000;
/// Allowance for repetitions.
const COPIES: u64 = 2;

pub(super) struct Load<'a> {
    history: &'a History,
    /// Each with its sender. Any member may be the one that passes keys on.
    transfers: Vec<(Millis, Option<Member>, u64)>,
}

impl<'a> Load<'a> {
    pub(super) fn new(history: &'a History) -> Self {
        let (plan, mut transfers) = (&history.plan, Vec::new());
        let (peers, mut sizes) = (plan.members - 1, vec![0; plan.members]);
        for Record { at, member, event } in &history.records {
            let mut add = |sender, bytes: usize| transfers.push((*at, sender, bytes as u64));
            let services = SERVICE * (1 + if *member == 0 { plan.more_services } else { 0 });
            match event {
                Event::Started => {
                    sizes[*member] = services;
                    add(None, services * peers + sizes.iter().sum::<usize>());
                }
                Event::Wrote { bytes, keys, .. } => {
                    let values = keys.values().flatten().map(|value| value.len);
                    sizes[*member] = services + values.sum::<usize>();
                    add(None, bytes * peers);
                }
                Event::Asked { call, .. } => {
                    add(Some(*member), call.len);
                    add(Some(call.to), call.answer_len);
                }
                _ => {}
            }
        }
        Self { history, transfers }
    }

    /// Returns the longest delay of these members in this time.
    pub(super) fn delay(&self, members: &[Member], time: &Range<Millis>) -> Millis {
        let delay = |kind| if let Kind::Delay(delay) = kind { delay } else { 0 };
        self.history.faults_on(members, time).map(delay).fold(self.history.plan.delay, Millis::max)
    }

    /// Returns how long the links of these members need for all that is theirs to send in this
    /// time, or that may remain from before.
    pub(super) fn transfer_time(&self, members: &[Member], time: &Range<Millis>) -> Millis {
        let bytes_since = |start: Millis| -> u64 {
            let all = self.transfers.iter().filter(|(at, ..)| (start..=time.end).contains(at));
            let own = all.filter(|(_, sender, _)| sender.is_none_or(|it| members.contains(&it)));
            own.map(|(.., bytes)| bytes).sum()
        };
        let backlog = bytes_since(time.start.saturating_sub(RECOVERY));
        let at_rate = |kind| match kind {
            Kind::Slow { bits_per_second } => 8 * backlog * SECOND / bits_per_second,
            _ => 0,
        };
        let windows = bytes_since(time.start.saturating_sub(SECOND)) / WINDOW;
        let at_rate = self.history.faults_on(members, time).map(at_rate).max();
        at_rate.unwrap_or(0) + windows * self.delay(members, time)
    }

    /// Returns when a change of keys must have passed from one member to another. Returns `None` if
    /// an outage of either intervenes, or if the run ends first.
    pub(super) fn deadline(&self, members: [Member; 2], at: Millis) -> Option<Millis> {
        let recent = self.history.before(members[0], at).take_while(|it| at < it.at + 3 * SECOND);
        let written = recent.map(|it| match it.event {
            Event::Wrote { bytes, .. } => bytes as u64,
            _ => 0,
        });
        let published = at + written.sum::<u64>() * SECOND / PUBLISH_RATE;
        let after = |wait| published + wait + self.transfer_time(&members, &(at..at + wait));
        let mut deadline = after(SPREAD);
        if self.history.faults(&(at..deadline)).next().is_some() {
            deadline = after(RELAY);
        }
        if self.history.faults(&(at..deadline)).any(|fault| !fault.kind.is_lossless()) {
            deadline = after(REPAIR);
        }
        let has_outage = self.history.faults_on(&members, &(at..deadline)).any(Kind::is_outage);
        (!has_outage && deadline <= END).then_some(deadline)
    }

    pub(super) fn check_bytes(&self, found: &mut Vec<Violation>) {
        let needed: u64 = self.transfers.iter().map(|(.., bytes)| bytes).sum();
        let idle = BYTES_PER_SECOND * self.history.plan.members as u64 * END / SECOND;
        let (sent, bound) = (self.history.traffic.sent_bytes, idle + COPIES * needed);
        if sent > bound {
            let text = format!("{sent} bytes were sent for {needed} bytes of work, above {bound}");
            found.push(Violation {
                kind: "too many bytes",
                time: 0..END,
                members: Vec::new(),
                text,
            });
        }
    }
}
