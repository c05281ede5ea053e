//! Sets and ends the standby of this node.
//!
//! All members must count a member's wait for the lead from the same moment. Gossip carries only the
//! latest record, so the end of a brief standby leaves a mark for those that have missed its start.

use std::time::Instant;

use swim_core::internal::StandbyMark;

use crate::env::Env;

/// The last standby that was set at run time.
#[derive(Debug)]
pub(crate) struct Standby {
    /// The number of members that get an update at once. In a cluster this small, none misses one.
    fanout: usize,
    /// When it began, and the mark from before it.
    began: Option<(Instant, StandbyMark)>,
}

impl Standby {
    pub(crate) fn new(fanout: usize) -> Self {
        Self { fanout, began: None }
    }

    pub(crate) fn set(&mut self, env: &mut Env, is_on: bool) {
        let before = env.protocol.local_record().standby_mark();
        if is_on == (before == StandbyMark::On) {
            return;
        }
        let mut mark = StandbyMark::None;
        if is_on {
            (mark, self.began) = (StandbyMark::On, Some((env.now, before)));
        } else if let Some((began, former)) = self.began.take()
            && env.now < began + env.protocol.probe_interval()
            && env.protocol.cluster_size() > self.fanout + 1
        {
            mark = StandbyMark::Ended(former == StandbyMark::Ended(false));
        }
        env.actions.extend(env.protocol.set_standby_mark(mark));
    }
}
