//! Violations of an invariant.

use std::fmt;

use swim_core::{MemberIdx, Time};

/// One violation of an invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// True time.
    pub now: Time,
    /// Node that violated the invariant.
    pub at: MemberIdx,
    /// Member that the violation is about; the node itself if there is no other.
    pub of: MemberIdx,
    /// Description with figures.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} node {} of {}: {}", self.now, self.at.0, self.of.0, self.what)
    }
}

/// Maximum number of violations that one invariant keeps; further ones are only counted.
const MAX_KEPT: usize = 32;

/// Violations of one invariant: the first ones, and the total number.
#[derive(Debug, Default)]
pub struct Violations {
    first: Vec<Violation>,
    count: u64,
}

impl Violations {
    /// Returns the first violations in the order of time, at most 32.
    pub fn first(&self) -> &[Violation] {
        &self.first
    }

    /// Returns the total number.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Adds a violation. Calls `what` only if the violation is kept.
    pub(super) fn add(
        &mut self,
        now: Time,
        at: MemberIdx,
        of: MemberIdx,
        what: impl FnOnce() -> String,
    ) {
        self.count += 1;
        if self.first.len() < MAX_KEPT {
            self.first.push(Violation { now, at, of, what: what() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_violations_are_counted_and_the_first_kept() {
        let mut violations = Violations::default();
        for i in 0..100 {
            violations.add(Time(i), MemberIdx(1), MemberIdx(2), || format!("{i}"));
        }
        assert_eq!((violations.count(), violations.first().len()), (100, MAX_KEPT));
        assert_eq!(violations.first()[0].to_string(), "0.000000s node 1 of 2: 0");
    }
}
