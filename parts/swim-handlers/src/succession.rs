//! Decides which handler takes over the waiting events of a former one, at a reload or a restart.
//!
//! Handlers have no names, so an edit looks like a removal and an addition.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::filter::Handler;
use crate::script;

/// The parts by which a handler is recognized. It has no secret of the command.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Traits {
    filters: BTreeSet<String>,
    pub(super) script: String,
    /// FNV-1a of the command. It is stored, so it must be the same in all releases.
    command: u64,
}

impl Traits {
    pub(super) fn of(handler: &Handler) -> Self {
        let mut filters = BTreeSet::from_iter(handler.filter_texts());
        if filters.is_empty() {
            filters.insert("*".to_owned());
        }
        let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        let command = handler.command.bytes().fold(0xcbf2_9ce4_8422_2325, step);
        Self { filters, script: script::name(&handler.command).to_owned(), command }
    }
}

/// The signs that two handlers are the same, the surest one first.
const SIGNS: [fn(&Traits, &Traits) -> bool; 4] = [
    |old, new| old.filters == new.filters && old.command == new.command,
    |old, new| old.command == new.command,
    |old, new| old.filters == new.filters && old.script == new.script,
    |old, new| old.filters == new.filters,
];

/// Returns the index in `new` for each of `old`. No handler succeeds two, or it would run twice for
/// an event that both had.
pub(super) fn successors(old: &[Traits], new: &[Traits]) -> Vec<Option<usize>> {
    let (mut successors, mut free) = (vec![None; old.len()], Vec::from_iter(0..new.len()));
    for is_same in SIGNS {
        for (old, successor) in old.iter().zip(&mut successors).filter(|(_, it)| it.is_none()) {
            let found = free.iter().position(|index| is_same(old, &new[*index]));
            *successor = found.map(|at| free.remove(at));
        }
    }
    successors
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filter::handler;

    #[test]
    fn most_similar_handler_is_the_successor() {
        let traits = |list: &str| {
            Vec::from_iter(list.split(';').map(|it| Traits::of(&handler(it).unwrap())))
        };
        for (old, new, expected) in [
            ("user=a", "query=b;user=c", vec![Some(1)]),
            ("user,query=a", "json,query,user=b", vec![Some(0)]),
            ("a", "json=b", vec![Some(0)]),
            ("user=a", "user=b;user,query=a", vec![Some(1)]),
            ("user=a;user=b", "user=b -v;user=a -v", vec![Some(1), Some(0)]),
            ("user=a 1;user=a 2", "user=a 2", vec![None, Some(0)]),
            ("user:x=a", "user:y=a -v", vec![None]),
        ] {
            assert_eq!(successors(&traits(old), &traits(new)), expected, "{old} to {new}");
        }
    }
}
