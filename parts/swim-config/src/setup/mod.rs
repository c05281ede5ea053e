//! `swim init` and `swim invite`, which put a host into an encrypted cluster.

mod config_file;
mod folders;
pub mod init;
pub mod invitation;
pub mod invite;
mod keyring;
mod own_seed;
mod paste;
mod running_agent;
