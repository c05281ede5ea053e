//! Settings of a scenario: its defaults, and the options that replace them.

use std::ops::Range;
use std::time::Duration;

use super::Scenario;
use crate::contender::{Contender, ENGINE, NAMES, Profile, WHOLE};
use crate::network::Network;
use crate::report::Table;

/// Option that not every scenario accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flag {
    /// `--nodes`.
    Nodes,
    /// `--against`.
    Against,
    /// `--loss`.
    Loss,
    /// `--length`.
    Length,
    /// `--profile`.
    Profile,
    /// `--only-long`.
    OnlyLong,
}

impl Flag {
    fn option(self) -> &'static str {
        match self {
            Self::Nodes => "--nodes",
            Self::Against => "--against",
            Self::Loss => "--loss",
            Self::Length => "--length",
            Self::Profile => "--profile",
            Self::OnlyLong => "--only-long",
        }
    }
}

/// Default settings of a scenario.
#[derive(Debug, Clone, Copy)]
pub struct Defaults {
    /// Cluster sizes, each measured on its own.
    pub nodes: &'static [u32],
    /// Runs of each measurement, each with its own seed.
    pub seeds: u64,
    /// Contenders besides `swim`.
    pub against: &'static [&'static str],
    /// Length of the measurement, in seconds of virtual time.
    pub seconds: u64,
}

/// Options from the command line. Missing ones have the scenario's defaults.
#[derive(Debug, Clone, Default)]
pub struct Request {
    /// `--nodes`.
    pub nodes: Vec<u32>,
    /// `--seeds`, also known as `--repeats`.
    pub seeds: Option<u64>,
    /// `--first-seed`.
    pub first_seed: u64,
    /// `--against`.
    pub against: Vec<String>,
    /// `--loss`.
    pub loss: Option<f64>,
    /// `--length`.
    pub length: Option<Duration>,
    /// `--profile`.
    pub profile: Option<Profile>,
    /// `--only-long`.
    pub only_long: bool,
    /// `--quick`.
    pub quick: bool,
    /// `--quiet`.
    pub quiet: bool,
}

/// Error in the options.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum UsageError {
    /// No scenario has this name.
    #[error("unknown scenario {0:?}; `swim-sim list` shows all scenarios")]
    Scenario(String),
    /// No contender has this name.
    #[error("--against: unknown contender {name:?}; known ones are {}", NAMES.join(", "))]
    Contender {
        /// Unknown name.
        name: String,
    },
    /// The scenario does not accept this option.
    #[error("{option}: not supported by the scenario {scenario}")]
    NotSupported {
        /// Option that was given.
        option: &'static str,
        /// Name of the scenario.
        scenario: &'static str,
    },
    /// Fewer nodes than the scenario needs.
    #[error("--nodes {nodes}: the scenario {scenario} needs at least {least}")]
    TooFewNodes {
        /// Requested number of nodes.
        nodes: u32,
        /// Name of the scenario.
        scenario: &'static str,
        /// Minimum number of nodes.
        least: u32,
    },
    /// The contender supports only the LAN profile.
    #[error("--against {name}: only swim supports the profile {}", profile.name())]
    NoProfile {
        /// Name of the contender.
        name: String,
        /// Requested profile.
        profile: Profile,
    },
}

/// Settings that a scenario runs with.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Cluster sizes, each measured on its own.
    pub nodes: Vec<u32>,
    /// Seeds of the runs of each measurement.
    pub seeds: Range<u64>,
    /// Names of the contenders.
    pub contenders: Vec<String>,
    /// Share of packets lost, if it was given.
    pub loss: Option<f64>,
    /// Length of the measurement.
    pub length: Duration,
    /// Configuration of `swim`, and its network.
    pub profile: Profile,
    /// Skips Lifeguard's short anomalies.
    pub only_long: bool,
    /// Runs a smaller grid for a rough answer.
    pub quick: bool,
    /// Hides the progress.
    pub quiet: bool,
}

impl Settings {
    /// Merges a scenario's defaults with the options.
    ///
    /// # Errors
    ///
    /// Returns the first option that is invalid for this scenario.
    pub fn new(scenario: &Scenario, request: Request) -> Result<Self, UsageError> {
        scenario.reject_unsupported_options(&request)?;
        let defaults = if request.quick { &scenario.quick } else { &scenario.defaults };
        let least = scenario.min_nodes;
        if let Some(&nodes) = request.nodes.iter().find(|nodes| **nodes < least) {
            return Err(UsageError::TooFewNodes { nodes, scenario: scenario.name, least });
        }
        let seeds = request.seeds.unwrap_or(defaults.seeds);
        let profile = request.profile.unwrap_or_default();
        Ok(Self {
            nodes: if request.nodes.is_empty() { defaults.nodes.to_vec() } else { request.nodes },
            seeds: request.first_seed..request.first_seed.saturating_add(seeds),
            contenders: contenders(request.against, defaults.against, profile)?,
            loss: request.loss,
            length: request.length.unwrap_or(Duration::from_secs(defaults.seconds)),
            profile,
            only_long: request.only_long,
            quick: request.quick,
            quiet: request.quiet,
        })
    }

    /// Returns the contender with this name for a cluster of `n` nodes.
    pub fn contender(&self, name: &str, n: u32) -> Option<Contender> {
        Contender::shipped(name, n, self.profile).or_else(|| Contender::named(name, n))
    }

    /// Returns the same settings with the bare engine in place of whole nodes.
    pub fn on_bare_engine(&self) -> Self {
        let others =
            self.contenders.iter().filter(|name| ![WHOLE, ENGINE].contains(&name.as_str()));
        let contenders = std::iter::once(ENGINE.to_owned()).chain(others.cloned()).collect();
        Self { contenders, ..self.clone() }
    }

    /// Returns every contender that can run `n` nodes.
    pub fn contenders_for(&self, n: u32) -> impl Iterator<Item = Contender> {
        let named = self.contenders.iter().filter_map(move |name| self.contender(name, n));
        named.filter(move |contender| contender.is_feasible(n))
    }

    /// Returns every cluster size with every contender that can run it.
    pub fn clusters(&self) -> impl Iterator<Item = (u32, Contender)> {
        self.nodes.iter().flat_map(|&n| self.contenders_for(n).map(move |it| (n, it)))
    }

    /// Returns the profile's network with the requested loss.
    pub fn network(&self) -> Network {
        let mut network = self.profile.network();
        network.loss = self.loss.unwrap_or(0.0);
        network
    }

    /// Adds a note about the network and the runs to a table of means.
    pub(super) fn note_conditions(&self, table: &mut Table) {
        table.note(format!(
            "{}; profile {} with {} % loss. Means with their 95 % confidence interval over the runs; \
             ∞: not reached in at least one run.",
            self.runs(),
            self.profile.name(),
            100.0 * self.loss.unwrap_or(0.0)
        ));
    }

    /// Describes the number of runs per measurement, for notes under tables.
    pub fn runs(&self) -> String {
        let Range { start, end } = self.seeds;
        match end - start {
            1 => format!("seed {start}"),
            count => format!("{count} seeds from {start}"),
        }
    }
}

/// Returns `swim` first, then the requested contenders, or else the defaults that support the
/// profile.
fn contenders(
    requested: Vec<String>,
    defaults: &[&str],
    profile: Profile,
) -> Result<Vec<String>, UsageError> {
    let mut names = vec![WHOLE.to_owned()];
    if let Some(name) = requested.iter().find(|name| Contender::named(name, 2).is_none()) {
        return Err(UsageError::Contender { name: name.clone() });
    }
    let (lan, explicit) = (profile == Profile::Lan, !requested.is_empty());
    let others =
        if explicit { requested } else { defaults.iter().map(ToString::to_string).collect() };
    for name in others {
        if names.contains(&name) {
            continue;
        }
        if lan || name == ENGINE {
            names.push(name);
        } else if explicit {
            return Err(UsageError::NoProfile { name, profile });
        }
    }
    Ok(names)
}

impl Scenario {
    fn reject_unsupported_options(&self, request: &Request) -> Result<(), UsageError> {
        let given = [
            (Flag::Nodes, !request.nodes.is_empty()),
            (Flag::Against, !request.against.is_empty()),
            (Flag::Loss, request.loss.is_some()),
            (Flag::Length, request.length.is_some()),
            (Flag::Profile, request.profile.is_some()),
            (Flag::OnlyLong, request.only_long),
        ];
        let unsupported = given.iter().find(|(flag, given)| *given && !self.flags.contains(flag));
        match unsupported {
            None => Ok(()),
            Some((flag, _)) => {
                Err(UsageError::NotSupported { option: flag.option(), scenario: self.name })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::named;
    use super::*;

    fn settings(scenario: &str, request: Request) -> Result<Settings, UsageError> {
        Settings::new(named(scenario).expect("a scenario"), request)
    }

    #[test]
    fn swim_is_always_measured_and_no_contender_twice() {
        let against = ["foca", "swim", "foca"].map(str::to_owned).to_vec();
        let settings = settings("crash", Request { against, ..Request::default() }).unwrap();
        assert_eq!(settings.contenders, ["swim", "foca"]);
    }

    #[test]
    fn options_override_the_quick_defaults() {
        let request = Request { quick: true, nodes: vec![7], seeds: Some(5), ..Request::default() };
        let settings = settings("crash", request).unwrap();
        assert_eq!((settings.nodes, settings.seeds), (vec![7], 0..5));
    }

    #[test]
    fn contenders_without_the_profile_are_skipped_unless_requested() {
        let wan = Some(Profile::Wan);
        let left_out = settings("crash", Request { profile: wan, ..Request::default() }).unwrap();
        assert_eq!(left_out.contenders, ["swim"]);
        let against = vec!["foca".to_owned()];
        let error = settings("crash", Request { profile: wan, against, ..Request::default() });
        let name = "foca".to_owned();
        assert_eq!(error.unwrap_err(), UsageError::NoProfile { name, profile: Profile::Wan });
    }

    #[test]
    fn unsupported_option_is_rejected_by_name() {
        let error = settings("held", Request { loss: Some(0.1), ..Request::default() });
        let error = error.unwrap_err().to_string();
        assert!(error.contains("--loss") && error.contains("held"), "{error}");
    }

    #[test]
    fn slow_contender_is_skipped_for_large_clusters() {
        let request = Request { against: vec!["foca".to_owned()], ..Request::default() };
        let settings = settings("crash", request).unwrap();
        assert_eq!(settings.contenders_for(100).count(), 2);
        assert_eq!(settings.contenders_for(10_000).count(), 1);
    }
}
