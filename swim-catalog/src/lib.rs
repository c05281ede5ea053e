//! Service discovery with health checks, without servers.
//!
//! Each member checks its own services, and publishes their status as its
//! [keys](swim_cluster::kv). So every member can answer where the healthy instances are, however
//! many others are down.
//!
//! | start with | to |
//! |---|---|
//! | [`Catalog`] | register services, and find those of all members |
//! | [`Service`], [`Check`] | describe a service of this member and its health checks |
//! | [`Instance`], [`Watch`] | read where a service runs, and follow its changes |
//!
//! ```
//! use swim_catalog::{Catalog, Check, Service};
//!
//! # async fn example(node: swim_cluster::Node) -> Result<(), Box<dyn std::error::Error>> {
//! let catalog = Catalog::start(&node, None).await;
//! let mut web = Service::new("web", 8080);
//! web.checks.push(Check::http("http://127.0.0.1:8080/health"));
//! catalog.register(web).await?;
//!
//! for instance in catalog.instances("web").iter().filter(|it| it.is_healthy()) {
//!     println!("{} on {}", instance.address, instance.member);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! An [`Instance`] has an IP address and a port. [`Catalog::infos`] also returns the instances that
//! have a host name or no port.
//!
//! Checks hold at most a quarter of the process's limit of open files, unless you
//! [set another limit](Catalog::limit_checks). They look up names on threads of their own, so a
//! silent name server does not block the pool of the runtime.
//!
//! [`dns`], [`prometheus`] and [`consul`] give the same answers to programs that know nothing of
//! this crate.

#![forbid(unsafe_code)]

mod catalog;
mod check;
pub mod consul;
mod deploy_order;
mod deploy_record;
pub mod dns;
mod echo;
mod error;
mod hash;
mod instance;
mod labels;
mod local;
mod location;
mod member_names;
mod priority;
pub mod prometheus;
mod published_mark;
mod record;
mod service;
mod status;
mod tagged_address;
mod time;
mod view;

pub use catalog::{Catalog, Summary};
pub use check::Check;
pub use error::CatalogError;
pub use instance::{Instance, InstanceInfo};
pub use local::running::{CheckState, OwnService};
pub use location::Location;
pub use record::KEY_PREFIX;
pub use service::Service;
pub use status::Status;
pub use tagged_address::TaggedAddress;
pub use view::selection::Policy;
pub use view::watch::{Change, InfoChange, Watch};

/// For the other crates of swim only. This module is not part of the public API.
#[doc(hidden)]
pub mod internal {
    pub use crate::consul::routes::declared_rights;
    pub use crate::local::checks::{Mistake, tls_client};
    pub use crate::record::find_instance;
    pub use crate::view::listing::{Listing, Listings};
    pub use crate::view::roles::{Role, Roles};

    /// Rolling deploys.
    pub mod deploy {
        pub use crate::catalog::deploys::drain::{Drain, DrainRefusal, StepPlan};
        pub use crate::catalog::deploys::{Change, HostDeploy};
        pub use crate::deploy_order::{DeployAction, DeployAnswer, DeployOrder};
        pub use crate::deploy_record::{
            DeployRecord, Outcome, Phase, Step, StepFailure, Target, Update, check_version,
            is_deploy_query,
        };
        pub use crate::local::sources::Draining;
        pub use crate::published_mark::{MarkState, PublishedMark};
        pub use crate::view::listing::MISSED_DEPLOY;
    }
}
