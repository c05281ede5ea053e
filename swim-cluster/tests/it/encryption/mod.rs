//! Encrypted traffic, and its keys.

mod insider;
mod keys;
mod replay;
mod traffic;
