//! Sets the standby of a node.

use crate::error::Stopped;
use crate::node::Node;

/// # Standby
impl Node {
    /// Sets whether the node is in standby. It is then alive and counts for a quorum, but owns no
    /// keys of the [ring](crate::Members::ring) and does not [lead](crate::Members::leader). Start
    /// [in standby](crate::NodeBuilder::standby) until your program is ready, and set it again to
    /// drain.
    ///
    /// This node's own snapshot shows the change when the call returns, and those of the others a
    /// moment later, in [`is_standby`](crate::MemberInfo::is_standby). Watches wake for it, but it
    /// causes no event and is never stored. Afterwards, the node waits for `stable_for` before it
    /// takes the lead from another member. If all others are in standby, it leads at once. A
    /// [leave](Self::leave) that has begun keeps the standby.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn set_standby(&self, is_standby: bool) -> Result<(), Stopped> {
        self.call(move |core, now| core.set_standby(now, is_standby)).await
    }
}
