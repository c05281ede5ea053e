//! Stands for `service.rs` in a program without the catalog.

use std::collections::{BTreeMap, BTreeSet};

use crate::client::Client;
use crate::output::failure::Failure;

pub(super) fn hosts(_: &Client, _: &str) -> Result<BTreeSet<String>, Failure> {
    Err(Failure::Usage("this program was built without the feature `catalog`".to_owned()))
}

pub(super) use hosts as healthy_hosts;

pub(super) fn failures(
    _: &Client,
    _: &str,
    _: bool,
    _: &BTreeSet<String>,
) -> BTreeMap<String, String> {
    BTreeMap::new()
}
