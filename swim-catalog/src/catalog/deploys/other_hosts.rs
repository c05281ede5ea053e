//! Answers the questions of a step about the other hosts of its service, named in lower case.

use swim_cluster::MemberState;

use crate::catalog::Catalog;
use crate::deploy_record::{DeployRecord, Outcome, Phase};
use crate::published_mark::PublishedMark;
use crate::record;
use crate::status::Status;
use crate::view::certainty::{Certainty, Scope, certainty};
use crate::view::listing::Listing;

/// How a host counts that has announced its step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Announced {
    IsOut,
    /// It has seen that this host is out, or will see it before it goes out itself.
    IsIn,
}

/// Returns true if no other listed member has an instance or a mark, and that is known.
///
/// A member that has left counts too, because a host that reboots leaves. A retired one counts
/// until it is reaped or pruned.
pub(super) fn has_no_other_host(catalog: &Catalog, service: &str) -> bool {
    let (own, mark_key) = (catalog.node().name(), PublishedMark::key(service));
    let (members, copies) = (catalog.node().members(), catalog.node().kv().all());
    // The index has no marks, and no instances of a member that has left.
    let by_keys = copies.iter().filter(|(name, keys)| {
        let Some(member) = members.views().get_any(name) else { return false };
        let is_of_service = |(key, value)| {
            let instance = record::decode(name, member.address().ip(), key, value);
            instance.is_some_and(|it| it.service == service)
        };
        keys.get(&mark_key).is_some()
            || member.state() == MemberState::Left
                && keys.prefix(record::KEY_PREFIX).any(is_of_service)
    });
    let index = catalog.index();
    let (live, dead) = (index.instances(service), index.dead.listings(Some(service)));
    let hosts = live.iter().chain(dead.iter()).map(Listing::member);
    hosts.chain(by_keys.map(|(member, _)| member)).all(|member| member == own)
        && certainty(&index, Scope::Service(service)) == Certainty::Known
}

/// An instance counts only if its member is not suspected, and its latest status arrives. One that
/// has missed a deploy counts, because it comes back when it is needed.
pub(super) fn has_other_healthy_instance(
    catalog: &Catalog,
    service: &str,
    announced: Announced,
) -> bool {
    let (members, copies) = (catalog.node().members(), catalog.node().kv().all());
    let (index, key) = (catalog.index(), DeployRecord::key(service));
    // The index may lag behind the keys.
    let is_out = |member: &str| {
        let record = copies.of(member).and_then(|keys| DeployRecord::decode(keys.get(&key)?));
        match record.and_then(|it| it.step).map(|it| it.phase) {
            Some(Phase::Announced) => announced == Announced::IsOut,
            Some(Phase::Draining | Phase::Updating) => true,
            Some(Phase::Watching | Phase::Refused(_)) | None => false,
        }
    };
    let is_reliable = |member: &str| {
        members.views().get(member).is_some_and(|it| it.state() == MemberState::Alive)
            && !index.stale_members.contains_key(member)
            && !is_out(member)
    };
    let instances = index.instances(service);
    let healthy = instances.iter().filter(|it| it.published_status().is_healthy());
    healthy.map(Listing::member).any(|it| it != catalog.node().name() && is_reliable(it))
}

/// Returns a host that this run has broken: its step has failed, or it has become critical since.
/// O(n) in the members.
pub(super) fn broken_host(catalog: &Catalog, service: &str, run: u64) -> Option<String> {
    let (key, instances) = (DeployRecord::key(service), catalog.listings(Some(service)));
    let critical = instances.iter().filter(|it| it.status() == Status::Critical);
    let critical = Vec::from_iter(critical.map(Listing::member));
    let is_broken = |member, record: DeployRecord| match record.update.map(|it| it.outcome) {
        _ if record.run != run => false,
        Some(Outcome::Failed(_)) => true,
        Some(Outcome::Ok) => critical.binary_search(&member).is_ok(),
        _ => false,
    };
    let copies = catalog.node().kv().all();
    let records =
        copies.iter().filter_map(|(it, keys)| Some((it, DeployRecord::decode(keys.get(&key)?)?)));
    let mut broken = records.filter_map(|(it, record)| is_broken(it, record).then_some(it));
    broken.next().map(str::to_owned)
}
