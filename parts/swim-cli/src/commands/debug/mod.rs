//! `swim debug`: writes one file for a bug report.

mod fields;

use std::path::PathBuf;
use std::sync::mpsc;
use std::time::{Duration, Instant, UNIX_EPOCH};
use std::{fs, thread};

use serde_json::{Map, Value, json};
use swim_cluster::EventStream;
use swim_cluster::keys::write_private;
use swim_util::home;

use crate::client::{Client, Format};
use crate::commands::{info, keygen};
use crate::output;
use crate::output::failure::Failure;
use crate::output::secrets;
use fields::pick;

/// Most members whose history is fetched, with one request each.
const MAX_HISTORIES: usize = 32;
/// The stream of events has no end. Its backlog is over after this pause, or after this time.
const EVENTS_PAUSE: Duration = Duration::from_millis(500);
const EVENTS_TIME: Duration = Duration::from_secs(5);
const LEFT_OUT: &str = "keys, tokens, the values of keys and of metadata, tags, commands, the \
    requests and the output of checks, the payloads of events, the notes of problems, the \
    error of a reload, and the log";

/// Write one file for a bug report, with the state of the agent and no secrets.
#[derive(clap::Args)]
pub struct Args {
    /// The new file [default: swim-debug-SECONDS.json, in the current directory].
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    out: Option<PathBuf>,
    #[command(flatten)]
    client: Client,
}

/// The parts of the file, and the reasons for those that it lacks.
#[derive(Default)]
struct Report {
    parts: Map<String, Value>,
    missing: Map<String, Value>,
}

impl Report {
    fn add(&mut self, name: &str, part: Result<Value, Failure>) {
        match part {
            Ok(part) => self.parts.insert(name.to_owned(), part),
            Err(why) => self.missing.insert(name.to_owned(), why.to_string().into()),
        };
    }
}

/// Fails only if the agent gives no information at all, or the file cannot be written.
pub(crate) fn run(Args { out, client }: &Args) -> Result<(), Failure> {
    let seconds = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let path = out.clone().unwrap_or_else(|| format!("swim-debug-{seconds}.json").into());
    if path.as_os_str() == "-" {
        return Err(Failure::Usage("--out needs the name of a file".to_owned()));
    }
    let path = home::expand(&path).map_err(Failure::Usage)?;
    let cannot_write = |error| Failure::Failed(format!("cannot write {}: {error}", path.display()));
    keygen::check_is_new(&path).map_err(cannot_write)?;

    let Report { mut parts, missing } = collect(client)?;
    let names = Vec::from_iter(parts.keys().cloned());
    parts.insert("missing".to_owned(), missing.clone().into());
    parts.insert("left_out".to_owned(), LEFT_OUT.into());
    let text = output::escaped_json(&format!("{:#}", Value::from(parts))) + "\n";
    // An encryption key may have been pasted in place of any text.
    let is_separator = |it: char| matches!(it, '"' | '\\' | ' ');
    let keys = text.split(is_separator).filter(|it| it.ends_with('=') && secrets::is_key(it));
    let text = keys.fold(text.clone(), |text, key| text.replace(key, "(not shown)"));
    write_private(&path, text.as_bytes()).map_err(cannot_write)?;

    let file = fs::canonicalize(&path).unwrap_or(path).display().to_string();
    if client.format == Format::Json {
        let summary =
            json!({ "file": file, "parts": names, "missing": missing, "left_out": LEFT_OUT });
        return output::print_json(&summary);
    }
    let mut lines = vec![
        format!("wrote {}", output::printable(&file)),
        format!("it has: {}", names.join(", ")),
        format!("it leaves out: {LEFT_OUT}"),
    ];
    for (name, why) in &missing {
        let why = output::printable(why.as_str().unwrap_or_default());
        lines.push(format!("it lacks the {name}: {why}"));
    }
    lines.push(
        "it names your members, addresses and services, so read it before you send it".into(),
    );
    output::print(&lines.join("\n"))
}

fn collect(client: &Client) -> Result<Report, Failure> {
    let get = |path: &str| client.get(path, &[])?.parse::<Value>();
    let (info, mut report) = (get("/v1/info")?, Report::default());
    let version = json!({ "agent": info["version"], "command": env!("CARGO_PKG_VERSION"),
        "system": std::env::consts::OS, "architecture": std::env::consts::ARCH });
    report.add("version", Ok(version));
    report.add("agent", Ok(pick(&info, fields::INFO)));
    report.add("problems", Ok(pick(&info["problems"], fields::PROBLEM)));
    report.add("settings", get("/v1/settings").map(|it| pick(&it["settings"], fields::SETTINGS)));

    let members = get("/v1/members").map(|it| pick(&it["members"], fields::MEMBER));
    let mut failing = members.as_ref().map(failing_members).unwrap_or_default();
    // A member may have recovered before somebody runs this command.
    let accused = info["accusations"].as_array().into_iter().flatten();
    for name in accused.filter_map(|it| it["name"].as_str()).filter(|name| info["name"] != *name) {
        let is_listed =
            |all: &Value| all.as_array().into_iter().flatten().any(|it| it["name"] == name);
        if members.as_ref().is_ok_and(is_listed) && !failing.iter().any(|it| it == name) {
            failing.push(name.to_owned());
        }
    }
    report.add("members", members);
    let further = failing.split_off(failing.len().min(MAX_HISTORIES)).len();
    if further > 0 {
        let why = format!("it has that of only {MAX_HISTORIES} members");
        report.missing.insert(format!("history of {further} failing members"), why.into());
    }
    let history = |name: String| {
        let history = pick(&get(&info::path(&name))?["history"], fields::INCIDENT);
        Ok(json!({ "member": name, "history": history }))
    };
    let own =
        json!({ "member": info["name"], "history": pick(&info["accusations"], fields::INCIDENT) });
    report.add("history", [Ok(own)].into_iter().chain(failing.into_iter().map(history)).collect());

    let instances = |body: Value| {
        let lists = ["instances", "other_instances", "lost"];
        Value::from_iter(lists.map(|list| (list, pick(&body[list], fields::INSTANCE))))
    };
    report.add("services", get("/v1/services").map(instances));
    let samples = |text: &str| text.lines().filter(|line| !line.starts_with('#')).collect();
    report.add("metrics", client.get("/metrics", &[]).map(|body| samples(body.text())));
    report.add("events", recent_events(client));
    Ok(report)
}

/// Returns the suspects and the dead, the latest change first.
fn failing_members(members: &Value) -> Vec<String> {
    let all = members.as_array().into_iter().flatten();
    let mut failing =
        Vec::from_iter(all.filter(|it| it["state"] == "suspect" || it["state"] == "dead"));
    failing.sort_by_key(|member| member["age_ms"].as_u64());
    failing.iter().filter_map(|member| member["name"].as_str()).map(str::to_owned).collect()
}

fn recent_events(client: &Client) -> Result<Value, Failure> {
    let (client, (sender, received)) = (client.clone(), mpsc::channel());
    let read = move || {
        let query = [("backlog", EventStream::KEPT.to_string()), ("services", "true".to_owned())];
        match client.get_lines("/v1/events", &query, None) {
            Ok(lines) => {
                // The pause counts from the start of the answer.
                let mut lines = [Ok(String::new())].into_iter().chain(lines);
                drop(lines.try_for_each(|line| sender.send(line)));
            }
            Err(failure) => drop(sender.send(Err(failure))),
        }
    };
    thread::Builder::new().spawn(read).map_err(|error| Failure::Failed(error.to_string()))?;
    received.recv().map_err(|error| Failure::Failed(error.to_string()))??;

    let (start, mut events) = (Instant::now(), Vec::new());
    while start.elapsed() < EVENTS_TIME
        && let Ok(Ok(line)) = received.recv_timeout(EVENTS_PAUSE)
    {
        if let Some(Ok(event)) = line.strip_prefix("data:").map(serde_json::from_str) {
            events.push(pick(&event, fields::of_event(&event)));
        }
    }
    Ok(events.into())
}
