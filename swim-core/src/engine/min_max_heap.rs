//! A min-max heap (Atkinson, Sack, Santoro, Strothotte 1986) whose entries can be removed by
//! handle.
//!
//! A broadcast queue sends its smallest entries, and drops the greatest when it is full. It must
//! not allocate in steady state, which rules out a `BTreeMap`. Lazy deletion would let the heap
//! grow without bound.

use std::cmp::Ordering;
use std::hint::select_unpredictable;

/// Identifies an entry until it is removed. Later uses have no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Handle {
    slot: u32,
    generation: u32,
}

#[derive(Debug, Clone)]
struct Slot<V> {
    value: V,
    /// Place in `order`, or [`FREE`].
    place: u32,
    /// Number of the push that filled the slot. It invalidates handles of earlier entries in the
    /// slot.
    generation: u32,
}

const FREE: u32 = u32::MAX;

impl Handle {
    /// Returns the slot without its generation, for records that have no room for both. The record
    /// must drop the slot when the entry is removed.
    pub(crate) fn slot(self) -> u32 {
        self.slot
    }
}

/// Values by key, with access to the smallest and the greatest key.
#[derive(Debug, Clone)]
pub(crate) struct Heap<K, V> {
    slots: Vec<Slot<V>>,
    /// Keys and slots in the order of the tree. On even levels, no key is greater than the keys
    /// below it. On odd levels, no key is smaller than the keys below it.
    order: Vec<(K, u32)>,
    free: Vec<u32>,
    /// Number of pushes so far.
    generation: u32,
}

impl<K, V> Default for Heap<K, V> {
    fn default() -> Self {
        Self { slots: Vec::new(), order: Vec::new(), free: Vec::new(), generation: 0 }
    }
}

impl<K: Copy + Ord, V: Copy> Heap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.order.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    /// Frees the memory of an empty heap that has held at least `entries`.
    pub(crate) fn free_if_empty(&mut self, entries: usize) {
        if self.is_empty() && self.slots.len() >= entries {
            *self = Self { generation: self.generation, ..Self::default() };
        }
    }

    /// Adds an entry. O(log n).
    pub(crate) fn push(&mut self, key: K, value: V) -> Handle {
        let place = self.order.len() as u32;
        self.generation = self.generation.wrapping_add(1);
        let entry = Slot { value, place, generation: self.generation };
        let slot = if let Some(slot) = self.free.pop() {
            self.slots[slot as usize] = entry;
            slot
        } else {
            self.slots.push(entry);
            self.slots.len() as u32 - 1
        };
        self.order.push((key, slot));
        self.rise(place as usize);
        Handle { slot, generation: self.generation }
    }

    /// The entry with the smallest key.
    pub(crate) fn peek(&self) -> Option<(K, V)> {
        self.at(0)
    }

    /// Takes the entry with the smallest key. O(log n).
    pub(crate) fn pop(&mut self) -> Option<(K, V)> {
        let (_, slot) = *self.order.first()?;
        Some(self.take(slot))
    }

    /// Removes an entry; `None` if it was removed before. O(log n).
    pub(crate) fn remove(&mut self, handle: Handle) -> Option<V> {
        self.is_held(handle).then(|| self.take(handle.slot).1)
    }

    /// The entry at a place in the tree. The one with the smallest key is at 0.
    pub(crate) fn at(&self, place: usize) -> Option<(K, V)> {
        let (key, slot) = *self.order.get(place)?;
        Some((key, self.slots[slot as usize].value))
    }

    /// All entries, in no order. O(n).
    #[cfg(feature = "model")]
    pub(crate) fn entries(&self) -> impl Iterator<Item = (K, V)> + '_ {
        self.order.iter().map(|&(key, slot)| (key, self.slots[slot as usize].value))
    }

    pub(crate) fn get(&self, handle: Handle) -> Option<(K, V)> {
        let entry = self.slots.get(handle.slot as usize)?;
        self.is_held(handle).then(|| (self.key_at(entry.place as usize), entry.value))
    }

    /// Changes all keys in a way that keeps their order. O(n).
    pub(crate) fn map_keys(&mut self, change: impl Fn(K) -> K) {
        self.order.iter_mut().for_each(|(key, _)| *key = change(*key));
    }

    pub(crate) fn value_mut(&mut self, handle: Handle) -> Option<&mut V> {
        self.is_held(handle).then(|| &mut self.slots[handle.slot as usize].value)
    }

    /// The handle of the entry in `slot`, if there is one.
    pub(crate) fn handle(&self, slot: u32) -> Option<Handle> {
        let entry = self.slots.get(slot as usize)?;
        (entry.place != FREE).then_some(Handle { slot, generation: entry.generation })
    }

    fn is_held(&self, handle: Handle) -> bool {
        self.slots
            .get(handle.slot as usize)
            .is_some_and(|entry| entry.place != FREE && entry.generation == handle.generation)
    }

    fn take(&mut self, slot: u32) -> (K, V) {
        let entry = &mut self.slots[slot as usize];
        let place = entry.place as usize;
        entry.place = FREE;
        let value = entry.value;
        self.free.push(slot);
        let (key, _) = self.order.swap_remove(place);
        if place < self.order.len() {
            // The last entry has filled the gap, and may belong above or below it.
            self.put(place, self.order[place]);
            self.rise(place);
            self.sink(place);
        }
        (key, value)
    }

    pub(crate) fn key_at(&self, place: usize) -> K {
        self.order[place].0
    }

    #[inline]
    fn put(&mut self, place: usize, (key, slot): (K, u32)) {
        self.order[place] = (key, slot);
        self.slots[slot as usize].place = place as u32;
    }

    #[inline]
    fn swap(&mut self, a: usize, b: usize) {
        let (at_a, at_b) = (self.order[a], self.order[b]);
        self.put(a, at_b);
        self.put(b, at_a);
    }

    /// Returns true if the entry at `a` belongs above the one at `b`. `on_top` is `Less` if the
    /// smaller key belongs above, and `Greater` if the greater one does.
    fn is_above(&self, a: usize, b: usize, on_top: Ordering) -> bool {
        self.key_at(a).cmp(&self.key_at(b)) == on_top
    }

    /// Moves the entry at `place` up to where it belongs.
    fn rise(&mut self, place: usize) {
        if place == 0 {
            return;
        }
        let parent = (place - 1) / 2;
        let on_top = on_top_at(place);
        // The parent's level has the opposite order. The entry rises along one kind of level only.
        if self.is_above(place, parent, on_top.reverse()) {
            self.swap(place, parent);
            self.rise_by_two(parent, on_top.reverse());
        } else {
            self.rise_by_two(place, on_top);
        }
    }

    /// Moves the entry at `place` up from grandparent to grandparent, whose levels have its order.
    fn rise_by_two(&mut self, mut place: usize, on_top: Ordering) {
        let entry = self.order[place];
        while place > 2 {
            let grandparent = (place - 3) / 4;
            if entry.0.cmp(&self.key_at(grandparent)) != on_top {
                break;
            }
            self.put(place, self.order[grandparent]);
            place = grandparent;
        }
        self.put(place, entry);
    }

    /// Moves the entry at `place` down to where it belongs.
    fn sink(&mut self, mut place: usize) {
        let on_top = on_top_at(place);
        while let Some(next) = self.highest_below(place, on_top) {
            if !self.is_above(next, place, on_top) {
                break;
            }
            self.swap(next, place);
            let is_child = next <= 2 * place + 2;
            if is_child {
                break;
            }
            // The entry has skipped a level of the opposite order, and may belong on that level.
            let between = (next - 1) / 2;
            if self.is_above(between, next, on_top) {
                self.swap(between, next);
            }
            place = next;
        }
    }

    /// Returns the place of the child or grandchild that belongs highest in the order `on_top`.
    fn highest_below(&self, place: usize, on_top: Ordering) -> Option<usize> {
        let start = 4 * place + 3;
        if let Some([a, b, c, d]) = self.order.get(start..start + 4) {
            // Selects one of four grandchildren without branches, which are often mispredicted.
            let best = |x: (K, usize), y: (K, usize)| {
                select_unpredictable((y.0 < x.0) == on_top.is_lt(), y, x)
            };
            let left = best((a.0, start), (b.0, start + 1));
            let right = best((c.0, start + 2), (d.0, start + 3));
            return Some(best(left, right).1);
        }
        // Each child belongs below its own children, so a child is a candidate only if it is a
        // leaf. The leaves are the second half of the tree.
        let leaves = (2 * place + 1).max(self.len() / 2)..(2 * place + 3).min(self.len());
        let grandchildren = (4 * place + 3)..(4 * place + 7).min(self.len());
        let mut best = None;
        for range in [leaves, grandchildren] {
            for place in range {
                if best.is_none_or(|best| self.is_above(place, best, on_top)) {
                    best = Some(place);
                }
            }
        }
        best
    }

    /// The entry with the greatest key. O(1).
    pub(crate) fn greatest(&self) -> Option<(K, V)> {
        // Either the root is the only entry, or one of its children is the greatest.
        let place = (0..self.len().min(3)).max_by_key(|&place| self.key_at(place))?;
        self.at(place)
    }
}

/// Returns whether the smaller key belongs on top (`Less`, on even levels) or the greater one.
#[inline]
fn on_top_at(place: usize) -> Ordering {
    if (place + 1).ilog2().is_multiple_of(2) { Ordering::Less } else { Ordering::Greater }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::SwimRng;

    #[test]
    fn heap_behaves_like_a_sorted_list() {
        let mut rng = SwimRng::new(7);
        let mut heap = Heap::default();
        let mut model: Vec<((usize, u32), Handle)> = Vec::new();
        for step in 0..20_000u32 {
            match rng.below(5) {
                0..=2 => {
                    let key = (rng.below(50), step);
                    model.push((key, heap.push(key, step)));
                }
                3 if !model.is_empty() => {
                    let (key, handle) = model.swap_remove(rng.below(model.len()));
                    assert_eq!(heap.remove(handle), Some(key.1));
                    assert_eq!(heap.remove(handle), None, "a handle works once");
                }
                _ => {
                    let least = model.iter().map(|(key, _)| *key).min();
                    let greatest = model.iter().map(|m| m.0).max();
                    assert_eq!(heap.greatest().map(|(key, _)| key), greatest);
                    assert_eq!(heap.pop().map(|(key, _)| key), least);
                    model.retain(|(key, _)| Some(*key) != least);
                }
            }
            assert_eq!(heap.len(), model.len());
        }
    }

    #[test]
    fn old_handle_is_invalid_after_memory_is_freed() {
        let mut heap = Heap::default();
        let old = heap.push(1, 'a');
        heap.pop();
        heap.free_if_empty(2);
        assert_eq!(heap.slots.len(), 1, "a small heap keeps its memory");
        heap.free_if_empty(1);
        let new = heap.push(2, 'b');
        assert_eq!((heap.get(old), heap.remove(old)), (None, None));
        assert_eq!(heap.get(new), Some((2, 'b')));
    }

    #[test]
    fn mapped_keys_stay_in_order() {
        let (mut rng, mut heap) = (SwimRng::new(3), Heap::default());
        let mut keys: Vec<_> = (0..200).map(|_| rng.below(1_000)).collect();
        keys.iter().for_each(|&key| _ = heap.push(key, ()));
        heap.map_keys(|key| key + 7);
        keys.sort_unstable();
        for key in keys {
            assert_eq!(heap.pop().map(|(key, ())| key), Some(key + 7));
        }
    }

    #[test]
    fn old_handle_does_not_reach_reused_slot() {
        let mut heap = Heap::default();
        let old = heap.push(1, 'a');
        heap.pop();
        let new = heap.push(2, 'b');
        assert_eq!(heap.remove(old), None);
        assert_eq!(heap.get(new), Some((2, 'b')));
    }
}
