//! Reads a JSON object as Consul does: keys in any case, and `null` for a missing value.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::duration;
use super::refusal::Refusal;

/// The fields that are not read yet, with their keys as the client has spelled them.
pub(super) struct Fields(BTreeMap<String, (String, Value)>);

/// Consul also accepts keys such as `tls_skip_verify`.
fn normalized(key: &str) -> String {
    key.replace('_', "").to_ascii_lowercase()
}

/// Returns true for the values that typed clients send for the fields that a program has not set.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(is_on) => !is_on,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty() || text == "0s",
        Value::Array(values) => values.is_empty(),
        Value::Object(fields) => fields.values().all(is_unset),
    }
}

impl Fields {
    pub(super) fn new(object: Map<String, Value>) -> Self {
        let given = object.into_iter().filter(|(_, value)| !value.is_null() && value != "");
        Self(given.map(|(key, value)| (normalized(&key), (key, value))).collect())
    }

    /// Reads a body, whatever its content type is.
    pub(super) fn parse(body: &[u8]) -> Result<Self, Refusal> {
        let object = serde_json::from_slice(body)
            .map_err(|error| Refusal::invalid(format!("the body is no JSON object: {error}")))?;
        Ok(Self::new(object))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.values().all(|(_, value)| is_unset(value))
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.0.get(&normalized(key)).is_some_and(|(_, value)| !is_unset(value))
    }

    pub(super) fn ignore(&mut self, keys: &[&str]) {
        keys.iter().for_each(|key| _ = self.0.remove(&normalized(key)));
    }

    /// Takes a field. The error does not quote the value, which may be a secret.
    pub(super) fn take<T: DeserializeOwned>(
        &mut self,
        key: &str,
        expected: &str,
    ) -> Result<Option<T>, Refusal> {
        let Some((_, value)) = self.0.remove(&normalized(key)) else { return Ok(None) };
        serde_json::from_value(value)
            .map_err(|_| Refusal::invalid(format!("{key}: expected {expected}")))
    }

    pub(super) fn text(&mut self, key: &str) -> Result<Option<String>, Refusal> {
        self.take(key, "a text")
    }

    pub(super) fn flag(&mut self, key: &str) -> Result<bool, Refusal> {
        Ok(self.take(key, "true or false")? == Some(true))
    }

    pub(super) fn object(&mut self, key: &str) -> Result<Option<Self>, Refusal> {
        Ok(self.take(key, "an object")?.map(Self::new))
    }

    /// Takes a number, for which 0 means that it is not set.
    pub(super) fn number<T: TryFrom<u64>>(
        &mut self,
        key: &str,
        expected: &str,
    ) -> Result<Option<T>, Refusal> {
        let number = self.take::<u64>(key, expected)?.filter(|number| *number != 0);
        let too_large = |_| Refusal::invalid(format!("{key}: expected {expected}"));
        number.map(T::try_from).transpose().map_err(too_large)
    }

    /// Takes a text of Go or a number of nanoseconds, for which 0 means that it is not set.
    pub(super) fn duration(&mut self, key: &str) -> Result<Option<Duration>, Refusal> {
        let expected = "a time such as 10s or 1.5m";
        let time = match self.take(key, expected)? {
            None => return Ok(None),
            Some(Value::String(text)) => duration::parse(&text),
            Some(other) => {
                other.as_f64().filter(|it| *it >= 0.0).map(|it| Duration::from_nanos(it as u64))
            }
        };
        let time = time.ok_or_else(|| Refusal::invalid(format!("{key}: expected {expected}")))?;
        // The data directory keeps milliseconds, and a repeated registration must equal the stored.
        let milliseconds = time.as_nanos().div_ceil(1_000_000) as u64;
        Ok((milliseconds != 0).then(|| Duration::from_millis(milliseconds)))
    }

    /// Refuses the fields that are set and were not taken.
    pub(super) fn finish(self, owner: &str) -> Result<(), Refusal> {
        let left = self.0.into_values().filter(|(_, value)| !is_unset(value));
        let keys: Vec<_> = left.map(|(key, _)| format!("{key:?}")).collect();
        if keys.is_empty() {
            return Ok(());
        }
        Err(Refusal::invalid(format!("swim does not support {} in {owner}", keys.join(", "))))
    }
}
