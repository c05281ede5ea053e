//! The fields of Consul's registrations that have no effect in swim.
//!
//! Nomad and Ansible register a service again whenever it reads back differently.

use serde::{Deserialize, Serialize};

/// It is part of a service, but neither of its JSON nor of its published record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Echo {
    /// `EnableTagOverride`. Only a write to the catalog of Consul's servers overrides tags.
    pub(crate) tag_override: bool,
    /// `Weights.Warning`, if it differs from the weight.
    pub(crate) warning_weight: Option<u16>,
}
