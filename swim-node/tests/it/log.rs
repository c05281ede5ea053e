//! Collects the warnings that a test's nodes log.

use std::cell::RefCell;
use std::fmt::{Debug, Write as _};

use tracing::field::Field;
use tracing::span::{Attributes, Record};
use tracing::{Event, Id, Level, Metadata, Subscriber};

thread_local! {
    static TEXT: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Returns the warnings that this thread logs during `work`.
pub(crate) fn warnings(work: impl FnOnce()) -> String {
    // A subscriber for one thread would miss the events that another thread has reached first.
    let _ = tracing::subscriber::set_global_default(Warnings);
    TEXT.take();
    work();
    TEXT.take()
}

struct Warnings;

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        event.record(&mut |_: &Field, value: &dyn Debug| {
            TEXT.with_borrow_mut(|text| writeln!(text, "{value:?}").unwrap());
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}
