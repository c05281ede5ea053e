//! Regular expressions of filters and queries. All expressions of one request share a budget.
//!
//! Every member compiles the patterns of a query, so a short one must not take much memory or time.

use regex_automata::meta::Regex;
use regex_automata::nfa::thompson::WhichCaptures;

/// Bytes of memory for the expressions of one request.
const BUDGET: usize = 16 << 20;
/// About the bytes that the parser needs for one byte of text.
const BYTE_COST: usize = 64;
/// The price of a class such as `\w`. Parsing it can take 20 kB.
const CLASS_COST: usize = 32 << 10;
/// The price of a class without case. Parsing it can take milliseconds.
const FOLDED_CLASS_COST: usize = 512 << 10;
/// About the bytes of the smallest expression.
const PATTERN_COST: usize = 4 << 10;

const TOO_LARGE: &str = "the expressions exceed their size limit of 16 MiB together";

/// The bytes that the expressions of one request have used.
#[derive(Debug, Default)]
pub struct Budget {
    used: usize,
}

impl Budget {
    /// Compiles an expression, which matches any part of a text.
    ///
    /// # Errors
    /// The expression is invalid or exceeds the budget. The reason is one line.
    pub fn compile(&mut self, pattern: &str) -> Result<Regex, String> {
        // The parser expands all classes before any limit applies, so they are paid for first.
        let class_cost = if ignores_case(pattern) { FOLDED_CLASS_COST } else { CLASS_COST };
        self.used += PATTERN_COST + pattern.len() * BYTE_COST + count_classes(pattern) * class_cost;
        let left = BUDGET.checked_sub(self.used).ok_or(TOO_LARGE)?;
        // The memory of a search grows with the number of groups that it captures.
        let config = Regex::config().which_captures(WhichCaptures::Implicit);
        let built = Regex::builder().configure(config.nfa_size_limit(Some(left))).build(pattern);
        let regex = built.map_err(|error| match error.syntax_error() {
            // The other lines show the position of the error.
            Some(why) => why.to_string().lines().last().unwrap_or_default().trim().to_owned(),
            None => TOO_LARGE.to_owned(),
        })?;
        self.used += regex.memory_usage();
        Ok(regex)
    }
}

fn ignores_case(pattern: &str) -> bool {
    let has_flag =
        |rest: &str| rest.split([')', ':', '<']).next().is_some_and(|it| it.contains('i'));
    pattern.split("(?").skip(1).any(has_flag)
}

/// Returns at least the number of classes that can have all of Unicode.
fn count_classes(pattern: &str) -> usize {
    let is_class = |pair: &&[u8]| pair[0] == b'\\' && b"wWdDsSpP".contains(&pair[1]);
    pattern.as_bytes().windows(2).filter(is_class).count() + pattern.matches('[').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_patterns_fit_together() {
        let mut budget = Budget::default();
        let hosts = (0..1_000).map(|at| format!("web-{at}")).collect::<Vec<_>>().join("|");
        for pattern in [r"^[\w-]{1,63}$", r"^[\w.-]{1,128}$", r"(?i)^WEB-\d+$", &hosts] {
            assert!(budget.compile(pattern).unwrap().is_match("web-7"), "{pattern}");
        }
        assert!(Budget::default().compile(r"^[\w.-]{1,253}$").is_ok(), "any host name");
    }

    #[test]
    fn many_patterns_exhaust_one_budget() {
        let mut budget = Budget::default();
        let compiled = (0..1_000).take_while(|_| budget.compile(r"\w{20}").is_ok()).count();
        assert!((5..50).contains(&compiled), "{compiled}");
    }

    #[test]
    fn one_costly_pattern_is_refused() {
        for pattern in [
            r"(\w{100}){1000}".to_owned(),
            r"\w".repeat(30_000),
            format!("(?i){}", r"\p{Any}".repeat(40)),
        ] {
            assert_eq!(Budget::default().compile(&pattern).unwrap_err(), TOO_LARGE);
        }
    }
}
