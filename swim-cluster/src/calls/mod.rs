//! The calls that a handle sends to the driver, and the queries and requests that pass between the
//! driver and the user's code.

pub(crate) mod command;
pub(crate) mod handler_call;
mod handler_queues;
pub(crate) mod queries;
pub(crate) mod requests;

pub(crate) use command::Command;
