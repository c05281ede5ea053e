//! Says how a run has ended, and which commands resume and undo it.

use std::collections::BTreeSet;
use std::env;

use serde_json::json;

use super::progress::{Host, Progress, State};
use super::{Args, Options};
use crate::client::Format;
use crate::commands::rollout::members::describe;
use crate::output::failure::print_stderr;
use crate::output::{self, printable};

/// A command without them could reach another cluster.
const CONNECTION_FLAGS: [&str; 3] = ["--http-addr", "--token-file", "--ca-file"];

/// A run, as a command.
#[derive(Clone)]
struct Command<'a> {
    service: &'a str,
    version: &'a str,
    options: Options,
}

/// Why the run has no command that undoes it.
#[derive(Debug, PartialEq, Eq)]
enum NoUndo {
    NothingChanged,
    /// The former version of a changed host is unknown.
    Unknown,
    /// The changed hosts need these different versions.
    Several(Vec<String>),
    /// The run has installed the version that an undo would restore.
    SameVersion,
}

impl NoUndo {
    fn text(&self) -> String {
        let why = match self {
            Self::NothingChanged => return "No host has changed.".to_owned(),
            Self::Unknown => "a changed host had no known version".to_owned(),
            Self::Several(versions) => {
                format!("the changed hosts need different versions: {}", output::names(versions))
            }
            Self::SameVersion => "the last good version is the one of this run".to_owned(),
        };
        format!("No undo is known, because {why}.")
    }
}

fn is_changed(state: &State) -> bool {
    matches!(state, State::Running | State::Done | State::Failed(_))
}

impl<'a> Command<'a> {
    fn for_hosts(mut self, names: Vec<String>) -> Self {
        (self.options.member, self.options.skip) = (names, Vec::new());
        self
    }

    /// Returns the command that finishes this run. It names hosts if an unfinished one has the
    /// version from before the run, as with `latest`.
    fn resume(&self, progress: &Progress) -> Self {
        let (mut resume, done) = (self.clone(), progress.names(|it| *it == State::Done));
        let looks_finished = |it: &Host| {
            !matches!(it.state, State::Done | State::Skipped)
                && it.former.has_finished(self.version)
        };
        if self.options.if_different || !progress.hosts.values().any(looks_finished) {
            resume.options.if_different = true;
        } else if self.options.member.is_empty() {
            // It stays a run of the whole service, which also takes a host that returns.
            resume.options.skip.extend(done);
        } else {
            resume.options.member.retain(|name| !done.contains(name));
        }
        resume
    }

    /// Returns the command that gives the changed hosts their former version. It names them if it
    /// would otherwise change another host.
    fn undo(&self, progress: &'a Progress) -> Result<Self, NoUndo> {
        let changed = progress.hosts.iter().filter(|(_, it)| is_changed(&it.state));
        let formers =
            BTreeSet::from_iter(changed.map(|(name, it)| progress.version_to_restore(name, it)));
        let formers: Vec<&str> =
            formers.into_iter().collect::<Option<_>>().ok_or(NoUndo::Unknown)?;
        let version = match formers[..] {
            [] => return Err(NoUndo::NothingChanged),
            [version] if version == self.version => return Err(NoUndo::SameVersion),
            [version] => version,
            _ => return Err(NoUndo::Several(formers.into_iter().map(str::to_owned).collect())),
        };
        // A current host belongs to the deploy that this run resumes, unless that has finished.
        let is_undone = |it: &Host| {
            let before = it.former.update.as_ref().and_then(|it| it.before.as_deref());
            let is_open = it.former.target.as_ref().is_none_or(|last| last.run < it.former.run);
            is_changed(&it.state)
                || it.state == State::Current && is_open && before == Some(version)
        };
        let is_left_alone = |it: &Host| {
            matches!(it.state, State::Skipped | State::Absent(_))
                || it.former.working_version() == Some(version)
        };
        let mut undo = Self { version, ..self.clone() };
        undo.options.if_different = true;
        if progress.hosts.values().all(|it| is_undone(it) || is_left_alone(it)) {
            return Ok(undo);
        }
        let undone = progress.hosts.iter().filter(|(_, host)| is_undone(host));
        Ok(undo.for_hosts(undone.map(|(name, _)| name.clone()).collect()))
    }

    /// Returns the text for a shell. `connection` has flags with their values.
    fn text(&self, connection: &[(&str, String)]) -> String {
        let Options { batch, member, skip, watch, if_different, record_only } = &self.options;
        let mut words = vec![format!("swim deploy {}", quoted(self.service))];
        let is_like_flag = self.version.starts_with('-');
        words.extend((!is_like_flag).then(|| quoted(self.version)));
        words.extend(if_different.then(|| "--if-different".to_owned()));
        words.extend(record_only.then(|| "--record-only".to_owned()));
        words.extend(batch.map(|size| format!("--batch {size}")));
        words.extend(watch.map(|time| match time.subsec_millis() {
            0 => format!("--watch {}s", time.as_secs()),
            _ => format!("--watch {}ms", time.as_millis()),
        }));
        words.extend(member.iter().map(|name| flag("--member", name)));
        words.extend(skip.iter().map(|name| flag("--skip", name)));
        words.extend(connection.iter().map(|(name, value)| flag(name, value)));
        words.extend(is_like_flag.then(|| format!("-- {}", quoted(self.version))));
        words.join(" ")
    }
}

fn flag(name: &str, value: &str) -> String {
    format!("{name}{}{}", if value.starts_with('-') { "=" } else { " " }, quoted(value))
}

/// Returns one word for a POSIX shell. Other members choose names and former versions.
fn quoted(text: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "_-.,:/@%+=".contains(it);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", printable(text).replace('\'', r"'\''"))
}

fn connection_flags() -> Vec<(&'static str, String)> {
    let words = Vec::from_iter(env::args_os().map(|it| it.to_string_lossy().into_owned()));
    let value_of = |flag: &'static str| {
        let value =
            words.iter().enumerate().find_map(|(at, word)| match word.strip_prefix(flag)? {
                "" => words.get(at + 1).cloned(),
                rest => rest.strip_prefix('=').map(str::to_owned),
            });
        Some((flag, value?))
    };
    CONNECTION_FLAGS.into_iter().filter_map(value_of).collect()
}

/// Returns a text such as `web-3, web-4 keep v41`.
fn kept_versions(progress: &Progress) -> Option<String> {
    let names = progress.names(|it| matches!(it, State::Waiting | State::Refused(_)));
    let records = names.iter().map(|it| &progress.hosts[it].former);
    let versions =
        BTreeSet::from_iter(records.map(|it| it.version().filter(|own| it.has_finished(own))));
    let (last, others) = names.split_last()?;
    let (subject, unknown) = match others {
        [] => (format!("{} keeps", printable(last)), "its version"),
        _ => (format!("{} and {} keep", output::names(others), printable(last)), "their versions"),
    };
    Some(match Vec::from_iter(versions)[..] {
        [Some(version)] => format!("{subject} {}", printable(version)),
        _ => format!("{subject} {unknown}"),
    })
}

/// Prints the summary, unless the run was refused before its start.
pub(super) fn print(args: &Args, progress: &Progress, has_succeeded: bool) {
    if progress.number == 0 {
        return;
    }
    let (service, version, options) = (&args.service, &args.version, args.options.clone());
    let (run, connection) = (Command { service, version, options }, connection_flags());
    let absent = progress.names(|it| matches!(it, State::Absent(_)));
    let resume = match has_succeeded {
        true => (!absent.is_empty()).then(|| run.clone().for_hosts(absent)),
        false => Some(run.resume(progress)),
    };
    let resume = resume.map(|it| it.text(&connection));
    let undo = run.undo(progress).map(|it| it.text(&connection));
    let text = match args.client.format {
        Format::Json => output::escaped_json(&to_json(progress, resume, undo.ok())),
        Format::Table => to_text(progress, has_succeeded, resume, undo),
    };
    // The terminal or the pipe may be gone.
    if output::print(&text).is_err() {
        print_stderr(&text);
    }
}

fn to_json(progress: &Progress, resume: Option<String>, undo: Option<String>) -> String {
    let summary = json!({
        "type": "summary",
        "succeeded": progress.names(|it| *it == State::Done),
        "current": progress.names(|it| *it == State::Current),
        "failed": progress.names(|it| matches!(it, State::Failed(_))),
        "running": progress.names(|it| *it == State::Running),
        "not_started": progress.names(|it| matches!(it, State::Waiting | State::Refused(_))),
        "skipped": progress.left_out(),
        "maintenance": progress.in_maintenance(),
        "details": std::collections::BTreeMap::from_iter(progress.failures()),
        "resume": resume,
        "undo": undo,
    });
    summary.to_string()
}

fn to_text(
    progress: &Progress,
    has_succeeded: bool,
    resume: Option<String>,
    undo: Result<String, NoUndo>,
) -> String {
    let count = |state: State| progress.names(|it| *it == state).len();
    let mut lines = vec![match (has_succeeded, kept_versions(progress), count(State::Current)) {
        (false, Some(kept), _) => format!("stopped: {kept}."),
        (false, None, _) => "stopped.".to_owned(),
        (true, _, 0) => format!("done: {}.", output::count(count(State::Done), "host")),
        (true, _, current) => {
            let done = output::count(count(State::Done), "host");
            format!("done: {done}, and {current} had the version already.")
        }
    }];
    let (running, left_out) = (progress.names(|it| *it == State::Running), progress.left_out());
    if !running.is_empty() {
        let names = output::names(&running);
        lines.push(format!(
            "unfinished: {names}. A command that has begun goes on; see `swim deploys`."
        ));
    }
    if !left_out.is_empty() {
        lines.push(format!("skipped: {}", describe(left_out.iter())));
    }
    for (name, reason) in progress.in_maintenance() {
        let reason = if reason.is_empty() { reason } else { format!(" ({reason})") };
        let line = format!("{name} stays in maintenance{reason}, so its health is not known.");
        lines.push(printable(&line).into_owned());
    }
    let purpose = if has_succeeded { "For those hosts later" } else { "To resume" };
    lines.extend(resume.map(|command| format!("{purpose}: {command}")));
    lines.push(match undo {
        Ok(command) => format!("To undo: {command}"),
        Err(why) => why.text(),
    });
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use swim_catalog::internal::deploy::{DeployRecord, Target};

    use super::*;

    /// Each host is `STATE:VERSION` or `STATE:VERSION:BEFORE`. Their names are a, b and so on.
    fn progress(hosts: &str) -> Progress {
        let host = |text: &str| {
            let parts = Vec::from_iter(text.split(':'));
            let state = match parts[0] {
                "done" => State::Done,
                "failed" => State::Failed(String::new()),
                "current" | "finished" => State::Current,
                "dead" => State::Absent("dead".to_owned()),
                _ => State::Waiting,
            };
            let (version, before) = (parts.get(1), parts.get(2));
            let update =
                json!({"version": version, "before": before, "at": 0, "by": "", "outcome": "ok"});
            let target = (parts[0] == "finished").then(|| json!({"run": 0, "version": version}));
            let record = json!({"update": update, "target": target}).to_string();
            let former = DeployRecord::decode(record.as_bytes());
            Host { state, former: former.unwrap(), ..Host::default() }
        };
        let hosts = ('a'..).map(String::from).zip(hosts.split(' ').map(host)).collect();
        Progress { hosts, ..Progress::default() }
    }

    fn command(version: &str) -> Command<'_> {
        let options = Options { skip: vec!["z".to_owned()], ..Options::default() };
        Command { service: "web", version, options }
    }

    #[test]
    fn resume_names_hosts_that_versions_cannot_tell_apart() {
        for (version, hosts, expected) in [
            ("v2", "done:v1 failed:v1 waiting:v1", "v2 --if-different --skip z"),
            ("v2", "done waiting dead:v1", "v2 --if-different --skip z"),
            ("new", "done:new dead:new", "new --skip z --skip a"),
            ("new", "done:new failed:new waiting:new", "new --skip z --skip a"),
        ] {
            let text = command(version).resume(&progress(hosts)).text(&[]);
            assert_eq!(text, format!("swim deploy web {expected}"));
        }
    }

    #[test]
    fn undo_needs_one_former_version_and_spares_others() {
        let (all, named) = ("v1 --if-different --skip z", "v1 --if-different --member a");
        for (hosts, expected) in [
            ("done:v1 failed:v1 waiting:v1 dead", Ok(all)),
            ("failed:v1 current:v2:v1", Ok(all)),
            ("failed:v1 current:v2:v0", Ok(named)),
            ("done:v1 finished:v2:v1", Ok(named)),
            ("done:v1 waiting:v0", Ok(named)),
            ("done:v1 waiting", Ok(named)),
            ("done:v1 failed:v0", Err(NoUndo::Several(vec!["v0".to_owned(), "v1".to_owned()]))),
            ("done:v1 done", Err(NoUndo::Unknown)),
            ("done:v2", Err(NoUndo::SameVersion)),
            ("waiting:v1", Err(NoUndo::NothingChanged)),
        ] {
            let text = command("v2").undo(&progress(hosts)).map(|it| it.text(&[]));
            assert_eq!(text, expected.map(|it| format!("swim deploy web {it}")), "{hosts}");
        }
    }

    #[test]
    fn undo_gives_an_outdated_host_the_missed_version() {
        let target = Some(Target { run: 1, version: "v2".to_owned(), skipped: [].into() });
        let progress = Progress { target, ..progress("failed:v1 waiting:v2") };
        assert_eq!(command("v3").undo(&progress).map(|it| it.version), Ok("v2"));
    }

    #[test]
    fn texts_of_others_stay_text_in_a_shell() {
        let command = command("-v'; $(id)").for_hosts(vec!["-a b".to_owned()]);
        let expected = r"swim deploy web --member='-a b' --http-addr lb:1 -- '-v'\''; $(id)'";
        assert_eq!(command.text(&[("--http-addr", "lb:1".to_owned())]), expected);
    }
}
