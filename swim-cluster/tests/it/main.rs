//! Tests of the library, most of them on virtual time over a network in memory.
#![forbid(unsafe_code)]

mod admission;
mod allowed_networks;
mod amplification;
mod awaited_members;
mod balancers;
mod bursts;
mod clones;
mod cluster;
#[cfg(feature = "conformance")]
mod conformance;
#[cfg(feature = "conformance")]
mod conformance_datagrams;
mod connections;
mod coordination;
#[cfg(feature = "kv")]
mod delivery;
mod dns;
mod encrypted_traffic;
mod equal_seeds;
mod events;
mod examples;
mod failed_members;
mod firewalls;
mod forged_updates;
mod handlers;
mod handles;
mod insider;
mod insider_powers;
mod isolation;
mod joined;
mod joining;
mod keys;
#[cfg(feature = "kv")]
mod kv;
#[cfg(feature = "kv")]
mod kv_large;
#[cfg(feature = "kv")]
mod kv_members;
#[cfg(feature = "kv")]
mod kv_model;
#[cfg(feature = "kv")]
mod kv_synced;
#[cfg(feature = "kv")]
mod kv_zones;
mod leader;
mod leave;
mod links;
mod mdns;
mod own_thread;
mod packets;
#[cfg(feature = "kv")]
mod paths;
mod proxies;
mod rate_limits;
mod reachability;
mod replay;
mod requests;
mod restarts;
mod reused_addresses;
mod round_trip;
mod seeds;
mod several_addresses;
mod shortages;
mod signatures;
mod slow_readers;
mod sockets;
mod state;
mod streams;
mod streams_only;
mod successors;
mod support;
mod transport_identity;
mod unknown_peers;
mod user_events;
mod verdicts;
mod withheld_views;
