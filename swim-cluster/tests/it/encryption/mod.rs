//! Encrypted traffic, and its keys.

mod insider;
mod invited;
mod keys;
mod missed_rotation;
mod plaintext;
mod replay;
mod traffic;
mod wrong_key;
