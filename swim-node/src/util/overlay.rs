//! Merges the configured metadata with the changes made at run time.

use std::collections::BTreeMap;

/// Keys and their values.
type Pairs = BTreeMap<String, String>;

/// Changes made to the metadata at run time, applied on top of the configuration.
///
/// - A key set at run time keeps its value, whatever the configuration says, until it is removed at
///   run time.
/// - A configured key that was removed at run time stays removed as long as its configured value is
///   unchanged. A new value in the configuration applies.
/// - All other keys are as configured.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overlay {
    /// Keys set at run time.
    set: Pairs,
    /// Keys removed at run time, with their configured values at that time.
    hidden: Pairs,
}

impl Overlay {
    /// Creates the overlay with these [`parts`](Self::parts).
    pub fn from_parts(set: Pairs, hidden: Pairs) -> Self {
        Self { set, hidden }
    }

    /// Returns the keys that were set with their values, and the keys that were removed with their
    /// configured values.
    pub fn parts(&self) -> (&Pairs, &Pairs) {
        (&self.set, &self.hidden)
    }

    /// Applies the changes to `configured`.
    pub fn over(&self, configured: &Pairs) -> Pairs {
        let mut all = configured.clone();
        all.retain(|key, value| self.hidden.get(key) != Some(value));
        all.extend(self.set.clone());
        all
    }

    /// Returns the keys that were set, and those that were removed but are still configured.
    pub fn keys(&self) -> (Vec<&str>, Vec<&str>) {
        let set = self.set.keys().map(String::as_str);
        (set.collect(), self.hidden.keys().map(String::as_str).collect())
    }

    /// Records keys that are set and removed at run time. `configured` is the current
    /// configuration.
    pub fn change(&mut self, set: &Pairs, remove: &[String], configured: &Pairs) {
        for key in remove {
            self.set.remove(key);
            if let Some(value) = configured.get(key) {
                self.hidden.insert(key.clone(), value.clone());
            }
        }
        for (key, value) in set {
            self.hidden.remove(key);
            self.set.insert(key.clone(), value.clone());
        }
    }

    /// Drops removals that a new configuration has made obsolete.
    pub fn configured(&mut self, configured: &Pairs) {
        self.hidden.retain(|key, value| configured.get(key) == Some(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> Pairs {
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
    }

    #[test]
    fn run_time_values_override_the_configuration() {
        let file = pairs([("role", "web"), ("zone", "a")]);
        let mut overlay = Overlay::default();
        overlay.change(&pairs([("role", "db"), ("canary", "1")]), &[], &file);
        assert_eq!(overlay.over(&file), pairs([("role", "db"), ("canary", "1"), ("zone", "a")]));
        let changed = pairs([("role", "cache"), ("zone", "b")]);
        overlay.configured(&changed);
        assert_eq!(overlay.over(&changed), pairs([("role", "db"), ("canary", "1"), ("zone", "b")]));
        overlay.change(&Pairs::new(), &["role".to_owned(), "canary".to_owned()], &changed);
        assert_eq!(overlay.over(&changed), pairs([("zone", "b")]));
    }

    #[test]
    fn removed_key_returns_with_a_new_value() {
        let file = pairs([("role", "web"), ("zone", "a")]);
        let mut overlay = Overlay::default();
        overlay.change(&Pairs::new(), &["role".to_owned()], &file);
        let changed = pairs([("role", "web"), ("zone", "b")]);
        overlay.configured(&changed);
        assert_eq!(overlay.over(&changed), pairs([("zone", "b")]));
        let new_role = pairs([("role", "db"), ("zone", "b")]);
        overlay.configured(&new_role);
        assert_eq!(overlay.over(&new_role), new_role);
        overlay.configured(&changed);
        assert_eq!(overlay.over(&changed), changed, "a removal does not survive a changed value");
    }
}
