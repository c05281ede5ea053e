//! Runs a job on the leader.

use tokio::time::Instant;

use super::group::Group;
use super::guard::{CHECK_INTERVAL, RESTART_DELAY, START_DELAY, guarded};
use super::owner::Lost;
use super::view::GroupView;
use crate::context::tasks::{sleep_until, wait_for_change};
use crate::error::Stopped;
use crate::node::Node;
use crate::util::panics::catch_future;

/// # Run a job on one member
impl Node {
    /// Runs `job` whenever this node is the [leader](crate::Members::is_leader) of `group`. Returns
    /// only when the node has stopped.
    ///
    /// ```
    /// # use swim_cluster::{Group, Node, Stopped};
    /// # async fn send_reports() {}
    /// # async fn example(node: Node) -> Result<(), Stopped> {
    /// node.lead(Group::of(5), send_reports).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The job starts half a second after the lead. The lead is checked before each poll of the
    /// job's future, which is dropped at the first doubt. If the job returns or panics, it starts
    /// again after a second.
    ///
    /// The other members do not notice if you drop this call. To pass the job on, put the node in
    /// [standby](Self::set_standby), or leave.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn lead<F: Future<Output = ()>>(
        &self,
        group: Group,
        mut job: impl FnMut() -> F,
    ) -> Result<(), Stopped> {
        let (size, stable_for) = (group.size, group.stable_for);
        let mut view = GroupView::new(self, group);
        let mut check = || {
            view.check()?;
            if view.members().is_leader(stable_for, size) { Ok(()) } else { Err(Lost::Moved(None)) }
        };
        let mut changes = self.outputs.members.clone();
        let mut delay = START_DELAY;
        loop {
            let round = async {
                sleep_until(&self.context, Instant::now() + delay).await;
                catch_future(async { job().await }).await
            };
            let watch = async {
                while wait_for_change(&self.context, &mut changes, CHECK_INTERVAL).await.is_ok() {}
                Lost::Stopped
            };
            match guarded(round, &mut check, watch).await {
                Ok(_) => delay = RESTART_DELAY,
                Err(_) => {
                    delay = START_DELAY;
                    wait_for_change(&self.context, &mut changes, CHECK_INTERVAL).await?;
                }
            }
        }
    }
}
