//! The marks of rolling deploys, and their form in the files of services.
//!
//! The files list each marked instance as in maintenance, with the reason of its mark. So a release
//! without marks keeps it out too. The key `deploys` of the extended file says which of these
//! entries are no operator's. Such a release keeps that key, even when it ends the maintenance.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::published_mark::{MarkState, PublishedMark};

/// The key at the top of `services.extended.json`. It has a list, because the keys of an object
/// would be salvaged as services.
const KEY: &str = "deploys";

/// The marks by the names of their services, in lower case.
pub(crate) type Marks = BTreeMap<String, Mark>;

/// Keeps all instances of one service on this host out of the answers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    /// The name of the query that has begun the deploy.
    pub(crate) query: String,
    /// The reason that applies once no deploy runs.
    pub(crate) reason: String,
    /// The IDs that it covers. They are current only in the files.
    pub(crate) instances: BTreeSet<String>,
    /// The ID and the start of the command's process, which outlives a killed agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) process: Option<(u32, u64)>,
    #[serde(skip)]
    pub(crate) is_running: bool,
    /// Only published, because the output of a check may be in it.
    #[serde(skip)]
    pub(crate) cause: String,
}

impl Mark {
    pub(crate) fn to_published(&self) -> PublishedMark {
        let state = if self.is_running {
            MarkState::Running
        } else {
            MarkState::Failed(self.reason.clone())
        };
        PublishedMark { query: self.query.clone(), state, cause: self.cause.clone() }
    }
}

#[derive(Serialize, Deserialize)]
struct Entry {
    service: String,
    #[serde(flatten)]
    mark: Mark,
    /// Whether the main file may still lack the instances, or lack them already.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    changing: bool,
}

fn entries(top: &Map<String, Value>) -> Vec<Entry> {
    top.get(KEY).and_then(|it| Vec::deserialize(it).ok()).unwrap_or_default()
}

/// Reads the marks, and removes the entries that stand for them from `maintenance`.
pub(super) fn read(top: &Map<String, Value>, maintenance: &mut BTreeMap<String, String>) -> Marks {
    let mut marks = Marks::new();
    for Entry { service, mark, changing } in entries(top) {
        let is_listed = mark.instances.iter().any(|id| maintenance.contains_key(id));
        // Otherwise an operator has ended it after a rollback.
        if is_listed || changing || mark.instances.is_empty() {
            maintenance.retain(|id, reason| !mark.instances.contains(id) || *reason != mark.reason);
            marks.insert(service.to_ascii_lowercase(), mark);
        }
    }
    marks
}

/// Puts marks into the extended file that fit the main file both before and after a change.
pub(super) fn write(top: &mut Map<String, Value>, before: &Marks, after: &Marks) {
    let mut all = BTreeMap::from_iter(before);
    all.extend(after);
    let entry = |(service, mark): (&String, &Mark)| {
        let [old, new] = [before, after].map(|it| it.get(service).map(|it| &it.instances));
        let instances = old.into_iter().chain(new).flatten().cloned().collect();
        let mark = Mark { instances, ..mark.clone() };
        Entry { service: service.clone(), mark, changing: old != new }
    };
    if all.is_empty() {
        top.remove(KEY);
    } else {
        top.insert(KEY.to_owned(), json!(Vec::from_iter(all.into_iter().map(entry))));
    }
}

/// Returns true if a restart could still find a mark as it was before the last change.
pub(super) fn is_changing(top: &Map<String, Value>) -> bool {
    entries(top).iter().any(|it| it.changing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edited_name_is_read_in_lower_case() {
        let entry = json!({"service": "Web", "query": "q", "reason": "failed", "instances": []});
        let top = Map::from_iter([(KEY.to_owned(), json!([entry]))]);
        assert_eq!(Vec::from_iter(read(&top, &mut BTreeMap::new()).into_keys()), ["web"]);
    }
}
