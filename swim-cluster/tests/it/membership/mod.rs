//! The member list through leaves and restarts, and what is derived from it.

mod awaited_members;
mod cluster;
mod coordination;
mod failed_members;
mod leader;
mod leave;
mod restarts;
mod standby;
pub(crate) mod state;
mod withheld_views;
