//! Runs a job on the leader.

use std::sync::Mutex;

use tokio::time::Instant;

use super::group::Group;
use super::guard::{RESTART_DELAY, START_DELAY, guarded};
use super::view::{GroupView, Inputs};
use crate::context::tasks::sleep_until;
use crate::error::Stopped;
use crate::node::Node;
use crate::util::lock;
use crate::util::panics::catch_future;

/// # Run a job on one member
impl Node {
    /// Runs `job` whenever this node leads the members that make this call with `group`. Returns
    /// only when the node has stopped.
    ///
    /// ```
    /// # use swim_cluster::{Group, Node, Stopped};
    /// # async fn send_reports() {}
    /// # async fn example(node: Node) -> Result<(), Stopped> {
    /// node.lead(Group::of(5).named("reports"), send_reports).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The lead goes to the [first stable member by name](crate::Members::is_leader). In a
    /// [named](Group::named) group, it then stays there while that member is healthy.
    ///
    /// The job starts half a second after the lead. The lead is checked before each poll of the
    /// job's future, which is dropped at the first doubt. If the job returns or panics, it starts
    /// again after a second.
    ///
    /// To pass the job on, drop this call, put the node in [standby](Self::set_standby), or leave.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn lead<F: Future<Output = ()>>(
        &self,
        group: Group,
        mut job: impl FnMut() -> F,
    ) -> Result<(), Stopped> {
        let mut inputs = Inputs::new(self, &group);
        let view = Mutex::new(GroupView::new(self, group, None));
        let mut delay = START_DELAY;
        loop {
            wait_until(true, &view, &mut inputs).await?;
            let round = async {
                sleep_until(&self.context, Instant::now() + delay).await;
                catch_future(async { job().await }).await
            };
            let check = || if lock(&view).check_lead() { Ok(()) } else { Err(()) };
            // The next wait reports a stop.
            let watch = async { _ = wait_until(false, &view, &mut inputs).await };
            let has_ended = guarded(round, check, watch).await.is_ok();
            delay = if has_ended { RESTART_DELAY } else { START_DELAY };
        }
    }
}

/// Waits until this node leads, or until it does not.
async fn wait_until(
    leads: bool,
    view: &Mutex<GroupView>,
    inputs: &mut Inputs,
) -> Result<(), Stopped> {
    loop {
        let (is_leader, wait) = lock(view).check_lead_until();
        if is_leader == leads {
            return Ok(());
        }
        inputs.changed(wait).await?;
    }
}
