//! [`Capacity`]: what all checks of a catalog share.

/// The descriptors and threads of all checks of a catalog.
#[derive(Debug, Default)]
pub(crate) struct Capacity {}
