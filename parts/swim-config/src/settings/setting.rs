//! One entry of the table: its names, its default, and how its value is read from the sources.

use std::collections::BTreeMap;
use std::path::Path;

use swim_admin::address::{HttpAddr, UNIX_PREFIX};
use swim_util::home;

use crate::settings::document::Entry;
use crate::settings::kind::{Form, Kind, Syntax};
use crate::settings::report::{Given, Place, Report};

/// Defines `Settings` with a field for each entry, and `Table` with their definitions.
macro_rules! settings {
    ($($group:literal {$(
        $(#[doc = $help:literal])+
        $(#[cfg($cfg:meta)])?
        $key:ident: $type:ty = $setting:expr;
    )*})*) => {
        /// The settings of an agent.
        #[derive(Debug, Clone)]
        pub struct Settings {$($(
            $(#[cfg($cfg)])?
            pub $key: $type,
        )*)*}

        /// The definitions of all settings.
        pub(crate) struct Table {$($(
            $(#[cfg($cfg)])?
            pub(crate) $key: Setting<$type>,
        )*)*}

        impl Table {
            fn new() -> Self {
                Self {$($(
                    $(#[cfg($cfg)])?
                    $key: $setting.named(stringify!($key), $group, concat!($($help),+)),
                )*)*}
            }

            pub(crate) fn all(&self) -> Vec<&About> {
                vec![$($($(#[cfg($cfg)])? &self.$key.about,)*)*]
            }

            /// Reads all settings. An invalid one is reported, and gets its default.
            pub(crate) fn read(
                &self,
                sources: &Sources<'_>,
                running: Option<&Settings>,
                report: &mut Report,
            ) -> Settings {
                Settings {$($(
                    $(#[cfg($cfg)])?
                    $key: self.$key.read(sources, running.map(|it| &it.$key), report),
                )*)*}
            }

            /// Returns the settings whose values differ.
            pub(crate) fn differences(&self, one: &Settings, other: &Settings) -> Vec<&About> {
                let all = [$($($(#[cfg($cfg)])? (one.$key != other.$key, &self.$key.about),)*)*];
                all.into_iter().filter_map(|(differs, about)| differs.then_some(about)).collect()
            }
        }
    };
}
pub(crate) use settings;

/// The effect of a reload on a setting.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Reload {
    #[default]
    NeedsRestart,
    Applies,
    /// The file is read again, but another path needs a restart.
    ReadsFile,
}

/// The number of values that a flag takes.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Arity {
    #[default]
    One,
    /// The flag alone means `true`.
    Switch,
    /// The flag can be repeated. Commas separate values in the flag and in the variable.
    List,
    /// The flag can be repeated. The variable has one value, because values may contain commas.
    Repeated,
}

/// The parts of a setting that do not depend on its type.
#[derive(Clone, Default)]
pub(crate) struct About {
    pub(crate) key: &'static str,
    pub(crate) group: &'static str,
    pub(crate) help: &'static str,
    pub(crate) default: &'static str,
    pub(crate) form: Form,
    pub(crate) arity: Arity,
    pub(crate) reload: Reload,
    /// The flag without its dashes.
    pub(crate) flag: Option<String>,
    pub(crate) alias: Option<&'static str>,
    pub(crate) variable: Option<String>,
    pub(crate) is_flag_only: bool,
    /// The line that begins the table in the file, if the setting is one.
    pub(crate) header: Option<&'static str>,
    /// The keys of a table whose values are settings too.
    pub(crate) inner_keys: Vec<&'static str>,
}

impl About {
    /// Returns whether the file names this setting so.
    pub(crate) fn has_key(&self, key: &str) -> bool {
        !self.is_flag_only && self.key == key
    }
}

/// The values of flags and variables, by the key of their setting.
pub(crate) type Overrides = BTreeMap<&'static str, Vec<Given>>;

/// Everything that the operator has written.
pub(crate) struct Sources<'a> {
    pub(crate) overrides: &'a Overrides,
    pub(crate) entries: Vec<Entry<'a>>,
    pub(crate) table: &'a [&'a About],
}

/// The part of the sources that belongs to one setting.
pub(crate) struct Input<'a> {
    /// The values of its flag, or else of its variable.
    pub(crate) overrides: &'a [Given],
    /// At most one, unless the setting is a table.
    entries: Vec<&'a Entry<'a>>,
    /// All settings, for errors about keys in the wrong table.
    pub(crate) table: &'a [&'a About],
}

impl<'a> Input<'a> {
    /// Returns the table of each file that has it.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &'a Entry<'a>> {
        self.entries.iter().copied()
    }

    /// Returns the tables of all files that begin with `header`.
    pub(crate) fn tables(&self, header: &str, report: &mut Report) -> Vec<Entry<'a>> {
        self.parts().flat_map(|part| part.tables(header, report)).collect()
    }
}

impl<'a> Sources<'a> {
    fn input(&'a self, about: &About, report: &mut Report) -> Input<'a> {
        let overrides = self.overrides.get(about.key).map_or(&[][..], Vec::as_slice);
        let entries = if about.is_flag_only {
            Vec::new()
        } else if about.header.is_some() {
            self.entries.iter().filter(|entry| entry.key == about.key).collect()
        } else {
            Vec::from_iter(find_entry(&self.entries, about.key, report))
        };
        let place = overrides.first().map(|given| given.place.clone());
        // An empty list is the default.
        let is_empty = |it: &Entry<'_>| it.value().as_array().is_some_and(|list| list.is_empty());
        let written = entries.iter().copied().find(|it| !is_empty(it));
        if let Some(place) = place.or_else(|| written.map(Entry::place)) {
            report.set_place(about.key, place);
        }
        Input { overrides, entries, table: self.table }
    }
}

/// Returns the entry of a setting. A second one is an error.
pub(crate) fn find_entry<'e, 'a>(
    entries: &'e [Entry<'a>],
    key: &str,
    report: &mut Report,
) -> Option<&'e Entry<'a>> {
    let mut found = entries.iter().filter(|entry| entry.key == key);
    let first = found.next()?;
    found.for_each(|entry| entry.report_repeated(first, report));
    Some(first)
}

type Read<T> = Box<dyn Fn(&Input<'_>, &mut Report) -> T + Send + Sync>;

/// The definition of a setting.
pub(crate) struct Setting<T> {
    pub(crate) about: About,
    read: Read<T>,
    /// Returns whether a value has come from a file that can be read only once.
    is_from_pipe: fn(&T) -> bool,
}

/// Defines a setting with a default, which is written as for the flag.
pub(crate) fn value<T: 'static>(kind: Kind<T>, default: &'static str) -> Setting<T> {
    let about = About { default, form: kind.form.clone(), ..About::default() };
    let read = move |input: &Input<'_>, report: &mut Report| {
        read_one(&kind, input, report).unwrap_or_else(|| kind.parse_default(default))
    };
    Setting::new(about, read)
}

/// Defines a setting without a default value. `default` says what the agent does without it.
pub(crate) fn optional<T: 'static>(kind: Kind<T>, default: &'static str) -> Setting<Option<T>> {
    let about = About { default, form: kind.form.clone(), ..About::default() };
    Setting::new(about, move |input, report| read_one(&kind, input, report))
}

/// Defines a list. That of the flags or the variable replaces that of the file.
pub(crate) fn list<T: 'static>(kind: Kind<T>, default: &'static str) -> Setting<Vec<T>> {
    let about = About { default, form: kind.form.clone(), arity: Arity::List, ..About::default() };
    let read = move |input: &Input<'_>, report: &mut Report| {
        let written = input.entries.first().map(|entry| elements(&kind, entry, report));
        if input.overrides.is_empty() {
            return written.unwrap_or_default();
        }
        input.overrides.iter().filter_map(|it| kind.parse(it, report)).collect()
    };
    Setting::new(about, read)
}

/// Defines a list whose default is one value, which is written as for the flag.
pub(crate) fn list_or<T: Clone + Send + Sync + 'static>(
    kind: Kind<T>,
    default: &'static str,
) -> Setting<Vec<T>> {
    let value = kind.parse_default(default);
    let Setting { about, read, .. } = list(kind, default);
    let read = move |input: &Input<'_>, report: &mut Report| {
        // Its author wants no value, and would get the default.
        if let Some(empty) = input.parts().find(|it| it.elements().is_some_and(|it| it.is_empty()))
        {
            report.error(empty.place(), "expected at least one value");
        }
        let values = read(input, report);
        if values.is_empty() { vec![value.clone()] } else { values }
    };
    Setting::new(about, read)
}

/// Defines a table of the file. It has no flag, unless [`Setting::flag`] adds one.
pub(crate) fn table<T>(
    header: &'static str,
    read: impl Fn(&Input<'_>, &mut Report) -> T + Send + Sync + 'static,
) -> Setting<T> {
    let about = About { default: "none", header: Some(header), ..About::default() };
    Setting::new(about, read)
}

/// Returns the value of the flag, the variable or the file. An overridden value must be valid too,
/// but a file that it names need not exist.
fn read_one<T>(kind: &Kind<T>, input: &Input<'_>, report: &mut Report) -> Option<T> {
    let written = input.entries.first().and_then(|entry| kind.form.given(entry, report));
    let Some(given) = input.overrides.first() else { return kind.parse(&written?, report) };
    if let Some(written) = written.filter(|_| kind.form.syntax != Syntax::File) {
        kind.parse(&written, report);
    }
    kind.parse(given, report)
}

/// Returns the values of a list in the file, or of one string with commas between the values.
fn elements<T>(kind: &Kind<T>, entry: &Entry<'_>, report: &mut Report) -> Vec<T> {
    if let Some(elements) = entry.elements() {
        return elements.iter().filter_map(|element| kind.read(element, report)).collect();
    }
    let texts = comma_separated(entry.value().as_str().unwrap_or_default());
    if texts.is_empty() {
        // An empty text is no empty list, because no networks would allow all hosts.
        let why = format!("expected a list of strings, each {}", kind.form.value_name);
        report.error(entry.place(), why);
    }
    let place = entry.place().without_value();
    let given = |text: &str| {
        let value = Some(format!("{text:?}"));
        Given { text: text.into(), place: Place { value, ..place.clone() } }
    };
    texts.into_iter().filter_map(|text| kind.parse(&given(text), report)).collect()
}

pub(crate) fn comma_separated(text: &str) -> Vec<&str> {
    let values: Vec<_> = text.split(',').map(str::trim).filter(|it| !it.is_empty()).collect();
    // The path of a socket may have commas.
    let is_path =
        text.starts_with(UNIX_PREFIX) && values.iter().any(|it| it.parse::<HttpAddr>().is_err());
    if is_path { vec![text.trim()] } else { values }
}

impl<T> Setting<T> {
    fn new(
        about: About,
        read: impl Fn(&Input<'_>, &mut Report) -> T + Send + Sync + 'static,
    ) -> Self {
        Self { about, read: Box::new(read), is_from_pipe: |_| false }
    }
}

impl<T: Clone> Setting<T> {
    /// Lets a reload apply the setting.
    pub(crate) fn reloads(self) -> Self {
        self.with(|about| about.reload = Reload::Applies)
    }

    /// Lets a reload read the file that the setting names.
    pub(crate) fn reloads_file(self) -> Self {
        self.with(|about| about.reload = Reload::ReadsFile)
    }

    /// Lets a reload keep a value that has come from a pipe, while the flag names no regular file.
    pub(crate) fn may_be_pipe(self, is_from_pipe: fn(&T) -> bool) -> Self {
        Self { is_from_pipe, ..self }
    }

    /// Lets the variable of a list have one value, which may contain commas.
    pub(crate) fn repeated(self) -> Self {
        self.with(|about| about.arity = Arity::Repeated)
    }

    /// Lets the flag without a value mean `true`.
    pub(crate) fn switch(self) -> Self {
        self.with(|about| about.arity = Arity::Switch)
    }

    /// Leaves the setting out of the file.
    pub(crate) fn flag_only(self) -> Self {
        self.with(|about| about.is_flag_only = true)
    }

    /// Gives a table a flag that adds to it.
    pub(crate) fn flag(self, flag: &str, value_name: &'static str, arity: Arity) -> Self {
        self.with(|about| {
            about.flag = Some(flag.to_owned());
            about.form.value_name = value_name;
            about.arity = arity;
        })
    }

    pub(crate) fn alias(self, flag: &'static str) -> Self {
        self.with(|about| about.alias = Some(flag))
    }

    pub(crate) fn variable(self, name: &str) -> Self {
        self.with(|about| about.variable = Some(name.to_owned()))
    }

    fn with(mut self, change: impl FnOnce(&mut About)) -> Self {
        change(&mut self.about);
        self
    }

    /// Adds the parts that the macro knows, and derives the flag and the variable from the key.
    pub(crate) fn named(self, key: &'static str, group: &'static str, help: &'static str) -> Self {
        self.with(|about| about.name(key, group, help))
    }

    /// Reads the setting. `running` is its value in the agent that reloads.
    pub(crate) fn read(&self, from: &Sources<'_>, running: Option<&T>, report: &mut Report) -> T {
        let input = from.input(&self.about, report);
        if let (Some(value), [given]) = (running, input.overrides)
            && (self.is_from_pipe)(value)
            && !home::expand(&given.text).as_deref().is_ok_and(Path::is_file)
        {
            let why = "this is no file that can be read again, so its former contents stay valid";
            report.warn(given.place.clone().without_value(), why);
            return value.clone();
        }
        (self.read)(&input, report)
    }
}

impl About {
    fn name(&mut self, key: &'static str, group: &'static str, help: &'static str) {
        (self.key, self.group, self.help) = (key, group, help.trim());
        if self.header.is_none() {
            self.flag = Some(key.replace('_', "-"));
        }
        if let (Some(flag), None) = (&self.flag, &self.variable) {
            self.variable = Some(format!("SWIM_{}", flag.to_uppercase().replace('-', "_")));
        }
    }
}
