//! A schedule as one line: the cluster and then the steps, separated by semicolons.
//!
//! ```text
//! seed=7 members=24 tolerate=20s encrypted; 10s+18s drop=all 0-3 out except=9; 26s+15s pause 12
//! ```
//!
//! A step is `START[+LENGTH] ACTION HOSTS`, and then its options. `tools/sim/SEARCH.md`
//! lists the words.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use swim_core::Time;
use swim_core::engine::MemberIdx;

use super::schedule::{
    Action, Arrival, BOOT, Cluster, Comeback, Direction, Ending, Hosts, MAX_MEMBERS, Proxy,
    Schedule, Step, Work,
};
use crate::network::{Effect, Protocols};

const MAX_SECONDS: f64 = 7.0 * 86_400.0;
const MAX_BYTES: u32 = 1 << 20;

type Words<T> = &'static [(&'static str, T)];

const PROTOCOLS: Words<Protocols> = &[
    ("all", Protocols::Both),
    ("udp", Protocols::Udp),
    ("tcp", Protocols::Tcp),
    ("port", Protocols::Port),
];
const PROXIES: Words<Proxy> = &[("in", Proxy::Port), ("transparent", Proxy::Transparent)];
const DIRECTIONS: Words<Direction> =
    &[("out", Direction::Out), ("in", Direction::In), ("each", Direction::Each)];
const ENDINGS: Words<Ending> =
    &[("crash", Ending::Crash), ("power-off", Ending::PowerOff), ("leave", Ending::Leave)];
const COMEBACKS: Words<Comeback> =
    &[("fresh", Comeback::Fresh), ("successor", Comeback::Successor)];
const WORK: Words<Work> = &[
    ("metadata", Work::Metadata),
    ("keys", Work::Keys),
    ("event", Work::Event),
    ("query", Work::Query),
    ("request", Work::Request),
];

/// Returns the word for a value. A default has none.
fn word<T: PartialEq>(words: Words<T>, value: T) -> &'static str {
    words.iter().find(|(_, it)| *it == value).map_or("", |(word, _)| word)
}

fn meaning<T: Copy>(words: Words<T>, word: &str) -> Result<T, String> {
    let found = words.iter().find(|(it, _)| *it == word);
    found.map(|(_, value)| *value).ok_or_else(|| format!("{word:?} is unknown"))
}

fn seconds(time: Duration) -> String {
    format!("{}s", time.as_millis() as f64 / 1_000.0)
}

/// Writes hosts as numbers and ranges, such as `0-3,7`.
pub(super) fn ranges(hosts: &Hosts) -> String {
    let numbers: Vec<u32> = hosts.iter().map(|host| host.0).collect();
    let ranges = numbers.chunk_by(|a, b| a + 1 == *b).map(|range| match range {
        [first, .., last] => format!("{first}-{last}"),
        _ => range[0].to_string(),
    });
    ranges.collect::<Vec<_>>().join(",")
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cluster = &self.cluster;
        let pause = seconds(cluster.tolerate_pause);
        write!(f, "seed={} members={} tolerate={pause}", cluster.seed, cluster.members)?;
        if let Some(max) = cluster.max_members {
            write!(f, " max-members={max}")?;
        }
        if cluster.zones > 0 {
            write!(f, " zones={}", cluster.zones)?;
        }
        if cluster.is_encrypted {
            write!(f, " encrypted")?;
        }
        if !cluster.without_links.is_empty() {
            write!(f, " no-links={}", ranges(&cluster.without_links))?;
        }
        if let Some(monitors) = cluster.monitors {
            write!(f, " monitors={monitors}")?;
        }
        if !cluster.skew.is_zero() {
            write!(f, " skew={}", seconds(cluster.skew))?;
        }
        if !cluster.handler_time.is_zero() {
            write!(f, " handler={}", seconds(cluster.handler_time))?;
        }
        for step in &self.steps {
            let length = step.lasts.map(|it| format!("+{}", seconds(it))).unwrap_or_default();
            write!(f, "; {}{length} {step}", seconds(step.at.since(Time::ZERO)))?;
        }
        Ok(())
    }
}

impl fmt::Display for Step {
    /// Writes the step without its times.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.action {
            Action::Network(Effect::Drop(of), _) => write!(f, "drop={}", word(PROTOCOLS, of)),
            Action::Network(Effect::Reject(of), _) => write!(f, "reject={}", word(PROTOCOLS, of)),
            Action::Network(Effect::Loss(percent), _) => write!(f, "loss={percent}"),
            Action::Network(Effect::Delay(delay), _) => write!(f, "delay={}", seconds(delay)),
            Action::Network(Effect::Rate(kilobits), _) => write!(f, "kbit={kilobits}"),
            Action::Sidecar => write!(f, "sidecar"),
            Action::ProxyRestart(_) => write!(f, "proxy-restart"),
            Action::Pause => write!(f, "pause"),
            Action::Suspend => write!(f, "suspend"),
            Action::Start(_) => write!(f, "start"),
            Action::ForceLeave { .. } => write!(f, "force-leave"),
            Action::Slow(wait) => write!(f, "slow={}", seconds(wait)),
            Action::Stop(ending, _) => write!(f, "{}", word(ENDINGS, ending)),
            Action::Work(work, bytes) => write!(f, "{}={bytes}", word(WORK, work)),
        }?;
        write!(f, " {}", ranges(&self.hosts))?;
        let option = match self.action {
            Action::Network(_, direction) => word(DIRECTIONS, direction),
            Action::Stop(_, comeback) => word(COMEBACKS, comeback),
            Action::ProxyRestart(proxy) => word(PROXIES, proxy),
            Action::ForceLeave { prunes: true } => "prune",
            _ => "",
        };
        if !option.is_empty() {
            write!(f, " {option}")?;
        }
        if !self.others.is_empty() {
            let key = match self.action {
                Action::Work(..) => "to",
                Action::ForceLeave { .. } => "of",
                Action::Start(Arrival::Newcomer) => "via",
                Action::Start(Arrival::Namesake) => "as",
                _ => "except",
            };
            write!(f, " {key}={}", ranges(&self.others))?;
        }
        Ok(())
    }
}

impl FromStr for Schedule {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let mut parts = line.split(';').map(str::trim);
        let cluster = parse_cluster(parts.next().unwrap_or_default())?;
        let step =
            |text| parse_step(text, cluster.members).map_err(|why| format!("{why} in {text:?}"));
        let steps = parts.map(step).collect::<Result<_, _>>()?;
        let schedule = Self { cluster, steps };
        if schedule.join_hosts().is_empty() {
            return Err("all members stop for good".to_owned());
        }
        Ok(schedule)
    }
}

impl Schedule {
    /// Reads a file of commands as the search prints them, with comments between them.
    ///
    /// # Panics
    /// A schedule is invalid.
    pub fn listed_in(file: &str) -> impl Iterator<Item = Self> {
        file.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(|line| {
            let schedule = line.trim_start_matches("swim-sim search --replay ").trim_matches('\'');
            schedule.parse().expect("a valid schedule")
        })
    }
}

fn key_and_value(word: &str) -> (&str, &str) {
    word.split_once('=').unwrap_or((word, ""))
}

fn parse_cluster(text: &str) -> Result<Cluster, String> {
    let settings = || text.split_whitespace().map(key_and_value);
    let (_, members) =
        settings().find(|(key, _)| *key == "members").ok_or("members= is missing")?;
    let mut cluster = Cluster::new(1, parse_number(members, 2..=MAX_MEMBERS)?);
    for setting in settings() {
        match setting {
            ("members", _) => {}
            ("seed", seed) => cluster.seed = parse_number(seed, 0..=u64::MAX)?,
            ("tolerate", pause) => cluster.tolerate_pause = parse_seconds(pause)?,
            ("max-members", max) => cluster.max_members = Some(parse_number(max, 2..=MAX_MEMBERS)?),
            ("zones", zones) => cluster.zones = parse_number(zones, 0..=MAX_MEMBERS)?,
            ("encrypted", "") => cluster.is_encrypted = true,
            ("no-links", hosts) => cluster.without_links = parse_hosts(hosts, cluster.members)?,
            ("monitors", max) => cluster.monitors = Some(parse_number(max, 2..=MAX_MEMBERS)?),
            ("skew", skew) => cluster.skew = parse_seconds(skew)?,
            ("handler", time) => cluster.handler_time = parse_seconds(time)?,
            (key, _) => return Err(format!("{key:?} is no setting of a cluster")),
        }
    }
    Ok(cluster)
}

fn parse_step(text: &str, members: u32) -> Result<Step, String> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let [time, action, hosts, ref options @ ..] = words[..] else {
        return Err("a time, an action or the hosts are missing".to_owned());
    };
    let (start, length) = time.split_once('+').map_or((time, None), |(a, b)| (a, Some(b)));
    let mut step = Step {
        at: Time::ZERO + parse_seconds(start)?,
        lasts: length.map(parse_seconds).transpose()?,
        action: parse_action(action)?,
        hosts: parse_hosts(hosts, members)?,
        others: Hosts::new(),
    };
    for option in options {
        match (&mut step.action, key_and_value(option)) {
            (Action::Network(..), ("except", hosts))
            | (Action::ForceLeave { .. }, ("of", hosts))
            | (Action::Start(Arrival::Newcomer), ("via", hosts))
            | (Action::Work(Work::Request, _), ("to", hosts)) => {
                step.others = parse_hosts(hosts, members)?;
            }
            (Action::Start(arrival), ("as", host)) => {
                *arrival = Arrival::Namesake;
                step.others = [MemberIdx(parse_number(host, 0..=members - 1)?)].into();
            }
            (Action::ForceLeave { prunes }, ("prune", "")) => *prunes = true,
            (Action::Network(_, direction), _) => *direction = meaning(DIRECTIONS, option)?,
            (Action::Stop(_, comeback), _) => *comeback = meaning(COMEBACKS, option)?,
            (Action::ProxyRestart(proxy), _) => *proxy = meaning(PROXIES, option)?,
            _ => return Err(format!("{option:?} is unknown")),
        }
    }
    if let Some(option) = step.missing_option() {
        return Err(format!("{option}= is missing"));
    }
    let mistake = match step.action {
        _ if step.at < Time::ZERO + BOOT => "the members have not started yet",
        Action::Start(_) | Action::ForceLeave { .. } if length.is_some() => {
            "the step has no length"
        }
        Action::Slow(wait) if wait > Duration::from_secs(1) => "slow= is above 1s",
        _ => return Ok(step),
    };
    Err(mistake.to_owned())
}

fn parse_action(text: &str) -> Result<Action, String> {
    let network = |effect| Action::Network(effect, Direction::Across);
    Ok(match key_and_value(text) {
        ("drop", protocols) => network(Effect::Drop(meaning(PROTOCOLS, protocols)?)),
        ("reject", protocols) => network(Effect::Reject(meaning(PROTOCOLS, protocols)?)),
        ("loss", percent) => network(Effect::Loss(parse_number(percent, 0..=100)?)),
        ("delay", delay) => network(Effect::Delay(parse_seconds(delay)?)),
        ("kbit", kilobits) => network(Effect::Rate(parse_number(kilobits, 1..=u32::MAX)?)),
        ("sidecar", "") => Action::Sidecar,
        ("proxy-restart", "") => Action::ProxyRestart(Proxy::Mesh),
        ("pause", "") => Action::Pause,
        ("suspend", "") => Action::Suspend,
        ("start", "") => Action::Start(Arrival::Newcomer),
        ("force-leave", "") => Action::ForceLeave { prunes: false },
        ("slow", wait) => Action::Slow(parse_seconds(wait)?),
        (ending, "") => Action::Stop(meaning(ENDINGS, ending)?, Comeback::Stored),
        (work, bytes) => Action::Work(meaning(WORK, work)?, parse_number(bytes, 0..=MAX_BYTES)?),
    })
}

fn parse_number<N>(text: &str, limits: RangeInclusive<N>) -> Result<N, String>
where
    N: FromStr + PartialOrd + fmt::Display,
{
    let number = text.parse().ok().filter(|number| limits.contains(number));
    number
        .ok_or_else(|| format!("{text:?} is no number from {} to {}", limits.start(), limits.end()))
}

/// Parses one number, or a range such as `2-12`.
pub(super) fn parse_range(
    text: &str,
    limits: RangeInclusive<u32>,
) -> Result<RangeInclusive<u32>, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let first = parse_number(first, limits.clone())?;
    Ok(first..=parse_number(last, first..=*limits.end())?)
}

fn parse_seconds(text: &str) -> Result<Duration, String> {
    let number = text.strip_suffix('s').ok_or_else(|| format!("{text:?} lacks the unit s"))?;
    let seconds = parse_number(number, 0.0..=MAX_SECONDS)?;
    Ok(Duration::from_millis((seconds * 1_000.0).round() as u64))
}

fn parse_hosts(text: &str, members: u32) -> Result<Hosts, String> {
    let mut hosts = Hosts::new();
    for range in text.split(',') {
        hosts.extend(parse_range(range, 0..=members - 1)?.map(MemberIdx));
    }
    Ok(hosts)
}
