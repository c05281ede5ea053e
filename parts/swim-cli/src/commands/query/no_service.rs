//! Stands for `service.rs` in a program without the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Look;
use crate::client::Client;
use crate::commands::rollout::members::States;
use crate::output::failure::Failure;

fn no_catalog() -> Failure {
    Failure::Usage("this program was built without the feature `catalog`".to_owned())
}

pub(super) fn hosts(_: &Client, _: &str, _: &States) -> Result<BTreeSet<String>, Failure> {
    Err(no_catalog())
}

pub(super) fn look(_: &Client, _: &str) -> Result<Look, Failure> {
    Err(no_catalog())
}

pub(super) fn added_wait(
    _: &Client,
    _: &str,
    service: Option<&str>,
    _: impl Fn(&String) -> bool,
) -> Result<Option<Duration>, Failure> {
    service.map_or(Ok(None), |_| Err(no_catalog()))
}

pub(super) fn failures(
    _: &Client,
    _: &str,
    _: bool,
    _: &BTreeSet<String>,
) -> BTreeMap<String, String> {
    BTreeMap::new()
}
