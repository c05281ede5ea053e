//! Explains the fields and counters of `GET /v1/info`, one sentence each.

use std::collections::BTreeMap;

use crate::metrics::Counter;

/// Name and description of each field. `counters` describes the counters.
const FIELDS: [(&str, &str); 37] = [
    ("name", "Name of this member, unique in the cluster."),
    ("address", "Advertised address, which other members send to."),
    ("bind_address", "Address that the gossip sockets are bound to."),
    ("http_address", "Address of the HTTP API."),
    ("cluster", "Cluster name. Packets of other clusters are dropped."),
    (
        "sealing",
        "Encryption mode. accept sends plaintext and accepts both kinds of packets, send \
         encrypts and accepts both, require allows encrypted packets only.",
    ),
    ("certificate", "The earliest end of the certificate and its authorities, and any problem."),
    (
        "version",
        "Program version. Agents with the same major version of the wire format are \
         compatible.",
    ),
    ("state", "alive, or left after the agent has begun to leave."),
    ("uptime_ms", "Time since the agent started."),
    ("incarnation", "Grows when the agent restarts, changes its metadata or refutes a suspicion."),
    (
        "ready",
        "true if the agent has joined its cluster, other members reach it, and it is not leaving.",
    ),
    ("unreached", "Why another member does not reach or accept the agent, and what to do."),
    (
        "isolated",
        "Set while the agent receives nothing from other members: its network has failed, or all \
         others have. It then cannot know which of them run.",
    ),
    (
        "local_health",
        "0 if the agent receives normally, 8 at worst. Above 0 the agent may have network or \
         load problems, so it uses longer timeouts.",
    ),
    ("probe_interval_ms", "Current protocol period. The agent probes one member in each."),
    (
        "suspicion_timeout_ms",
        "Time until a suspect is marked dead, if no other member confirms the suspicion.",
    ),
    ("tolerate_pause_ms", "A member that is silent for less than this is not reported dead."),
    ("members", "Number of members in each state. Dead members are listed for a day by default."),
    ("members_held", "Size of the member table, including dead members that are not removed yet."),
    (
        "max_members",
        "Size limit of the member table. When it is full, a new member replaces the one that died \
         or left first. If there is none, the new member is rejected.",
    ),
    (
        "allow",
        "Networks that may contain members. Other addresses are ignored. An empty list allows \
         all.",
    ),
    (
        "updates_waiting",
        "Queued updates. Steadily above some hundreds: updates arrive faster than they can be \
         gossiped.",
    ),
    (
        "events_waiting",
        "Queued user events and queries. When the queue is full, new ones are rejected.",
    ),
    ("queries_open", "Open queries that this agent sent."),
    ("streams_open", "Open event streams of the HTTP API, at most 64."),
    (
        "standstill",
        "Last time that the agent did not run for a second or more: paused, suspended or \
         without CPU time. Other members may suspect it after that.",
    ),
    ("join_attempts", "Failed attempts of the current join, or null without one."),
    (
        "unanswered_seeds",
        "Seeds that have not answered, with reasons. Empty once the agent is in a cluster with \
         other members.",
    ),
    (
        "members_missing",
        "Members that were live before this agent restarted and have not been seen since. \
         Needs a data directory. swim force-leave removes one.",
    ),
    ("services", "Services, their instances on live members, and those with a failing check."),
    ("accusations", "Recent suspicions of any member, and events about the agent itself."),
    (
        "coordinate",
        "Network coordinate: position, height (delay of the agent's own link) and relative \
         error, which starts at 1.5. null if coordinates are disabled.",
    ),
    ("view_hash", "Hash of all live members. Agents with the same view have the same hash."),
    ("convergence.avg_rounds_to_converge", "Gossip rounds until an update arrives here, mean."),
    ("convergence.message_overhead", "Messages sent per new update."),
    (
        "convergence.false_positive_rate",
        "Share of suspicions and deaths that were refuted. Near 0 on a healthy network.",
    ),
];

/// Returns the description of each field and counter, by name.
pub(crate) fn all(counters: &BTreeMap<String, Counter>) -> BTreeMap<String, String> {
    let counters = counters.iter().map(|(name, counter)| (name.as_str(), counter.description));
    let all = FIELDS.into_iter().chain(counters);
    all.map(|(name, description)| (name.to_owned(), description.to_owned())).collect()
}
