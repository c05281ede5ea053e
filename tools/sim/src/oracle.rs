//! Records declared deaths, and whether the member was really down.

use std::collections::{BTreeMap, BTreeSet};

use swim_core::engine::{Change, MemberIdx};
use swim_core::{Incarnation, MemberState, Time};

use crate::node::{Io, Node};
use crate::world::{Condition, Moment, Observer};

/// Declaration of a member's death by a node.
#[derive(Debug, Clone, Copy)]
pub struct Death {
    /// Time of the declaration.
    pub now: Time,
    /// Node that declared the death.
    pub at: MemberIdx,
    /// Member that was declared dead.
    pub of: MemberIdx,
    /// Condition of the declaring node.
    pub observer: Condition,
    /// Condition of the declared member.
    pub subject: Condition,
    /// Number of the incident, which the declarations of all nodes about one death share.
    pub incident: u64,
}

impl Death {
    /// Returns true if the declared member was running without a fault.
    pub fn is_false(&self) -> bool {
        self.subject == Condition::Up
    }
}

/// Returns the number of incidents that these declarations are about.
pub fn incidents<'a>(deaths: impl Iterator<Item = &'a Death>) -> u64 {
    deaths.map(|death| death.incident).collect::<BTreeSet<_>>().len() as u64
}

/// Groups the reports about one incarnation of a member. A count of the reports themselves would
/// multiply each mistake of a protocol that gossips it by the size of the cluster.
#[derive(Debug, Default)]
struct Incidents {
    count: u64,
    numbers: BTreeMap<(u32, Incarnation), u64>,
}

impl Incidents {
    /// Returns the number of the incident that a report starts or repeats.
    fn report(&mut self, change: &Change) -> u64 {
        *self.numbers.entry((change.member.0, change.incarnation)).or_insert_with(|| {
            self.count += 1;
            self.count
        })
    }

    /// A node can withdraw its report without a new incarnation. The next report is then a new one.
    fn withdraw(&mut self, change: &Change) {
        self.numbers.remove(&(change.member.0, change.incarnation));
    }
}

/// Records the deaths and suspicions of a run.
#[derive(Debug, Default)]
pub struct Oracle {
    /// All declared deaths.
    pub deaths: Vec<Death>,
    /// Number of times that a live member became Suspect in a view.
    pub suspicions: u64,
    suspected: Incidents,
    died: Incidents,
    /// Members that take part in an anomaly, whose deaths are not false.
    anomalous: Vec<bool>,
}

impl Oracle {
    /// Deletes all records.
    pub fn clear(&mut self) {
        self.deaths.clear();
        self.suspicions = 0;
        (self.suspected, self.died) = Default::default();
    }

    /// Returns the number of suspicions, each counted once however many views had it.
    pub fn suspicion_incidents(&self) -> u64 {
        self.suspected.count
    }

    /// Sets the members that take part in an anomaly, even between two faults.
    pub fn set_anomalous(&mut self, nodes: &[MemberIdx]) {
        self.anomalous.clear();
        for node in nodes {
            let at = node.0 as usize;
            if self.anomalous.len() <= at {
                self.anomalous.resize(at + 1, false);
            }
            self.anomalous[at] = true;
        }
    }

    /// Returns true if the member takes part in an anomaly.
    pub fn is_anomalous(&self, node: MemberIdx) -> bool {
        self.anomalous.get(node.0 as usize).copied().unwrap_or(false)
    }

    /// Returns the deaths of running members outside the anomaly.
    pub fn false_deaths(&self) -> impl Iterator<Item = &Death> {
        self.deaths.iter().filter(|death| death.is_false() && !self.is_anomalous(death.of))
    }

    /// Returns those of them that nodes outside the anomaly declared.
    pub fn false_deaths_by_healthy(&self) -> impl Iterator<Item = &Death> {
        self.false_deaths().filter(|death| !self.is_anomalous(death.at))
    }
}

impl<N: Node> Observer<N> for Oracle {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, _: &N, io: &Io<N::Packet>) {
        for change in &io.changes {
            match change.new {
                Some(MemberState::Suspect) => {
                    self.suspicions += 1;
                    self.suspected.report(change);
                }
                Some(MemberState::Alive) => match change.old {
                    Some(MemberState::Suspect) => self.suspected.withdraw(change),
                    Some(MemberState::Dead) => self.died.withdraw(change),
                    _ => {}
                },
                Some(MemberState::Dead) if change.old != Some(MemberState::Dead) => {
                    let of = change.member;
                    let observer = moment.truth.of(at).condition;
                    let subject = moment.truth.of(of).condition;
                    let (now, incident) = (moment.now, self.died.report(change));
                    self.deaths.push(Death { now, at, of, observer, subject, incident });
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use swim_core::Reason;
    use swim_core::engine::Cause;

    use super::*;

    fn about(member: u32, incarnation: Incarnation) -> Change {
        let (member, cause) = (MemberIdx(member), Cause { by: None, reason: Reason::Rumor });
        Change { member, old: None, hidden: false, new: None, incarnation, cause }
    }

    #[test]
    fn reports_of_one_incarnation_are_one_incident() {
        let mut incidents = Incidents::default();
        let reports = [about(1, 7), about(2, 7), about(1, 8), about(1, 7)];
        assert_eq!(reports.map(|it| incidents.report(&it)), [1, 2, 3, 1]);
        incidents.withdraw(&about(1, 7));
        assert_eq!(incidents.report(&about(1, 7)), 4);
    }
}
