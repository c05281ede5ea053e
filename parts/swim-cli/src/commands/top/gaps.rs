//! Knows from when the list of events is complete. Both the agent and the screen drop events.

use std::collections::BTreeMap;

use swim_admin::archive::completeness::{CompletenessBody, GapBody, MomentBody};

use crate::commands::event_line::EventLine;

#[derive(Default)]
pub(crate) struct Gaps {
    /// The last statement of the agent, without its dropped events. An older agent makes none.
    of_agent: Option<CompletenessBody>,
    /// The time of the last dropped event of each type. `None` stands for all types.
    dropped: BTreeMap<Option<String>, String>,
    /// Whether the stream has missed events, which were not later than its next one.
    has_missed: bool,
}

impl Gaps {
    pub(crate) fn on_statement(&mut self, statement: Option<CompletenessBody>) {
        self.of_agent = statement.map(|mut statement| {
            for gap in statement.gaps.extract_if(.., |gap| gap.cause == GapBody::DROPPED) {
                self.on_dropped(gap.event_type, gap.until.map(|it| it.time));
            }
            statement
        });
    }

    pub(crate) fn on_event(&mut self, line: &EventLine) {
        if std::mem::replace(&mut self.has_missed, line.time.is_none()) {
            self.on_dropped(None, line.time.clone());
        }
    }

    pub(crate) fn on_dropped(&mut self, event_type: Option<String>, time: Option<String>) {
        if let Some(time) = time {
            let last = self.dropped.entry(event_type).or_default();
            *last = time.max(std::mem::take(last));
        }
    }

    /// Returns the statement about the list. Its ages are not current.
    pub(crate) fn statement(&self) -> Option<CompletenessBody> {
        let mut statement = self.of_agent.clone()?;
        for (event_type, time) in self.dropped.iter().filter(|it| *it.1 >= statement.since.time) {
            let until = MomentBody { time: time.clone(), age_ms: 0 };
            statement.gaps.push(GapBody::dropped(event_type.as_deref(), until));
        }
        Some(statement)
    }
}
