//! The table `[protocol]`: changes to single options of the profile.

use clap::ValueEnum as _;
use swim_cluster::Options;
use swim_cluster::swim_core::ConfigError;

use crate::settings::choices::Profile;
use crate::settings::document::Entry;
use crate::settings::hints;
use crate::settings::kind::{Form, Kind, Syntax};
use crate::settings::report::Report;
use crate::settings::setting::{Input, Setting, find_entry, table};

/// Returns a list of [`Tunable`]. An entry has a key, a kind and a field.
macro_rules! tunables {
    ($(
        $(#[doc = $help:literal])+
        $key:ident = $kind:expr => $($field:ident).+;
    )*) => {
        vec![$({
            let kind = $kind;
            Tunable {
                key: stringify!($key),
                #[cfg(test)]
                help: concat!($($help),+),
                form: kind.form.clone(),
                set: protocol::setter(kind, |options| &mut options.$($field).+),
                show: |options| format!("{:?}", options.$($field).+),
            }
        },)*]
    };
}
pub(crate) use tunables;

type Setter = Box<dyn Fn(&Entry<'_>, &mut ByProfile, &mut Report) + Send + Sync>;

/// One key of the table.
pub(crate) struct Tunable {
    pub(crate) key: &'static str,
    /// The text for the manual, which a test writes.
    #[cfg(test)]
    #[cfg_attr(
        not(feature = "catalog"),
        expect(dead_code, reason = "that test needs all settings")
    )]
    pub(crate) help: &'static str,
    pub(crate) form: Form,
    pub(crate) set: Setter,
    pub(crate) show: fn(&Options) -> String,
}

/// The options of each profile, with the changes of the table.
#[derive(Debug, Clone)]
pub struct ByProfile(Vec<Options>);

/// `Options` has no equality of its own.
impl PartialEq for ByProfile {
    fn eq(&self, other: &Self) -> bool {
        format!("{self:?}") == format!("{other:?}")
    }
}

impl ByProfile {
    pub(crate) fn options(&self, profile: Profile) -> &Options {
        &self.0[profile as usize]
    }
}

pub(crate) fn setter<T: Copy + 'static>(
    kind: Kind<T>,
    field: fn(&mut Options) -> &mut T,
) -> Setter {
    Box::new(move |entry, profiles, report| {
        if let Some(value) = kind.read(entry, report) {
            profiles.0.iter_mut().for_each(|options| *field(options) = value);
        }
    })
}

/// Defines the table with these keys.
pub(crate) fn setting(tunables: &'static [Tunable]) -> Setting<ByProfile> {
    let mut setting = table("[protocol]", |input, report| read(tunables, input, report));
    for tunable in tunables {
        setting.about.inner_keys.push(tunable.key);
    }
    setting
}

fn read(tunables: &[Tunable], input: &Input<'_>, report: &mut Report) -> ByProfile {
    let mut profiles = ByProfile(Profile::value_variants().iter().map(|it| it.options()).collect());
    let entries: Vec<_> = input.parts().flat_map(|table| table.entries(report)).collect();
    for tunable in tunables {
        if let Some(entry) = find_entry(&entries, tunable.key, report) {
            report.set_place(&format!("protocol.{}", tunable.key), entry.place());
            (tunable.set)(entry, &mut profiles, report);
            warn_of_seconds(tunable, entry, &profiles, report);
        }
    }
    let keys: Vec<_> = tunables.iter().map(|tunable| tunable.key).collect();
    for entry in entries.iter().filter(|entry| !keys.contains(&entry.key)) {
        hints::report_unknown(entry, &keys, input.table, report);
    }
    profiles
}

/// Warns of a time without a unit that would be closer to the fastest profile as seconds.
fn warn_of_seconds(tunable: &Tunable, entry: &Entry<'_>, given: &ByProfile, report: &mut Report) {
    let millis = |options: &Options| (tunable.show)(options).parse().unwrap_or(0_u64);
    let (number, usual) = (millis(given.options(Profile::Local)), millis(&Options::local()));
    let has_unit = entry.value().as_str().is_some_and(|text| text.contains(char::is_alphabetic));
    // 32 is the square root of the factor between both units.
    let is_closer_as_seconds = (1..usual / 32).contains(&number);
    if tunable.form.syntax == Syntax::Quantity && !has_unit && is_closer_as_seconds {
        let why = format!("this means milliseconds: write \"{number}s\", or \"{number}ms\"");
        report.warn(entry.place(), why);
    }
}

/// Reports the options that are out of range or contradict each other, at the first of their keys
/// that the file has.
pub(crate) fn check(profile: Profile, given: &ByProfile, report: &mut Report) {
    let key = |name: &str| format!("protocol.{name}");
    for problem in given.options(profile).problems() {
        let (names, mut why) = match &problem {
            ConfigError::OutOfRange { name, range, .. } => {
                (vec![*name], format!("expected {range}"))
            }
            ConfigError::TimeoutAboveInterval { .. } => {
                (vec!["probe_timeout", "probe_interval"], problem.to_string())
            }
            ConfigError::MetadataAboveBudget { .. } => {
                (vec!["metadata_limit", "datagram_budget"], problem.to_string())
            }
            _ => (Vec::new(), problem.to_string()),
        };
        // An invalid value has the default here, which the operator did not choose.
        let mut keys = names.iter().map(|name| key(name)).chain(["profile".to_owned()]);
        let is_conflict = names.len() > 1;
        if is_conflict && keys.any(|key| report.is_given(&key) && !report.is_valid(&key)) {
            continue;
        }
        let (written, others): (Vec<_>, Vec<_>) =
            names.into_iter().partition(|name| report.is_given(&key(name)));
        if let Some(name) = others.first() {
            why += &format!(" ({name} is from profile {})", profile.as_str());
        }
        let place = report.place(&written.first().map_or("protocol".to_owned(), |name| key(name)));
        report.error(place, why);
    }
}
