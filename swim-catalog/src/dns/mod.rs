//! A DNS server for the catalog, by UDP and TCP. It does not recurse.
//!
//! | name | records |
//! |---|---|
//! | `[TAG.]NAME.service.swim` | A, AAAA and SRV of the healthy instances |
//! | `_NAME._tcp[.service].swim` | the same, but never a CNAME record |
//! | `MEMBER.node.swim` | A or AAAA of a member, also of a dead one until it is removed or another takes its address |
//! | `HEX.addr.swim` | the address with these digits, as the target of an SRV record |
//! | `ns.swim` | the address at which the server was asked |
//!
//! As in Consul, the name of the cluster may stand before the domain: `web.service.dc1.swim`. The
//! `node` and `addr` targets of the answer then have it too.

mod hosts;
mod instances;
mod names;
mod rate_limit;
mod reply;
mod resolver;
mod responder;
mod server;
mod socket;

pub use names::Domain;
pub use responder::{Carrier, Responder};
pub use server::Server;
