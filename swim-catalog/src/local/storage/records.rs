//! The records of deploys, and their form in `services.extended.json`.
//!
//! A release without records keeps them, even if it deploys another version. So each has the
//! [epoch](Run::deploys_since) that such a release changes, and then loses its version.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use swim_cluster::internal::run::Run;

use crate::deploy_record::{DeployRecord, Outcome, StepFailure};

/// The key at the top of the file. It has a list, like that of the marks.
const KEY: &str = "deployed";

/// The records by the names of their services, in lower case.
pub(crate) type Records = BTreeMap<String, DeployRecord>;

#[derive(Serialize, Deserialize)]
struct Entry {
    service: String,
    since: Option<u32>,
    #[serde(flatten)]
    record: DeployRecord,
}

pub(super) fn read(top: &Map<String, Value>, run: Run) -> Records {
    let entries = top.get(KEY).and_then(Value::as_array).into_iter().flatten();
    let restore = |Entry { service, since, mut record }| {
        if since.is_none() || since != run.deploys_since {
            record.update = None;
        }
        if let Some(update) = record.update.as_mut().filter(|it| it.outcome == Outcome::Unfinished)
        {
            update.outcome = Outcome::Failed(StepFailure::new("the agent has stopped"));
        }
        (service.to_ascii_lowercase(), DeployRecord { step: None, ..record })
    };
    entries.filter_map(|it| Entry::deserialize(it).ok()).map(restore).collect()
}

pub(super) fn write(top: &mut Map<String, Value>, records: &Records, run: Run) {
    let entry = |(service, record): (&String, &DeployRecord)| Entry {
        service: service.clone(),
        since: run.deploys_since,
        record: record.clone(),
    };
    if records.is_empty() {
        top.remove(KEY);
    } else {
        top.insert(KEY.to_owned(), json!(Vec::from_iter(records.iter().map(entry))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn restored(outcome: &str, deploys_since: Option<u32>) -> DeployRecord {
        let update = json!({"version": "v2", "at": 1, "by": "ana@lb", "outcome": outcome});
        let entry = json!({"service": "Web", "since": 7, "run": 5, "update": update});
        let mut run = Run::default();
        run.deploys_since = deploys_since;
        let top = Map::from_iter([(KEY.to_owned(), json!([{"service": 1}, entry]))]);
        read(&top, run).remove("web").unwrap()
    }

    #[test]
    fn start_of_another_release_ends_the_version() {
        let versions = [Some(7), Some(8), None].map(|it| restored("ok", it).has_finished("v2"));
        assert_eq!(versions, [true, false, false]);
    }

    #[test]
    fn unfinished_update_has_failed() {
        let update = restored("unfinished", Some(7)).update.unwrap();
        assert!(matches!(update.outcome, Outcome::Failed(_)), "{update:?}");
    }
}
