//! The instances of all services, in the order of their table.

use crate::commands::top::cursor::Cursor;
use crate::output::instance::InstanceText;

/// An instance, with the counts of its service.
pub(crate) struct InstanceRow {
    pub(crate) instance: InstanceText,
    pub(crate) healthy: usize,
    pub(crate) total: usize,
}

#[derive(Default)]
pub(crate) struct Services {
    /// The worst first.
    all: Vec<InstanceRow>,
    /// Indices of those that match the filter.
    rows: Vec<usize>,
    /// Whether the table needs the column of the roles.
    pub(crate) has_roles: bool,
    pub(crate) cursor: Cursor,
}

impl Services {
    /// Replaces the instances. They must be sorted by service.
    pub(crate) fn replace(&mut self, instances: &[InstanceText], filter: &str) {
        let selected = self.selected().cloned();
        self.has_roles = InstanceText::need_roles(instances);
        self.all.clear();
        for service in instances.chunk_by(|a, b| a.service == b.service) {
            let (healthy, total) =
                (service.iter().filter(|it| it.is_healthy()).count(), service.len());
            let row = |it: &InstanceText| InstanceRow { instance: it.clone(), healthy, total };
            self.all.extend(service.iter().map(row));
        }
        // Among equal instances, those of services that are down come first, and idle ones last.
        self.all.sort_by_key(|row| (row.instance.rank(), row.healthy > 0, row.instance.is_idle()));
        self.select(filter, selected);
    }

    pub(crate) fn set_filter(&mut self, filter: &str) {
        self.select(filter, self.selected().cloned());
    }

    fn select(&mut self, filter: &str, selected: Option<InstanceText>) {
        let words: Vec<_> = filter.split_whitespace().map(str::to_lowercase).collect();
        let all = &self.all;
        self.rows = (0..all.len())
            .filter(|&row| matches(&all[row].instance, &words, self.has_roles))
            .collect();
        let place = selected.and_then(|InstanceText { member, id, .. }| {
            let mut shown = self.rows.iter().map(|&row| &all[row].instance);
            shown.position(|it| it.member == member && it.id == id)
        });
        self.cursor.follow(place, self.rows.len());
    }

    pub(crate) fn selected(&self) -> Option<&InstanceText> {
        Some(&self.all[*self.rows.get(self.cursor.row)?].instance)
    }

    /// Returns the number of instances, and the number of those that match the filter.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.all.len(), self.rows.len())
    }

    /// Returns the number of critical instances, those on dead members included.
    #[cfg(feature = "catalog")]
    pub(crate) fn failing(&self) -> usize {
        self.all.partition_point(|row| row.instance.status == "critical")
    }

    /// Returns the first rows.
    pub(crate) fn worst(&self, count: usize) -> Vec<&InstanceRow> {
        self.rows.iter().take(count).map(|&row| &self.all[row]).collect()
    }

    /// Returns the rows that fit, and the index of the selected row among them.
    pub(crate) fn visible_rows(&mut self, height: usize) -> (Vec<&InstanceRow>, Option<usize>) {
        let (range, selected) = self.cursor.window(self.rows.len(), height);
        (self.rows[range].iter().map(|&row| &self.all[row]).collect(), selected)
    }
}

/// Whether all `words`, in lower case, occur in the shown fields of an instance.
fn matches(instance: &InstanceText, words: &[String], has_roles: bool) -> bool {
    if words.is_empty() {
        return true;
    }
    let InstanceText { service, id, member, address, status, tags, role, reason, .. } = instance;
    let role = if has_roles { role.as_str() } else { "" };
    let text =
        format!("{service} {id} {member} {address} {status} {tags} {role} {reason}").to_lowercase();
    words.iter().all(|word| text.contains(word.as_str()))
}
