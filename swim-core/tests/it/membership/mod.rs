//! Membership: joins, leaves, merging of updates and name conflicts.

mod events;
mod force_leave;
mod forged_leaves;
mod incarnation_limit;
mod join;
mod leave;
mod merge;
mod merge_properties;
mod name_conflict;
mod records;
mod replacement;
mod reserved_keys;
mod restart;
