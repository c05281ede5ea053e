//! Decides which members a batch has.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::output;

/// The value of `--batch`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Size {
    Members(usize),
    Percent(usize),
}

impl Size {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match (text.parse(), text.strip_suffix('%').map(str::parse)) {
            (Ok(count @ 1..), _) => Ok(Self::Members(count)),
            (_, Some(Ok(percent @ 1..=100))) => Ok(Self::Percent(percent)),
            _ => Err("expected a number from 1, or a share from 1% to 100%".to_owned()),
        }
    }

    /// A share is rounded down, because it limits the members that are out of service at once.
    pub(crate) fn of(self, members: usize) -> usize {
        match self {
            Self::Members(count) => count,
            Self::Percent(percent) => (members * percent / 100).max(1),
        }
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Members(count) => write!(f, "{count}"),
            Self::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

/// The best instance of a host.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(not(feature = "catalog"), allow(dead_code, reason = "no member has an instance"))]
pub(crate) enum Health {
    FailedDeploy,
    #[default]
    Unhealthy,
    Warning,
    Passing,
}

/// How much clients depend on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) health: Health,
    pub(crate) priority: Reverse<u16>,
    pub(crate) weight: u16,
}

impl Default for Rank {
    fn default() -> Self {
        Self { health: Health::default(), priority: Reverse(u16::MAX), weight: 0 }
    }
}

/// All hosts of the service, also those that are done. It is empty for a run without a service.
pub(crate) type Ranks = BTreeMap<String, Rank>;

/// Returns true if the batch has all hosts with at least this health, and there are some.
fn has_all(batch: &[String], ranks: &Ranks, health: Health) -> bool {
    let taken = batch.iter().filter(|it| ranks.get(*it).is_some_and(|it| it.health >= health));
    let taken = taken.count();
    taken > 0 && taken == ranks.values().filter(|it| it.health >= health).count()
}

/// Returns the next batch of the `waiting` members, by their ranks and then by their names.
///
/// So a repair never waits for itself, and a bad version meets the fewest clients. The last healthy
/// or passing member gets a batch of its own, and then decides whether the service can spare it.
pub(crate) fn next_batch(waiting: &BTreeSet<String>, ranks: &Ranks, size: usize) -> Vec<String> {
    let mut ordered = Vec::from_iter(waiting);
    ordered.sort_by_cached_key(|name| ranks.get(*name).copied().unwrap_or_default());
    let mut batch = Vec::from_iter(ordered.into_iter().take(size).cloned());
    let takes_all = [Health::Warning, Health::Passing].map(|it| has_all(&batch, ranks, it));
    if takes_all.contains(&true) && batch.len() > 1 {
        batch.pop();
    }
    batch
}

/// Returns a warning if the batch leaves only instances that warn. Some clients take none of those.
pub(crate) fn last_passing_warning(batch: &[String], ranks: &Ranks) -> Option<String> {
    let leaves_warnings =
        has_all(batch, ranks, Health::Passing) && !has_all(batch, ranks, Health::Warning);
    leaves_warnings.then(|| {
        format!(
            "warning: {} has the last passing instance, so Consul's clients with `?passing` get \
             none during its step",
            output::names(batch)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_is_rounded_down_to_at_least_one() {
        let sizes = ["4", "1%", "25%", "50%", "100%"].map(|it| Size::parse(it).unwrap().of(7));
        assert_eq!(sizes, [4, 1, 1, 3, 7]);
        for text in ["", "0", "-1", "%", "0%", "101%", "2.5%", "5%%"] {
            assert!(Size::parse(text).is_err(), "{text}");
        }
    }

    /// The hosts are a, b and so on: failed, unhealthy, warning, a backup, passing or heavy.
    fn ranks(hosts: &str) -> Ranks {
        let rank = |kind| {
            let health = match kind {
                'f' => Health::FailedDeploy,
                'u' => Health::Unhealthy,
                'w' => Health::Warning,
                _ => Health::Passing,
            };
            let (priority, weight) = (1 + u16::from(kind == 'b'), 1 + u16::from(kind == 'h'));
            Rank { health, priority: Reverse(priority), weight }
        };
        ('a'..).map(String::from).zip(hosts.chars().map(rank)).collect()
    }

    fn batch(waiting: &str, hosts: &str, size: usize) -> Vec<String> {
        next_batch(&waiting.chars().map(String::from).collect(), &ranks(hosts), size)
    }

    #[test]
    fn hosts_with_the_most_clients_come_last() {
        assert_eq!(batch("abcdef", "hpbwufp", 6).concat(), "fedcba");
    }

    #[test]
    fn batch_never_has_all_healthy_members() {
        for (waiting, hosts, size, expected) in [
            ("abc", "", 2, "ab"),
            ("abcd", "ppup", 2, "ca"),
            ("abc", "ppp", 3, "ab"),
            ("abc", "puu", 3, "bc"),
            ("ab", "ppw", 2, "a"),
            ("ab", "ww", 2, "a"),
            ("bc", "ppp", 2, "bc"),
            ("a", "p", 2, "a"),
        ] {
            assert_eq!(batch(waiting, hosts, size).concat(), expected, "{waiting} of {hosts}");
        }
    }

    #[test]
    fn last_passing_host_beside_warnings_is_named() {
        let warns = |hosts| last_passing_warning(&["a".to_owned()], &ranks(hosts)).is_some();
        assert_eq!(["pw", "pp", "pu", "wp"].map(warns), [true, false, false, false]);
    }
}
