//! [`Progress`]: the state of each selected host in a run.

use std::collections::BTreeMap;

use swim_catalog::internal::deploy::{DeployRecord, Target};

/// The place of a host in the run. Texts are escaped.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum State {
    #[default]
    Waiting,
    /// `--skip` names it.
    Skipped,
    /// It is dead, has left, or has no instance. It gets its turn if that changes.
    Absent(String),
    /// `--if-different` leaves it out, as long as it stays healthy.
    Current,
    /// It has the order, so its command may have begun.
    Running,
    Done,
    /// Its step has ended before its command.
    Refused(String),
    /// Its command has begun, or may have.
    Failed(String),
}

impl State {
    /// Returns true until the host gets its order.
    pub(super) fn is_open(&self) -> bool {
        matches!(self, Self::Waiting | Self::Absent(_) | Self::Current)
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Host {
    pub(super) state: State,
    /// Its record before this run has changed it.
    pub(super) former: DeployRecord,
    /// Its state as a member, if it has died or left after its step.
    pub(super) departure: Option<String>,
    /// The reason of a maintenance of its instances at the last look. It may be empty.
    pub(super) maintenance: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Progress {
    /// The number of the run. It is 0 until all is ready for the first batch.
    pub(super) number: u64,
    /// The last finished run of the whole service before this one.
    pub(super) target: Option<Target>,
    pub(super) hosts: BTreeMap<String, Host>,
    /// Whether the summary is printed. Nothing starts after that.
    pub(super) is_over: bool,
}

impl Progress {
    pub(super) fn names(&self, is_selected: impl Fn(&State) -> bool) -> Vec<String> {
        let selected = self.hosts.iter().filter(|(_, host)| is_selected(&host.state));
        selected.map(|(name, _)| name.clone()).collect()
    }

    /// Returns the version to which an undo takes a host. One that has missed the last deploy must
    /// not return to its old version, because it would get clients then.
    pub(super) fn version_to_restore<'a>(&'a self, name: &str, host: &'a Host) -> Option<&'a str> {
        let (version, own) = (host.former.working_version()?, host.former.target.as_ref());
        let missed = self.target.as_ref().filter(|last| {
            own.is_none_or(|own| own.run < last.run) && !last.skipped.contains(name)
        });
        Some(missed.map_or(version, |last| &last.version))
    }

    /// Returns true if the host had missed a deploy before this run.
    pub(super) fn has_missed(&self, name: &str) -> bool {
        let known = self.hosts.get(name).zip(self.target.as_ref());
        known.is_some_and(|(host, target)| host.former.has_missed(name, target))
    }

    /// Returns the hosts that have the version and stay in an operator's maintenance, each with the
    /// reason. A maintenance hides the results of the checks from other members.
    pub(super) fn in_maintenance(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        for (name, host) in &self.hosts {
            let has_version = matches!(host.state, State::Done | State::Current);
            if let Some(reason) = &host.maintenance
                && has_version
            {
                all.insert(name.clone(), reason.clone());
            }
        }
        all
    }

    pub(super) fn set(&mut self, name: &str, state: State) {
        if let Some(host) = self.hosts.get_mut(name) {
            host.state = state;
        }
    }

    /// Returns the reason of each host that has failed, and then of each that has refused.
    pub(super) fn failures(&self) -> Vec<(&String, &String)> {
        let mut all =
            Vec::from_iter(self.hosts.iter().filter_map(|(name, host)| match &host.state {
                State::Failed(why) | State::Refused(why) => Some((name, why)),
                _ => None,
            }));
        all.sort_by_key(|(name, _)| matches!(self.hosts[*name].state, State::Refused(_)));
        all
    }

    /// Returns the hosts that the run does not reach, each with the reason.
    pub(super) fn left_out(&self) -> BTreeMap<String, String> {
        let why = |host: &Host| match &host.state {
            State::Skipped => Some("--skip".to_owned()),
            State::Absent(why) => Some(why.clone()),
            _ => host.departure.as_ref().map(|state| format!("{state} after its step")),
        };
        self.hosts.iter().filter_map(|(name, host)| Some((name.clone(), why(host)?))).collect()
    }
}
