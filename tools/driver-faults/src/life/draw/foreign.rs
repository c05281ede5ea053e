//! Draws the plans in which some seeds lead to another cluster, which rejects all agents.

use rand::RngExt as _;

use super::{Draft, MINUTE};
use crate::life::plan::{Ending, ForeignCluster, address};
use crate::plan::SECOND;

const FOREIGN_SUBNET: usize = 200;
/// Added to the numbers of members, so that the names differ.
const OTHER_NAMES: usize = 100;

impl Draft {
    pub(super) fn draw_foreign_seeds(&mut self) {
        self.form_cluster(&[2, 3, 3, 4, 5]);
        let is_full = self.random.random_ratio(1, 3);
        let names = self.hosts.iter().map(|it| it.member + if is_full { OTHER_NAMES } else { 0 });
        let members = Vec::from_iter(names.map(|it| (it, address(it, FOREIGN_SUBNET))));
        for life in self.hosts.iter_mut().chain(&mut self.plan.lives) {
            if !life.seeds.is_empty() {
                life.seeds.extend(members.iter().map(|(_, address)| address));
            }
        }
        let forming = self.now..self.now + 3 * SECOND;
        self.plan.foreign = Some(ForeignCluster { members, is_full, forming });
        self.wait(3 * MINUTE);

        for _ in 0..self.random.random_range(0..3) {
            let host = self.random.random_range(0..self.hosts.len());
            let ending =
                self.pick(&[Ending::Leave, Ending::Pause, Ending::Crash, Ending::PowerOff]);
            self.stop(&[host], ending);
            self.start(&[host]);
            self.wait(2 * MINUTE);
        }
        self.now += 2 * MINUTE;
    }
}
