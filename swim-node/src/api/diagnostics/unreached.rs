//! Why another member does not reach or accept this node.

use std::fmt;
use std::net::SocketAddr;

use swim_core::UnreachedReason;

/// The reason why a member does not reach or accept this node, and what to do about it. `Display`
/// writes both.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unreached {
    /// Address of the member.
    pub member: SocketAddr,
    /// Advertised address of this node.
    pub advertise_addr: SocketAddr,
    /// Address at which the member lists a node of this name. The same as `advertise_addr`, unless
    /// the reason is a name conflict.
    pub listed_addr: SocketAddr,
    /// The reason.
    pub reason: UnreachedReason,
}

impl Unreached {
    /// Returns the settings that can remove the cause, separated by commas.
    #[doc(hidden)]
    pub fn setting(&self) -> Option<&'static str> {
        match self.reason {
            UnreachedReason::NoAnswer => Some("advertise"),
            UnreachedReason::AddressNotAllowed => Some("advertise,allow"),
            UnreachedReason::TableFull => Some("max_members"),
            UnreachedReason::NameConflict => Some("name"),
            _ => None,
        }
    }

    /// Returns the reason and what to do. `member` is the subject of the sentence.
    pub(crate) fn describe(&self, member: &str) -> String {
        let advertised = self.advertise_addr;
        match self.reason {
            UnreachedReason::NoAnswer => format!(
                "{member} gets no answer from this agent at the advertised address {advertised}: \
                 set `advertise` to one that the other members reach, and open its port for UDP \
                 and TCP, also in the outgoing firewall of that member"
            ),
            UnreachedReason::AddressNotAllowed => format!(
                "{member} does not allow the advertised address {advertised}: set `advertise` to \
                 another one, or add its network to `allow` there"
            ),
            UnreachedReason::ClockAhead => format!(
                "{member} rejects this agent, because the clocks of the two hosts are or were \
                 decades apart: set the clocks, and restart the agents"
            ),
            UnreachedReason::TableFull => format!(
                "{member} rejects this agent, because its member table is full: raise \
                 `max_members` there"
            ),
            UnreachedReason::NameConflict => format!(
                "{member} lists another agent with the name of this one at {}, and this one is at \
                 {advertised}: change one of the names with `name`",
                self.listed_addr
            ),
            _ => format!("{member} rejects this agent: its log has the reason"),
        }
    }
}

impl fmt::Display for Unreached {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.describe(&self.member.to_string()))
    }
}
