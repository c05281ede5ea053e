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
    pub(crate) fn new(matching: usize, naming: usize) -> Self {
        let undecided = if naming > 0 { naming } else { matching };
        Self { is_named: naming > 0, state: Mutex::new(State { undecided, ..State::default() }) }
    }

    /// Notes that a handler has succeeded. Returns the answer, if it is due. Empty output is none.
    pub(crate) fn add(&self, names_query: bool, output: Vec<u8>) -> Option<Vec<u8>> {
        let mut state = lock(&self.state);
        let decides = names_query || !self.is_named;
        state.undecided -= usize::from(decides);
        if !output.is_empty() {
            let first = if decides { &mut state.deciding_output } else { &mut state.other_output };
            first.get_or_insert(output);
        }
        if state.undecided > 0 {
            return None;
        }
        state.deciding_output.take().or(state.other_output.take())
    }
}
