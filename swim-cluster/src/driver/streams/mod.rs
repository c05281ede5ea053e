//! Sends and receives packets by stream. The side that opens a stream sends one packet, and answers
//! come back on it. A link stays open for further packets. Received packets go to the driver.

pub(crate) mod client;
pub(crate) mod exchange;
mod frame;
mod link_acks;
pub(crate) mod links;
mod minimum_rate;
mod other_protocol;
pub(crate) mod server;
