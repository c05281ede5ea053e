//! The gauges with a series for each service of this agent: its instances, and their versions.
//!
//! They lack the services of other members, or the series of a cluster would grow with the square
//! of its size.

use std::fmt::Write as _;
use std::iter;

use swim_catalog::internal::Listings;
use swim_catalog::{Catalog, Status};
use swim_cluster::diagnostics::Metric;

/// Each has a series, also without instances, so that a query can compare it with 0.
const STATUSES: [Status; 5] =
    [Status::Passing, Status::Warning, Status::Critical, Status::Starting, Status::Maintenance];

/// Returns the name and the description. The values of the labels do not fit into a [`Metric`].
pub(crate) fn family() -> Metric {
    Metric::size("own_instances", 0, "Instances of this agent, by `service` in lower case.")
}

/// Returns the lines of one service after another. They count the status that `member` publishes.
pub(crate) fn lines(all: Listings, member: String) -> impl Iterator<Item = String> + use<> {
    let own = all.filter(move |it| it.member() == member).map(|it| it.as_published());
    let (name, mut own) = (family().name, own.peekable());
    iter::from_fn(move || {
        let first = own.next()?;
        let mut statuses = vec![first.status()];
        while let Some(next) = own.next_if(|it| it.service() == first.service()) {
            statuses.push(next.status());
        }
        // The name of a service has no character that a label must escape.
        let (service, mut text) = (first.service(), String::new());
        for status in STATUSES {
            let count = statuses.iter().filter(|it| **it == status).count();
            let _ = writeln!(text, r#"{name}{{service="{service}",status="{status}"}} {count}"#);
        }
        Some(text)
    })
}

pub(crate) fn versions_family() -> Metric {
    let help = "Different versions on the live hosts of each `service` that this agent deploys. All \
                unknown ones count as one.";
    Metric::size("service_versions", 0, help)
}

pub(crate) fn versions_lines(catalog: &Catalog) -> impl Iterator<Item = String> + use<> {
    let (name, counts) = (versions_family().name, catalog.count_versions().into_iter());
    counts.map(move |(service, count)| format!("{name}{{service=\"{service}\"}} {count}\n"))
}
