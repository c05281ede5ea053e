//! All integration tests in one program, which links once. Allocations are counted per thread, so
//! parallel tests do not disturb each other.

mod agent_allocations;
mod allocations;
mod joins;
mod memory;
mod nodes;
mod own_services;
mod profiles;
mod registrations;
mod seal_allocations;
mod services;
mod support;
