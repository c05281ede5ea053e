//! Combines the results of all handlers that match one query.
//!
//! The handlers whose filter names the query *decide*, or else all of them. The answer goes out when
//! each of these has succeeded. Otherwise a handler that only logs would hide a deploy that fails.

use std::sync::Mutex;

use swim_cluster::internal::lock;

/// The answer to a query, until the deciding handlers have ended.
#[derive(Debug)]
pub(crate) struct Answer {
    is_named: bool,
    /// Whether success without output is an answer too.
    may_be_empty: bool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The deciding handlers that have not succeeded yet.
    undecided: usize,
    /// The first output of a deciding handler, and of another one.
    deciding_output: Option<Vec<u8>>,
    other_output: Option<Vec<u8>>,
}

impl Answer {
    /// Takes the number of handlers that match the query, and of those that name it.
    pub(crate) fn new(matching: usize, naming: usize, may_be_empty: bool) -> Self {
        let undecided = if naming > 0 { naming } else { matching };
        let state = Mutex::new(State { undecided, ..State::default() });
        Self { is_named: naming > 0, may_be_empty, state }
    }

    pub(crate) fn may_be_empty(&self) -> bool {
        self.may_be_empty
    }

    /// Returns true if the answer waits for a handler that does or does not name the query.
    pub(crate) fn is_decided_by(&self, names_query: bool) -> bool {
        names_query || !self.is_named
    }

    /// Notes that a handler has succeeded. Returns the answer, if it is due.
    pub(crate) fn add(&self, names_query: bool, output: Vec<u8>) -> Option<Vec<u8>> {
        let mut state = lock(&self.state);
        let decides = self.is_decided_by(names_query);
        state.undecided -= usize::from(decides);
        if !output.is_empty() {
            let first = if decides { &mut state.deciding_output } else { &mut state.other_output };
            first.get_or_insert(output);
        }
        if state.undecided > 0 {
            return None;
        }
        let output = state.deciding_output.take().or(state.other_output.take());
        output.or(self.may_be_empty.then(Vec::new))
    }
}
