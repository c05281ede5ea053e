//! Counters of sockets, tasks and the disk, which the core of a node cannot see.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use swim_node::diagnostics::Counters;

macro_rules! meter {
    ($($name:ident,)*) => {
        /// The [`Counters`] of the same names, shared by the tasks of a node.
        #[derive(Debug, Default)]
        pub(crate) struct Meter {
            $(pub(crate) $name: Count,)*
        }

        impl Meter {
            pub(crate) fn add_to(&self, counters: &mut Counters) {
                $(counters.$name += self.$name.get();)*
            }
        }
    };
}

meter! {
    streams_opened,
    streams_accepted,
    stream_bytes_sent,
    stream_bytes_received,
    streams_failed,
    streams_dropped,
    refused_address,
    late_wakeups,
    transport_errors,
    queries_dropped,
    replies_dropped,
    state_dropped,
}

/// One counter. `Relaxed` is enough, because no other data depends on the order of counts.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    pub(crate) fn add(&self, more: usize) {
        self.0.fetch_add(more as u64, Relaxed);
    }

    pub(crate) fn one(&self) {
        self.add(1);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}
