//! Parses values of the configuration file by the rules for flags. Errors name what is expected.

use std::fmt;
use std::iter;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::time::Duration;

use clap::ValueEnum;
use serde::de::value::{MapDeserializer, StringDeserializer};
use serde::de::{self, DeserializeOwned, Error, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer};
use swim_cli::client::address;
use swim_cluster::internal::duration;

use crate::agent::config::validation;

/// A duration of the table `[protocol]`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Millis {
    value: u64,
    has_unit: bool,
}

impl Millis {
    /// Returns the number if it has no unit, and as seconds it would be closer to `usual`.
    pub(crate) fn as_likely_seconds(self, usual: u64) -> Option<u64> {
        (!self.has_unit && self.value > 0 && self.value < usual / 32).then_some(self.value)
    }
}

impl From<Millis> for u64 {
    fn from(millis: Millis) -> Self {
        millis.value
    }
}

/// Parses a number of milliseconds, or a time with a unit.
pub(crate) fn millis<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Millis>, D::Error> {
    from.deserialize_any(Time).map(Some)
}

struct Time;

impl Visitor<'_> for Time {
    type Value = Millis;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("milliseconds, a whole number such as 1000, or a time such as \"1s\"")
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Millis, E> {
        match u64::try_from(value) {
            Ok(value) => Ok(Millis { value, has_unit: false }),
            Err(_) => Err(E::invalid_value(Unexpected::Signed(value), &self)),
        }
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Millis, E> {
        match duration::parse(text).map(|time| u64::try_from(time.as_millis())) {
            Ok(Ok(value)) => Ok(Millis { value, has_unit: true }),
            _ => Err(E::invalid_value(Unexpected::Str(text), &self)),
        }
    }
}

/// Parses any other number.
pub(crate) fn number<'de, D: Deserializer<'de>, T: TryFrom<u64>>(
    from: D,
) -> Result<Option<T>, D::Error> {
    from.deserialize_any(Number("a whole number", PhantomData))
}

/// Parses the address of a DNS server.
pub(crate) fn dns_server<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<SocketAddr>, D::Error> {
    parsed(from, address::dns_server)
}

/// Parses the `IP:PORT` that an agent binds.
pub(crate) fn bind<'de, D: Deserializer<'de>>(from: D) -> Result<Option<SocketAddr>, D::Error> {
    parsed(from, address::bind)
}

/// Parses how long dead members are listed.
pub(crate) fn failed_retention<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<Duration>, D::Error> {
    parsed(from, validation::failed_retention)
}

/// Parses the tolerated pause.
pub(crate) fn tolerate_pause<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<Duration>, D::Error> {
    // Zero needs no unit, so it needs no quotes either. Another number gets the error about units.
    let text = match toml::Value::deserialize(from)? {
        toml::Value::String(text) => text,
        other => {
            other.as_integer().map_or_else(|| other.type_str().to_owned(), |it| it.to_string())
        }
    };
    parsed(StringDeserializer::new(text), validation::tolerate_pause)
}

pub(crate) fn parsed<'de, D: Deserializer<'de>, T>(
    from: D,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Option<T>, D::Error> {
    let text = String::deserialize(from)?;
    match parse(&text) {
        Ok(value) => Ok(Some(value)),
        Err(why) => Err(D::Error::custom(format!("{why}, not {text:?}"))),
    }
}

/// Parses one of the choices that the flag of the same name accepts.
pub(crate) fn choice<'de, D: Deserializer<'de>, T: ValueEnum>(
    from: D,
) -> Result<Option<T>, D::Error> {
    from.deserialize_any(Choice(PhantomData))
}

/// Parses a string without the spaces around it.
pub(crate) fn trimmed<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    let text = String::deserialize(from)?;
    Ok(Some(text.trim().to_owned()))
}

/// Splits values that are separated by commas.
pub(crate) fn comma_separated(text: &str) -> Vec<String> {
    let values = text.split(',').map(str::trim).filter(|value| !value.is_empty());
    values.map(str::to_owned).collect()
}

/// Returns whether a table has a key of this name.
pub(crate) fn has_key<T: DeserializeOwned>(key: &str) -> bool {
    let entries = MapDeserializer::<_, de::value::Error>::new(iter::once((key, true)));
    match T::deserialize(entries) {
        Ok(_) => true,
        // The value is wrong for most keys.
        Err(error) => !error.to_string().starts_with("unknown field"),
    }
}

/// Parses a list of strings, or one string with commas between the values.
pub(crate) fn list<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<String>>, D::Error> {
    from.deserialize_any(List)
}

/// Parses an array of tables with this header.
pub(crate) fn tables<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
    header: &'static str,
) -> Result<Vec<T>, D::Error> {
    from.deserialize_seq(Tables(header, PhantomData))
}

struct Tables<T>(&'static str, PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for Tables<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tables, {}", self.0)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut tables: A) -> Result<Vec<T>, A::Error> {
        iter::from_fn(|| tables.next_element().transpose()).collect()
    }
}

struct Number<T>(&'static str, PhantomData<T>);

impl<T: TryFrom<u64>> Visitor<'_> for Number<T> {
    type Value = Option<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Self::Value, E> {
        match u64::try_from(value).ok().and_then(|value| T::try_from(value).ok()) {
            Some(value) => Ok(Some(value)),
            None => Err(E::invalid_value(Unexpected::Signed(value), &self)),
        }
    }
}

struct Choice<T>(PhantomData<T>);

impl<T: ValueEnum> Visitor<'_> for Choice<T> {
    type Value = Option<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names = Vec::new();
        for choice in T::value_variants().iter().filter_map(ValueEnum::to_possible_value) {
            names.push(format!("{:?}", choice.get_name()));
        }
        write!(f, "one of {}", names.join(", "))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        match T::from_str(text, false) {
            Ok(choice) => Ok(Some(choice)),
            Err(_) => Err(E::invalid_value(Unexpected::Str(text), &self)),
        }
    }
}

struct List;

impl<'de> Visitor<'de> for List {
    type Value = Option<Vec<String>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of strings, such as [\"node-1:7946\"]")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        match comma_separated(text) {
            // An empty list of networks would allow all hosts.
            list if list.is_empty() => Err(E::invalid_value(Unexpected::Str(text), &self)),
            list => Ok(Some(list)),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut texts = Vec::new();
        while let Some(text) = elements.next_element::<String>()? {
            texts.push(text.trim().to_owned());
        }
        Ok(Some(texts))
    }
}
