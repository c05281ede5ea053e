//! A node's statement of how well it knows its cluster, which comes with each page of heads.

/// A node's own knowledge of its cluster. The numbers are those on the wire.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// It has no doubt, but is too new to confirm anything.
    #[default]
    New = 0,
    /// It has the keys of all members that it lists, and knows of no others.
    Complete = 1,
    /// It may reach only a part of its cluster.
    Stale = 2,
    /// It has restarted, and awaits members that may only be late.
    Waiting = 3,
}

/// A node's standing on the wire.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Claim<'a> {
    pub(crate) standing: Standing,
    /// The number of the sender's live members.
    pub(crate) members: usize,
    /// Their hash, if the sender confirms that the members without keys have none. Otherwise 0.
    pub(crate) view: u64,
    /// The origin of a doubt that the sender only shares. Otherwise empty.
    pub(crate) origin: &'a str,
}
