//! Picks the batches of a run. Before each one, and at the end, it looks at all hosts again.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant, UNIX_EPOCH};

use swim_admin::routes::info::InfoBody;
use swim_admin::time::millis;
use swim_catalog::internal::deploy::{
    DeployAction, DeployRecord, DrainRefusal, Target, is_deploy_query,
};

use super::other_runs::{OtherRuns, Verdict};
use super::progress::State;
use super::{Args, Run, orders, steps};
use crate::commands::rollout::hosts::{Host, Hosts};
use crate::commands::rollout::members::{self, States};
use crate::commands::rollout::order::{last_passing_warning, next_batch};
use crate::commands::rollout::records;
use crate::output::failure::{Failure, print_stderr};
use crate::output::trouble::warn_of_stale;
use crate::output::{self, printable};

/// Pause between two looks at the steps of another run.
const OTHER_RUN_PAUSE: Duration = Duration::from_millis(500);

fn failed<T>(why: String) -> Result<T, Failure> {
    Err(Failure::Failed(why))
}

/// A host with a version and its handler counts without an instance too, because a broken version
/// may have removed that.
fn is_host(host: &Host) -> bool {
    host.has_service() || host.record.as_ref().is_some_and(|it| it.update.is_some())
}

/// Looks for a batch that takes out the last healthy host. Returns a warning if the service has no
/// other host, because the operator may count on one that the cluster no longer lists.
///
/// # Errors
/// Another host is dead or has left. The host of the batch would not refuse by itself if its agent
/// has restarted since.
fn check_last_host(
    hosts: &Hosts,
    departed: &States,
    batch: &[String],
) -> Result<Option<String>, Failure> {
    let mut healthy = hosts.all.iter().filter(|(_, it)| it.is_healthy()).map(|(name, _)| name);
    let (Some(last), None) = (healthy.next(), healthy.next()) else { return Ok(None) };
    if !batch.contains(last) {
        return Ok(None);
    }
    // The instances of a member that has left are not known.
    let has_left = |name: &String| departed.get(name).is_some_and(|state| state == "left");
    let others =
        hosts.all.iter().filter(|(name, it)| *name != last && (is_host(it) || has_left(name)));
    let others = Vec::from_iter(others.map(|(name, _)| name));
    let last = printable(last);
    if others.iter().any(|name| departed.contains_key(*name)) {
        return failed(format!("{last}: {}", DrainRefusal::LastInstance));
    }
    let warning =
        format!("warning: {last} is the only known host, so clients get none during its step");
    Ok(others.is_empty().then_some(warning))
}

/// Returns why the host cannot take a step.
fn handler_problem(host: Option<&Host>) -> Option<&'static str> {
    let Some(record) = host.and_then(|it| it.record.as_ref()) else {
        return Some("has no handler that drains the service, or runs a release before 0.13.0");
    };
    match record.queries.iter().filter(|it| is_deploy_query(it)).count() {
        0 => Some("has no draining handler whose query begins with deploy"),
        1 => None,
        _ => Some("has several draining handlers whose query begins with deploy"),
    }
}

impl Run<'_> {
    pub(super) fn deploy(&self) -> Result<(), Failure> {
        let Args { client, options, .. } = self.args;
        // An agent that has not joined lists only itself.
        client.get("/readyz", &[])?;
        let mut hosts = self.look()?;
        self.check_selection(&hosts)?;
        hosts = self.await_other_runs(hosts)?;
        let records = hosts.all.values().filter_map(|it| it.record.as_ref());
        let targets = records.clone().filter_map(|it| it.target.as_ref());
        self.progress().target = targets.max_by_key(|it| it.run).cloned();
        let highest = records.map(DeployRecord::highest_run).max().unwrap_or(0);
        let now = millis(UNIX_EPOCH.elapsed().unwrap_or_default());
        self.progress().number = now.max(highest.saturating_add(1));
        let count = self.progress().names(|it| matches!(it, State::Waiting | State::Current)).len();
        let size = options.batch.map_or(1, |size| size.of(count));
        while let waiting = self.waiting()
            && !waiting.is_empty()
        {
            self.check_handlers(&hosts)?;
            let (batch, ranks) = (Vec::from_iter(waiting.iter().cloned()), hosts.ranks());
            let batch =
                if options.record_only { batch } else { next_batch(&waiting, &ranks, size) };
            if !options.record_only {
                let only_host = check_last_host(&hosts, &members::departed(client)?, &batch)?;
                if let Some(warning) = last_passing_warning(&batch, &ranks).or(only_host) {
                    print_stderr(&warning);
                }
            }
            steps::take(self, &batch)?;
            // Another run may have begun between two steps of this one.
            hosts = self.await_other_runs(self.look()?)?;
        }
        // Such a member may be a host that this agent does not know.
        warn_of_stale(&records::stale_members(client)?);
        self.finish()
    }

    fn waiting(&self) -> BTreeSet<String> {
        self.progress().names(|state| *state == State::Waiting).into_iter().collect()
    }

    /// Reads the hosts, and brings their states up to date.
    ///
    /// # Errors
    /// A host has failed, or the agent cannot know.
    fn look(&self) -> Result<Hosts, Failure> {
        let hosts = Hosts::read(&self.args.client, &self.args.service)?;
        if hosts.is_in_doubt {
            self.check_failures()?;
            return Err(self.doubt()?);
        }
        self.follow(&hosts, &members::departed(&self.args.client)?);
        self.check_failures()?;
        let progress = self.progress();
        let is_needed =
            |name: &&String| progress.hosts.get(*name).is_some_and(|it| it.state != State::Skipped);
        if let Some(name) = hosts.stale.iter().find(is_needed).map(|it| printable(it)) {
            return failed(format!(
                "the latest state of {name} does not arrive: is TCP blocked? Or add --skip {name}"
            ));
        }
        Ok(hosts)
    }

    fn check_failures(&self) -> Result<(), Failure> {
        let describe = |(name, why): (&String, &String)| format!("{}: {why}", printable(name));
        let failures = Vec::from_iter(self.progress().failures().into_iter().map(describe));
        if failures.is_empty() { Ok(()) } else { failed(failures.join("; ")) }
    }

    fn doubt(&self) -> Result<Failure, Failure> {
        let info: InfoBody = self.args.client.get("/v1/info", &[])?.parse()?;
        let why = match (info.doubt, &info.members_awaited.names[..]) {
            (Some(why), _) => printable(&why).into_owned(),
            (None, []) => "it has not fetched their services; see `swim info`".to_owned(),
            (None, names) => format!(
                "it has restarted, and awaits {}; if they are gone for good, run swim force-leave",
                output::names(names)
            ),
        };
        Ok(Failure::Failed(format!("this agent may not know all hosts, because {why}")))
    }

    fn follow(&self, hosts: &Hosts, departed: &States) {
        let (options, mut progress) = (&self.args.options, self.progress());
        // The instances of a member that has left are not known.
        let all = hosts.all.iter().filter(|(name, it)| is_host(it) || departed.contains_key(*name));
        let all = all.map(|(name, _)| name);
        let selected = all.filter(|_| options.member.is_empty()).chain(&options.member);
        for name in selected {
            progress.hosts.entry(name.clone()).or_default();
        }
        let number = progress.number;
        for (name, own) in &mut progress.hosts {
            let (host, departure) = (hosts.all.get(name), departed.get(name));
            own.maintenance = host.and_then(|it| it.maintenance.clone());
            if own.state.is_open() {
                own.state = self.open_state(name, host, departure, number);
                let record = host.and_then(|it| it.record.as_ref());
                if let Some(record) = record.filter(|it| number == 0 || it.run != number) {
                    own.former = record.clone();
                }
            }
            if own.state == State::Done {
                own.departure = departure.cloned();
                if let Some(why) =
                    host.filter(|_| departure.is_none()).and_then(|it| self.breakage(it))
                {
                    own.state = State::Failed(why);
                }
            }
        }
    }

    /// Returns the state of a host that has no order yet, or whose order got no answer.
    fn open_state(
        &self,
        name: &String,
        host: Option<&Host>,
        departure: Option<&String>,
        number: u64,
    ) -> State {
        let Args { version, options, .. } = self.args;
        if options.skip.contains(name) {
            return State::Skipped;
        }
        if let Some(state) = departure {
            return State::Absent(state.clone());
        }
        // A named host may get its first instance.
        if !host.is_some_and(is_host) && !options.member.contains(name) {
            return State::Absent("no instance".to_owned());
        }
        let record = host.and_then(|it| it.record.as_ref()).filter(|it| it.has_finished(version));
        match record {
            Some(record) if number > 0 && record.run == number => State::Done,
            Some(_) if options.if_different && host.and_then(Host::breakage).is_none() => {
                State::Current
            }
            _ => State::Waiting,
        }
    }

    /// Returns what is wrong with a live host whose step has succeeded.
    fn breakage(&self, host: &Host) -> Option<String> {
        // The keys of an agent that restarts are missing for a moment.
        let version = host.record.as_ref().map(DeployRecord::version);
        if version.is_some_and(|it| it != Some(&self.args.version)) {
            return Some("another deploy has replaced the version".to_owned());
        }
        host.breakage().map(|why| match self.args.options.record_only {
            true if host.has_failed_deploy() => {
                format!("recorded, but {why}; put it back with `swim service maintenance ID off`")
            }
            true => format!("recorded, but {why}"),
            false => format!("after its step, {why}"),
        })
    }

    fn check_selection(&self, hosts: &Hosts) -> Result<(), Failure> {
        let Args { client, options, service, .. } = self.args;
        if !options.member.is_empty() || !options.skip.is_empty() {
            let (all, _) = members::states(client, &[])?;
            members::check_names(options.member.iter().chain(&options.skip), &all)?;
        }
        if self.progress().hosts.is_empty() {
            return failed(format!("nothing was sent: no member has the service {service:?}"));
        }
        self.check_handlers(hosts)
    }

    fn check_handlers(&self, hosts: &Hosts) -> Result<(), Failure> {
        let waiting = self.waiting();
        let problem = |name: &String| handler_problem(hosts.all.get(name));
        let Some(first) = waiting.iter().find_map(problem) else { return Ok(()) };
        let names = output::names(waiting.iter().filter(|it| problem(it) == Some(first)));
        failed(format!("{names}: it {first}; repair that, or leave it out with --skip"))
    }

    /// Waits for other runs on the hosts that have no order yet, also for an interrupted one.
    fn await_other_runs(&self, mut hosts: Hosts) -> Result<Hosts, Failure> {
        let mut others = OtherRuns::default();
        loop {
            let waiting = self.waiting();
            let step_of = |name: &String| hosts.all.get(name)?.record.as_ref()?.running_step();
            let running = waiting.iter().find_map(|it| Some((it.as_str(), step_of(it)?)));
            match others.observe(Instant::now(), running) {
                Verdict::Go => return Ok(hosts),
                Verdict::Wait => {}
                Verdict::WaitFor(name) => {
                    let name = printable(&name);
                    print_stderr(&format!("waiting for {name}, where another deploy runs"));
                }
                Verdict::Stuck(name) => {
                    let name = printable(&name);
                    return failed(format!("{name}: the step of another deploy does not end"));
                }
            }
            sleep(OTHER_RUN_PAUSE);
            hosts = self.look()?;
        }
    }

    /// Gives a run of the whole service its target, by which readers find the hosts that missed it.
    fn finish(&self) -> Result<(), Failure> {
        let (options, progress) = (&self.args.options, self.progress().clone());
        let mut left_out = progress.left_out();
        let mut reached = progress.names(|it| matches!(it, State::Done | State::Current));
        reached.retain(|name| !left_out.contains_key(name));
        if reached.is_empty() {
            return failed(format!(
                "no live host is selected: {}",
                members::describe(left_out.iter())
            ));
        }
        if !options.member.is_empty() {
            left_out.retain(|name, _| !options.skip.contains(name));
            return match members::describe(left_out.iter()) {
                names if names.is_empty() => Ok(()),
                names => failed(format!("not reached: {names}")),
            };
        }
        let mut skipped = BTreeSet::from_iter(progress.names(|state| *state == State::Skipped));
        // `--skip` lets a host keep its clients, and gives none to a host that was out.
        skipped.retain(|name| !progress.has_missed(name));
        let why = if skipped.len() > Target::MAX_SKIPPED {
            format!("it has skipped more than {} hosts", Target::MAX_SKIPPED)
        } else {
            let finish = DeployAction::Finish { skipped };
            match orders::send(self.args, progress.number, finish, &reached, orders::ANSWER_TIME) {
                Ok(answers) if answers.values().any(Result::is_ok) => return Ok(()),
                Ok(_) => "no host has stored its end".to_owned(),
                Err(error) => error.to_string(),
            }
        };
        print_stderr(&format!("warning: hosts that have missed this run will get clients: {why}"));
        Ok(())
    }
}
