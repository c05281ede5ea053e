//! Seeds, joins, and the addresses and names of newcomers.

mod balancers;
mod bursts;
mod clones;
mod dns;
mod joined;
mod many_addresses;
mod mdns;
mod outside;
mod reachability;
mod reused_addresses;
mod seeds;
mod several_addresses;
mod silent_seeds;
mod under_way;
mod unknown_key;
