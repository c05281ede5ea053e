//! Finds the members that the filters of `swim query` select, before anything is sent.

use std::collections::{BTreeMap, BTreeSet};

use super::{Filters, report_not_queried, service};
use crate::client::Client;
use crate::commands::rollout::members::{self, describe, states};
use crate::output::failure::Failure;
use crate::output::trouble::warn_of_awaited;

/// The cause for a member that `--skip` names.
const SKIP: &str = "--skip";

/// The selected members that have not been queried yet.
#[derive(Debug, Default)]
pub(super) struct Targets {
    pub(super) live: BTreeSet<String>,
    /// With their state, or [`SKIP`].
    pub(super) skipped: BTreeMap<String, String>,
}

fn is_live(state: &str) -> bool {
    matches!(state, "alive" | "suspect")
}

/// Returns the state of each member that is dead or has left, and of each `skipped` one that is no
/// longer listed.
pub(super) fn departed(
    client: &Client,
    skipped: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, Failure> {
    let mut departed = members::departed(client)?;
    let mut changed = skipped.clone();
    changed.retain(|name, why| why != SKIP && !departed.contains_key(name));
    // The whole list is large, and rarely needed.
    if !changed.is_empty() {
        let listed = states(client, &[])?.0;
        departed.extend(changed.into_iter().filter(|(name, _)| !listed.contains_key(name)));
    }
    Ok(departed)
}

impl Targets {
    /// # Errors
    /// A name is unknown, or no live member matches.
    pub(super) fn find(client: &Client, filters: &Filters) -> Result<Self, Failure> {
        // An agent that has not joined lists only itself.
        client.get("/readyz", &[])?;
        let (mut members, awaited) = states(client, &[])?;
        warn_of_awaited(&awaited);
        members::check_names(filters.member.iter().chain(&filters.skip), &members)?;
        if !filters.meta.is_empty() {
            let query = Vec::from_iter(filters.meta.iter().map(|meta| ("meta", meta.clone())));
            members = states(client, &query)?.0;
        }
        let hosts = filters.service.as_ref().map(|name| service::hosts(client, name, &members));
        let hosts = hosts.transpose()?;
        let targets = Self::select(members, filters, hosts.as_ref());
        let matching = targets.live.iter().chain(targets.skipped.keys()).cloned().collect();
        report_not_queried(filters, &matching)?;
        if targets.live.is_empty() {
            let skipped = targets.skipped_text();
            return Err(Failure::Failed(format!("no live member matches, only {skipped}")));
        }
        Ok(targets)
    }

    /// Takes the states of the members whose metadata matches, and the hosts of the service.
    fn select(
        members: BTreeMap<String, String>,
        filters: &Filters,
        hosts: Option<&BTreeSet<String>>,
    ) -> Self {
        let mut targets = Self::default();
        for (name, state) in members {
            let is_named = filters.member.contains(&name);
            let is_host = hosts.map(|hosts| hosts.contains(&name));
            let is_selected = match &*state {
                "left" => is_named || is_host == Some(true),
                _ => is_host != Some(false),
            };
            if !is_selected || !is_named && !filters.member.is_empty() {
                continue;
            }
            if filters.skip.contains(&name) {
                targets.skipped.insert(name, SKIP.to_owned());
            } else if is_live(&state) {
                targets.live.insert(name);
            } else {
                targets.skipped.insert(name, state);
            }
        }
        targets
    }

    /// Skips the members that have [`departed`], and takes those that are back.
    pub(super) fn follow(&mut self, mut departed: BTreeMap<String, String>) {
        let absent = self.skipped.extract_if(.., |_, why| why != SKIP);
        let waiting = Vec::from_iter(absent.map(|(name, _)| name));
        for name in waiting.into_iter().chain(std::mem::take(&mut self.live)) {
            match departed.remove(&name) {
                Some(state) => drop(self.skipped.insert(name, state)),
                None => drop(self.live.insert(name)),
            }
        }
    }

    /// Returns a text such as `web-2 (dead), web-5 (--skip)`.
    pub(super) fn skipped_text(&self) -> String {
        describe(self.skipped.iter())
    }

    /// # Errors
    /// `--member` names a member that was not live.
    pub(super) fn result(&self, filters: &Filters) -> Result<(), Failure> {
        let skipped = self.skipped.iter();
        let missed = skipped.filter(|(name, why)| *why != SKIP && filters.member.contains(name));
        match describe(missed) {
            names if names.is_empty() => Ok(()),
            names => Err(Failure::Failed(format!("not queried: {names}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn states(text: &str) -> BTreeMap<String, String> {
        let pairs = text.split(' ').filter_map(|it| it.split_once('='));
        pairs.map(|(name, state)| (name.to_owned(), state.to_owned())).collect()
    }

    fn select(member: &[&str], skip: &[&str], hosts: Option<&[&str]>) -> (Targets, Filters) {
        let owned = |names: &[&str]| Vec::from_iter(names.iter().map(|it| (*it).to_owned()));
        let filters = Filters { member: owned(member), skip: owned(skip), ..Filters::default() };
        let hosts = hosts.map(|it| BTreeSet::from_iter(owned(it)));
        let members = states("a=alive b=suspect c=dead d=left e=alive");
        (Targets::select(members, &filters, hosts.as_ref()), filters)
    }

    #[test]
    fn dead_member_fails_only_if_it_is_named() {
        let (targets, filters) = select(&[], &["a"], Some(&["a", "b", "c"]));
        assert!(targets.live.iter().eq(["b"]) && targets.result(&filters).is_ok());
        assert_eq!(targets.skipped_text(), "a (--skip), c (dead)");
        let (targets, filters) = select(&["a", "c", "d", "e"], &["e"], None);
        assert!(targets.live.iter().eq(["a"]));
        let error = targets.result(&filters).unwrap_err().to_string();
        assert_eq!(error, "not queried: c (dead), d (left)");
    }

    #[test]
    fn member_that_returns_gets_its_turn() {
        let mut targets = select(&[], &["e"], None).0;
        targets.follow(states("a=left x=dead"));
        assert!(targets.live.iter().eq(["b", "c"]));
        assert_eq!(targets.skipped_text(), "a (left), e (--skip)");
    }
}
