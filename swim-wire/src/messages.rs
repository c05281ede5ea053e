//! The decoded messages of one packet.

use std::borrow::Cow;
use std::ops::Range;

use swim_core::{
    Accusation, GossipMessage, MemberId, MessageRef, Notice, Signature, UpdateRef, Updates,
    UserNotice,
};

/// A longer list frees its memory, as after the view of a large cluster. Datagrams have shorter
/// ones.
const KEPT: usize = 128;

/// The messages of one packet. Names, updates and metadata are borrowed from the packet, and only
/// rare kinds of messages are copied.
///
/// [`recycle`](Self::recycle) reuses the memory for the next packet. Decoding then does not
/// allocate.
#[derive(Debug, Default)]
pub struct Messages<'p> {
    entries: Vec<Entry<'p>>,
    /// The updates of all messages.
    updates: Vec<UpdateRef<'p>>,
}

#[derive(Debug)]
pub(crate) enum Entry<'p> {
    /// A message without updates, whose content is elsewhere.
    Borrowed(MessageRef<'p>),
    /// A message with updates, and their place in [`Messages::updates`].
    Updates(UpdatesOf<'p>, Range<usize>),
    /// A message without updates.
    Owned(GossipMessage),
}

/// The kind of a message with updates.
#[derive(Debug)]
pub(crate) enum UpdatesOf<'p> {
    Gossip,
    Sync,
    Delta { wanted: Cow<'p, [u32]> },
}

impl<'p> From<&'p [GossipMessage]> for Messages<'p> {
    fn from(messages: &'p [GossipMessage]) -> Self {
        let mut borrowed = Self::default();
        messages.iter().for_each(|message| borrowed.push(message.into()));
        borrowed
    }
}

/// Returns an empty list that reuses the memory of another one. The two types must have the same
/// size.
fn reuse<T, U>(list: Vec<T>) -> Vec<U> {
    list.into_iter().filter_map(|_| None).collect()
}

impl<'p> Messages<'p> {
    /// Returns the messages in their order.
    pub fn iter(&self) -> impl Iterator<Item = MessageRef<'_>> {
        self.entries.iter().map(|entry| entry.message(&self.updates))
    }

    /// Returns the number of messages.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns true if there is no message.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the number of updates in all messages.
    #[inline]
    pub fn update_count(&self) -> usize {
        let count = |entry: &Entry<'_>| match entry {
            Entry::Updates(_, range) => range.len(),
            _ => 0,
        };
        self.entries.iter().map(count).sum()
    }

    /// Removes all messages.
    #[inline]
    pub fn clear(&mut self) {
        self.entries.clear();
        self.updates.clear();
    }

    /// Appends a message without a copy of its names and metadata.
    pub fn push(&mut self, message: MessageRef<'p>) {
        let (of, updates) = match message {
            MessageRef::Gossip { updates } => return self.push_gossip(updates.iter()),
            MessageRef::Sync { members } => (UpdatesOf::Sync, members),
            MessageRef::Delta { updates, wanted } => {
                (UpdatesOf::Delta { wanted: wanted.into() }, updates)
            }
            _ => return self.entries.push(Entry::Borrowed(message)),
        };
        self.push_updates(of, updates.iter());
    }

    /// Appends a `Gossip`, for codecs that decode its updates one by one. Other kinds with updates
    /// are rare: copy them, and [`push`](Self::push) the copy.
    pub fn push_gossip(&mut self, updates: impl IntoIterator<Item = UpdateRef<'p>>) {
        self.push_updates(UpdatesOf::Gossip, updates);
    }

    fn push_updates(
        &mut self,
        of: UpdatesOf<'p>,
        updates: impl IntoIterator<Item = UpdateRef<'p>>,
    ) {
        let start = self.updates.len();
        self.updates.extend(updates);
        self.entries.push(Entry::Updates(of, start..self.updates.len()));
    }

    /// Removes the messages for which `keep` returns false. Remove an `Evidence` together with its
    /// `Gossip`, or it applies to an earlier one.
    pub fn retain(&mut self, mut keep: impl FnMut(MessageRef<'_>) -> bool) {
        let Self { entries, updates } = self;
        entries.retain(|entry| keep(entry.message(updates)));
    }

    /// Removes the updates for which `keep` returns false. It may change them, and is called once
    /// for each, in their order.
    ///
    /// An `Evidence` names updates by their index in the `Gossip` before it, so it is corrected
    /// too.
    pub fn retain_updates(&mut self, mut keep: impl FnMut(&mut UpdateRef<'p>) -> bool) {
        let Self { entries, updates } = self;
        // Indices of the updates removed from the latest `Gossip`, and its length before.
        let (mut removed, mut gossip_len) = (Vec::new(), 0);
        let mut kept = 0;
        for entry in entries {
            let Entry::Updates(of, range) = entry else {
                if !removed.is_empty() {
                    entry.correct_evidence(&removed, gossip_len);
                }
                continue;
            };
            let is_gossip = matches!(of, UpdatesOf::Gossip);
            if is_gossip {
                removed.clear();
                gossip_len = range.len();
            }
            let start = kept;
            for (index, place) in range.clone().enumerate() {
                if keep(&mut updates[place]) {
                    if kept != place {
                        updates[kept] = updates[place];
                    }
                    kept += 1;
                } else if is_gossip {
                    removed.push(index);
                }
            }
            *range = start..kept;
        }
        updates.truncate(kept);
    }

    /// Removes the user events for which `keep` returns false. It may change them.
    pub fn retain_notices(&mut self, mut keep: impl FnMut(&mut Notice<UserNotice>) -> bool) {
        for entry in &mut self.entries {
            if let Entry::Borrowed(MessageRef::Notices { notices }) = entry {
                *entry = Entry::Owned(GossipMessage::Notices { notices: notices.to_vec() });
            }
            if let Entry::Owned(GossipMessage::Notices { notices }) = entry {
                notices.retain_mut(&mut keep);
            }
        }
    }

    /// Takes out all signatures.
    #[inline]
    pub fn take_signatures(&mut self) -> Vec<Signature> {
        let mut taken = Vec::new();
        if !self.iter().any(|message| matches!(message, MessageRef::Signatures { .. })) {
            return taken;
        }
        self.retain(|message| {
            let MessageRef::Signatures { signatures } = message else { return true };
            taken.extend_from_slice(signatures);
            false
        });
        taken
    }

    /// Returns an empty list for another packet that reuses the memory of this one.
    #[inline]
    pub fn recycle<'q>(self) -> Messages<'q> {
        let mut empty = Messages { entries: reuse(self.entries), updates: reuse(self.updates) };
        empty.entries.shrink_to(KEPT);
        empty.updates.shrink_to(KEPT);
        empty
    }

    /// Appends an `Ack`.
    pub fn push_ack(&mut self, seq: u64, from: MemberId) {
        self.entries.push(Entry::Owned(GossipMessage::Ack { seq, from }));
    }

    #[inline]
    pub(crate) fn push_entry(&mut self, entry: Entry<'p>) {
        self.entries.push(entry);
    }

    /// Returns the list that the range of [`Entry::Updates`] refers to.
    pub(crate) fn updates(&mut self) -> &mut Vec<UpdateRef<'p>> {
        &mut self.updates
    }

    /// Returns the messages, and copies what they borrow.
    pub fn into_messages(self) -> Vec<GossipMessage> {
        let Self { entries, updates } = self;
        let owned = entries.into_iter().map(|entry| match entry {
            Entry::Owned(message) => message,
            entry => entry.message(&updates).to_message(),
        });
        owned.collect()
    }
}

impl Entry<'_> {
    #[inline(always)]
    fn message<'a>(&'a self, updates: &'a [UpdateRef<'a>]) -> MessageRef<'a> {
        match self {
            Entry::Borrowed(message) => *message,
            Entry::Updates(of, range) => {
                let updates = Updates::from(&updates[range.clone()]);
                match of {
                    UpdatesOf::Gossip => MessageRef::Gossip { updates },
                    UpdatesOf::Sync => MessageRef::Sync { members: updates },
                    UpdatesOf::Delta { wanted } => MessageRef::Delta { updates, wanted },
                }
            }
            Entry::Owned(message) => message.into(),
        }
    }

    /// Corrects an `Evidence` for a `Gossip` of `gossip_len` updates, from which those at the
    /// indices `removed` were removed. `removed` is ascending.
    fn correct_evidence(&mut self, removed: &[usize], gossip_len: usize) {
        let MessageRef::Evidence { ages, accusations } = self.message(&[]) else { return };
        let is_removed = |index: usize| removed.binary_search(&index).is_ok();
        // If there are more ages than updates, they belong to others. Shortened, they would seem to
        // belong to these.
        let ages = if ages.len() > gossip_len { &[] } else { ages };
        let with_index = ages.iter().enumerate().filter(|(index, _)| !is_removed(*index));
        let ages = with_index.map(|(_, age)| *age).collect();
        let correct = |accusation: &Accusation| {
            let index = usize::from(accusation.update);
            let removed_before = removed.partition_point(|&removed| removed < index);
            // At most `index`, which is a `u8`.
            let update = accusation.update - removed_before as u8;
            let is_kept = index < gossip_len && !is_removed(index);
            is_kept.then(|| Accusation { update, ..accusation.clone() })
        };
        let accusations = accusations.iter().filter_map(correct).collect();
        *self = Entry::Owned(GossipMessage::Evidence { ages, accusations });
    }
}

#[cfg(test)]
mod tests;
