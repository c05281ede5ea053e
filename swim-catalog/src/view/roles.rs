//! Reports the choice of `selection.rs` for each instance, so that no screen has to work it out.
//!
//! It runs that choice for the questions that clients ask, and has no rule of its own. It looks up
//! no host name, and takes each for one with an IPv4 address.

use std::collections::HashMap;
use std::iter::{Peekable, Zip};
use std::vec::IntoIter;

use foldhash::fast::RandomState;
use tokio::sync::watch;

use crate::view::certainty::{Certainty, Scope, certainty};
use crate::view::index::Index;
use crate::view::listing::{Listing, Listings};
use crate::view::selection::{Candidates, Family, Omission, Selection};

/// Whether this member gives a healthy instance to its clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// DNS and Consul's `passing` both give it.
    Active,
    /// Only DNS gives it, as for an instance with a warning.
    DnsOnly,
    /// Only Consul's `passing` gives it, as for the backup of an instance with a warning.
    ConsulOnly,
    /// Another instance has a better priority.
    Backup,
    /// The zone of this member has enough instances.
    OtherZone,
    /// Its host has a bad network.
    Avoided,
    /// This member has long been isolated, and has an instance of its own.
    OutOfReach,
}

impl Role {
    /// Returns its name in the HTTP API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::DnsOnly => "dns_only",
            Self::ConsulOnly => "consul_only",
            Self::Backup => "backup",
            Self::OtherZone => "other_zone",
            Self::Avoided => "avoided",
            Self::OutOfReach => "out_of_reach",
        }
    }
}

/// The results of all questions for one instance.
#[derive(Default)]
struct Outcome {
    is_in_dns: bool,
    is_in_consul: bool,
    /// That of the first question which has left it out.
    omission: Option<Omission>,
}

impl Outcome {
    fn role(&self) -> Option<Role> {
        Some(match (self.is_in_dns, self.is_in_consul) {
            (true, true) => Role::Active,
            (true, false) => Role::DnsOnly,
            (false, true) => Role::ConsulOnly,
            (false, false) => match self.omission? {
                Omission::Isolation => Role::OutOfReach,
                Omission::Priority => Role::Backup,
                Omission::Zone => Role::OtherZone,
                Omission::Avoided(_) => Role::Avoided,
            },
        })
    }
}

/// Listings that are still to come, each with its role.
type Remaining = Peekable<Zip<Listings, IntoIter<Option<Role>>>>;

/// Returns the roles of the listed instances, and of those in reserve.
fn choose(candidates: &Candidates, tags: &[String]) -> [Remaining; 2] {
    let healthy = Selection { tags: tags.to_vec(), ..Selection::HEALTHY };
    let srv = Selection { needs_port: true, ..healthy.clone() };
    let a = Selection { family: Some(Family::V4), ..healthy.clone() };
    let aaaa = Selection { family: Some(Family::V6), needs_ip: true, ..healthy.clone() };
    let passing = Selection { without_warnings: true, ..healthy };

    let mut outcomes = HashMap::<*const Listing, Outcome, RandomState>::default();
    for (selection, is_dns) in [(srv, true), (a, true), (aaaa, true), (passing, false)] {
        let chosen = candidates.choose_and_report(&selection, |listing, omission| {
            outcomes.entry(listing).or_default().omission.get_or_insert(omission);
        });
        for listing in chosen {
            let outcome = outcomes.entry(listing).or_default();
            outcome.is_in_dns |= is_dns;
            outcome.is_in_consul |= !is_dns;
        }
    }
    [&candidates.listed, &candidates.reserve].map(|listings| {
        let roles = listings.iter().map(|it| outcomes.get(&std::ptr::from_ref(it))?.role());
        listings.clone().zip(Vec::from_iter(roles)).peekable()
    })
}

/// Finds the roles for one pass over sorted listings. It chooses once for each service, and keeps
/// one byte for each instance of the current one, so a slow reader costs little.
#[derive(Debug, Clone)]
pub struct Roles {
    index: watch::Receiver<Index>,
    /// The tags that the clients ask for.
    tags: Vec<String>,
    service: String,
    /// `None` while clients get errors.
    remaining: Option<[Remaining; 2]>,
}

impl Roles {
    pub(crate) fn new(index: watch::Receiver<Index>, tags: Vec<String>) -> Self {
        Self { index, tags, service: String::new(), remaining: None }
    }

    /// Returns the role of a listing, which must follow those of the earlier calls. It has none if
    /// clients cannot use it, if they get an error, or if its status has changed since.
    pub fn of(&mut self, listing: &Listing) -> Option<Role> {
        if listing.service() != self.service {
            listing.service().clone_into(&mut self.service);
            let index = self.index.borrow();
            let answers = certainty(&index, Scope::Service(&self.service)) != Certainty::Unknown;
            let candidates = answers.then(|| index.candidates(&self.service));
            // The choice must not delay changes.
            drop(index);
            self.remaining = candidates.map(|it| choose(&it, &self.tags));
        }
        let (candidate, role) = self.remaining.as_mut()?.iter_mut().find_map(|remaining| {
            while remaining.next_if(|(it, _)| it.compare(listing).is_lt()).is_some() {}
            remaining.next_if(|(it, _)| it.compare(listing).is_eq())
        })?;
        // An isolated member answers with the status that an instance had before its member died.
        let is_current = listing.is_on_dead_member()
            || listing.published_status() == candidate.published_status();
        role.filter(|_| is_current)
    }
}
