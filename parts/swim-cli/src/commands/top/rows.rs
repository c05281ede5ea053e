//! Filters and sorts the rows of the table.

use std::cmp::Reverse;

use swim_admin::routes::members::MemberBody;

use crate::output::member;
use crate::output::trouble::state_rank;

/// The order of the table. Equal members are sorted by name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Sort {
    Name,
    /// Dead members come first, then suspect and alive ones. Members that have left come last.
    #[default]
    State,
    /// The member whose last received data is the oldest comes first.
    Seen,
    /// The slowest member comes first.
    RoundTrip,
    /// The latest change comes first.
    Age,
}

impl Sort {
    /// All columns, in the order of their declaration.
    const ALL: [Self; 5] = [Self::Name, Self::State, Self::Seen, Self::RoundTrip, Self::Age];

    pub(crate) fn next(self) -> Self {
        Self::ALL[(self as usize + 1) % Self::ALL.len()]
    }

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Name => "name",
            Self::State => "state",
            Self::Seen => "seen",
            Self::RoundTrip => "RTT",
            Self::Age => "age",
        }
    }
}

/// Returns the indices of the members that match `filter`, in the order `sort`. `members` must be
/// sorted by name.
pub(crate) fn select(members: &[MemberBody], filter: &str, sort: Sort) -> Vec<usize> {
    let words: Vec<_> = filter.split_whitespace().map(str::to_lowercase).collect();
    let mut rows: Vec<_> =
        (0..members.len()).filter(|&row| matches(&members[row], &words)).collect();
    match sort {
        Sort::Name => {}
        Sort::State => rows.sort_by_key(|&row| state_rank(&members[row].state)),
        Sort::Seen => {
            rows.sort_by_key(|&row| Reverse(members[row].contact.last_seen_ms));
        }
        Sort::RoundTrip => {
            // In whole microseconds. Members without a value come last.
            let micros =
                |row: usize| members[row].contact.round_trip_ms.map(|ms| (ms * 1000.0) as u64);
            rows.sort_by_key(|&row| Reverse(micros(row)));
        }
        Sort::Age => rows.sort_by_key(|&row| members[row].age_ms),
    }
    rows
}

/// Whether all `words`, in lower case, occur in the name, address, state or metadata of a member.
fn matches(member: &MemberBody, words: &[String]) -> bool {
    if words.is_empty() {
        return true;
    }
    let mut text = format!("{} {} {}", member.name, member.address, member::state(member));
    for (key, value) in &member.metadata {
        text.extend([" ", key, "=", value]);
    }
    let text = text.to_lowercase();
    words.iter().all(|word| text.contains(word.as_str()))
}
