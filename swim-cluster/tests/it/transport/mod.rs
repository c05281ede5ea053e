//! Packets, links and requests over transports, and the conformance test.

#[cfg(feature = "conformance")]
mod address_book;
#[cfg(feature = "conformance")]
mod conformance;
#[cfg(feature = "conformance")]
mod conformance_datagrams;
mod connections;
mod dropped_requests;
mod full_queue;
mod links;
mod packets;
#[cfg(feature = "kv")]
mod paths;
mod requests;
mod slow_handlers;
mod sockets;
