//! The order for the parameter `near=_agent`.

use swim_cluster::Members;

use crate::view::selection::Policy;

/// How near a member is to this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Nearness {
    OwnHost,
    /// Zones count only with [`Policy::prefer_zone`].
    OwnZone,
    Elsewhere,
}

impl Nearness {
    pub(super) const NEAREST_FIRST: [Self; 3] = [Self::OwnHost, Self::OwnZone, Self::Elsewhere];

    pub(super) fn of(member: &str, members: &Members, policy: Policy) -> Self {
        let views = members.views();
        let own_zone = policy.zone(Some(views.local()));
        if member == views.local().name() {
            Self::OwnHost
        } else if own_zone.is_some() && policy.zone(views.get_any(member)) == own_zone {
            Self::OwnZone
        } else {
            Self::Elsewhere
        }
    }
}
