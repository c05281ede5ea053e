//! Finds the differences between two versions of a sorted list.

use std::cmp::Ordering;
use std::sync::Arc;

use super::{Position, SharedList};

/// The progress of a walk through two versions of a list.
#[derive(Debug, Clone, Copy, Default)]
pub struct Comparison {
    old: Position,
    new: Position,
}

impl Comparison {
    /// Returns the old and the new form of the next item that may have changed. An item that was
    /// added or removed has only one.
    pub fn next<'a, T: Clone>(
        &mut self,
        old: &'a SharedList<T>,
        new: &'a SharedList<T>,
        compare: impl Fn(&T, &T) -> Ordering,
    ) -> Option<(Option<&'a T>, Option<&'a T>)> {
        while self.skip_shared_part(old, new) {}
        let (before, after) = pair(old.get(self.old), new.get(self.new), compare)?;
        if before.is_some() {
            self.old = old.after(self.old);
        }
        if after.is_some() {
            self.new = new.after(self.new);
        }
        Some((before, after))
    }

    /// Skips the rest of a shared group, or a shared chunk. Returns false if there is neither.
    fn skip_shared_part<T: Clone>(&mut self, old: &SharedList<T>, new: &SharedList<T>) -> bool {
        let Self { old: from, new: to } = *self;
        if from.item > 0 || to.item > 0 {
            return false;
        }
        // Only the pointers are compared: reading a shared group would miss the processor's cache.
        if from.chunk == to.chunk && is_same(old.groups.get(from.group), new.groups.get(to.group)) {
            self.old = Position::start_of(from.group + 1);
            self.new = Position::start_of(to.group + 1);
        } else if is_same(old.chunk(from), new.chunk(to)) {
            self.old = old.after_chunk(from);
            self.new = new.after_chunk(to);
        } else {
            return false;
        }
        true
    }
}

fn is_same<T>(one: Option<&Arc<T>>, other: Option<&Arc<T>>) -> bool {
    one.zip(other).is_some_and(|(one, other)| Arc::ptr_eq(one, other))
}

/// Takes the next items of two sorted sequences. Returns the lesser one, or both if they are equal.
fn pair<'a, T>(
    old: Option<&'a T>,
    new: Option<&'a T>,
    compare: impl Fn(&T, &T) -> Ordering,
) -> Option<(Option<&'a T>, Option<&'a T>)> {
    let order = match (old, new) {
        (None, None) => return None,
        (Some(old), Some(new)) => compare(old, new),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
    };
    Some((old.filter(|_| order.is_le()), new.filter(|_| order.is_ge())))
}

/// Returns each item of two sorted sequences, together with its equal in the other one.
pub fn pairs<'a, T: 'a>(
    old: impl Iterator<Item = &'a T>,
    new: impl Iterator<Item = &'a T>,
    compare: impl Fn(&T, &T) -> Ordering,
) -> impl Iterator<Item = (Option<&'a T>, Option<&'a T>)> {
    let (mut old, mut new) = (old.peekable(), new.peekable());
    std::iter::from_fn(move || {
        let (before, after) = pair(old.peek().copied(), new.peek().copied(), &compare)?;
        Some((old.next_if(|_| before.is_some()), new.next_if(|_| after.is_some())))
    })
}
