//! Kinds of values. A kind has one parser for flags, variables and the file.

use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use clap::builder::PossibleValue;
use swim_cli::output::secrets;
use swim_util::{duration, home};
use toml::de::DeValue;

use crate::settings::document::Entry;
use crate::settings::report::{Given, Report, Severity};

/// The way in which a value is written.
#[derive(Clone, Default)]
pub(crate) struct Form {
    /// Stands for the value in the help, as in `IP:PORT`.
    pub(crate) value_name: &'static str,
    pub(crate) syntax: Syntax,
    pub(crate) choices: Vec<PossibleValue>,
    /// The valid values in words, if they are a range.
    pub(crate) range: Option<String>,
}

/// The TOML types of a value.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Syntax {
    #[default]
    Text,
    Number,
    /// A number with a unit in quotes, or without one.
    Quantity,
    Boolean,
    Path,
    /// The path of a file that must exist.
    File,
}

type Parse<T> = Box<dyn Fn(&OsStr) -> Result<T, String> + Send + Sync>;

/// The form of a value and its parser.
pub(crate) struct Kind<T> {
    pub(crate) form: Form,
    parse: Parse<T>,
}

impl<T> Kind<T> {
    /// Parses a value, or reports why it is invalid.
    pub(crate) fn parse(&self, given: &Given, report: &mut Report) -> Option<T> {
        let parsed = self.form.expand(given).and_then(|text| {
            let parsed = (self.parse)(text.as_os_str());
            parsed.map_err(|why| (Severity::Invalid, why))
        });
        parsed.map_err(|(severity, why)| self.form.reject(given, severity, why, report)).ok()
    }

    /// Parses an entry of the file, or reports why it is invalid.
    pub(crate) fn read(&self, entry: &Entry<'_>, report: &mut Report) -> Option<T> {
        self.parse(&self.form.given(entry, report)?, report)
    }

    /// Parses the default in the table.
    pub(crate) fn parse_default(&self, text: &str) -> T {
        (self.parse)(text.as_ref()).expect("the defaults of the table are valid")
    }

    fn with_form(mut self, change: impl FnOnce(&mut Form)) -> Self {
        change(&mut self.form);
        self
    }
}

impl Form {
    /// Returns the text of an entry of the file, or reports that it has another TOML type.
    pub(crate) fn given(&self, entry: &Entry<'_>, report: &mut Report) -> Option<Given> {
        let text = match (entry.value(), self.syntax) {
            (DeValue::String(text), Syntax::Text | Syntax::Quantity) => text.trim().to_owned(),
            (DeValue::String(text), Syntax::Path | Syntax::File) => text.to_string(),
            (DeValue::Boolean(value), Syntax::Boolean) => value.to_string(),
            (DeValue::Integer(number), Syntax::Number | Syntax::Quantity) => {
                let decimal = i128::from_str_radix(number.as_str(), number.radix());
                decimal.map_or_else(|_| number.to_string(), |number| number.to_string())
            }
            (_, syntax) => {
                let why = match syntax {
                    Syntax::Number => "expected a whole number without quotes".to_owned(),
                    Syntax::Boolean => "expected true or false without quotes".to_owned(),
                    _ if !self.choices.is_empty() => expected_choice(&self.choices),
                    _ => format!("expected {} in quotes", self.value_name),
                };
                report.error(entry.place(), why);
                return None;
            }
        };
        Some(Given { text: text.into(), place: entry.place() })
    }

    /// Checks a path and replaces `~` in it. Other values stay as they are.
    fn expand(&self, Given { text, place }: &Given) -> Result<PathBuf, (Severity, String)> {
        if !matches!(self.syntax, Syntax::Path | Syntax::File) {
            return Ok(text.into());
        }
        let invalid = |why: &str| (Severity::Invalid, why.to_owned());
        if text.is_empty() {
            return Err(invalid("a path must not be empty"));
        }
        // TOML reads "C:\temp" as a text with a tab.
        if place.line > 0 && text.to_string_lossy().contains(char::is_control) {
            return Err(invalid(
                "expected a path without control characters; backslashes need single quotes",
            ));
        }
        let path = home::expand(text).map_err(|why| invalid(&why))?;
        if self.syntax != Syntax::File {
            return Ok(path);
        }
        // Opening a pipe would block, or end its writer.
        let open = |it: Metadata| if it.is_file() { File::open(&path).map(drop) } else { Ok(()) };
        if let Err(error) = path.metadata().and_then(open)
            && matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied)
        {
            return Err((Severity::Unavailable, error.to_string()));
        }
        Ok(path)
    }

    /// Reports a value. The path of a file is shown unless it may be the secret that belongs in it.
    fn reject(&self, given: &Given, severity: Severity, why: String, report: &mut Report) {
        let (place, text) = (given.place.clone(), given.text.to_string_lossy());
        if self.syntax != Syntax::File {
            return report.add(severity, place, why);
        }
        let is_secret = place.key.as_deref().is_some_and(secrets::is_secret_name);
        let why = match is_secret && secrets::shown_path(&text) != text {
            true => format!("{why}; the path is not shown, because it may be the secret itself"),
            false => format!("{text}: {why}"),
        };
        report.add(severity, place.without_value(), why);
    }
}

/// Returns a kind whose parser takes text.
pub(crate) fn text<T>(
    value_name: &'static str,
    parse: impl Fn(&str) -> Result<T, String> + Send + Sync + 'static,
) -> Kind<T> {
    let parse = move |text: &OsStr| parse(text.to_str().ok_or("this is not UTF-8")?);
    Kind { form: Form { value_name, ..Form::default() }, parse: Box::new(parse) }
}

/// Returns the kind of a text that has no rules.
pub(crate) fn any_text(value_name: &'static str) -> Kind<String> {
    text(value_name, |text| Ok(text.to_owned()))
}

pub(crate) fn path(value_name: &'static str) -> Kind<PathBuf> {
    let form = Form { value_name, syntax: Syntax::Path, ..Form::default() };
    Kind { form, parse: Box::new(|path| Ok(path.into())) }
}

/// Returns the kind of a file that must exist, and that `read` takes.
pub(crate) fn file<T: 'static>(read: fn(&Path) -> Result<T, String>) -> Kind<T> {
    let form = Form { value_name: "FILE", syntax: Syntax::File, ..Form::default() };
    Kind { form, parse: Box::new(move |path| read(path.as_ref())) }
}

pub(crate) fn boolean() -> Kind<bool> {
    let kind = text("BOOL", |text| text.parse().map_err(|_| "expected true or false".to_owned()));
    let choices = vec![PossibleValue::new("true"), PossibleValue::new("false")];
    kind.with_form(|form| (form.syntax, form.choices) = (Syntax::Boolean, choices))
}

pub(crate) fn choice<T: ValueEnum>(value_name: &'static str) -> Kind<T> {
    let choices: Vec<_> = T::value_variants().iter().filter_map(T::to_possible_value).collect();
    let expected = expected_choice(&choices);
    let kind = text(value_name, move |text| T::from_str(text, false).map_err(|_| expected.clone()));
    kind.with_form(|form| form.choices = choices)
}

fn expected_choice(choices: &[PossibleValue]) -> String {
    let names: Vec<_> = choices.iter().map(|choice| format!("{:?}", choice.get_name())).collect();
    format!("expected one of {}", names.join(", "))
}

/// Returns the kind of any whole number of the type.
pub(crate) fn number<T: TryFrom<u64>>() -> Kind<T> {
    let kind = text("N", |text| {
        let number: u64 = text.parse().map_err(|_| "expected a whole number")?;
        T::try_from(number).map_err(|_| "expected a smaller number".to_owned())
    });
    kind.with_form(|form| form.syntax = Syntax::Number)
}

pub(crate) fn count(range: RangeInclusive<usize>) -> Kind<usize> {
    let (min, max) = range.into_inner();
    let kind = text("COUNT", move |text| match text.parse::<usize>() {
        Ok(count) if count < min => Err(format!("expected at least {min}")),
        Ok(count) if count > max => Err(format!("expected at most {max}")),
        parsed => parsed.map_err(|_| "expected a whole number".to_owned()),
    });
    let range = Some(format!("{min} to {max}"));
    kind.with_form(|form| (form.syntax, form.range) = (Syntax::Number, range))
}

/// Returns the kind of a time with a unit. Zero needs none.
pub(crate) fn time(range: RangeInclusive<&'static str>) -> Kind<std::time::Duration> {
    let (min, max) = range.into_inner();
    let bound = |text| duration::parse(text).expect("the bounds of the table are valid");
    let bounds = bound(min)..=bound(max);
    let kind = text("TIME", move |text| {
        let parsed = duration::parse(if text == "0" { "0s" } else { text });
        if let Some(time) = parsed.ok().filter(|time| bounds.contains(time)) {
            return Ok(time);
        }
        // Days are no unit, but another spelling would not help if they are out of range.
        let as_hours =
            text.strip_suffix('d').and_then(|it| duration::parse(&format!("{it}h")).ok());
        let is_outside = as_hours.is_some_and(|it| !bounds.contains(&it.saturating_mul(24)));
        let hint = if is_outside { String::new() } else { duration::hint(text) };
        Err(format!("expected a time from {min} to {max}, such as 5s{hint}"))
    });
    let range = Some(format!("{min} to {max}"));
    kind.with_form(|form| (form.syntax, form.range) = (Syntax::Quantity, range))
}

/// Returns the kind of a time in milliseconds, which may have another unit.
pub(crate) fn millis() -> Kind<u64> {
    let kind = text("TIME", |text| {
        let with_unit = || u64::try_from(duration::parse(text).ok()?.as_millis()).ok();
        let expected =
            "expected milliseconds, a whole number such as 1000, or a time such as \"1s\"";
        let millis = text.parse().ok().or_else(with_unit);
        millis.ok_or_else(|| expected.to_owned() + &duration::hint(text))
    });
    kind.with_form(|form| form.syntax = Syntax::Quantity)
}

/// Returns the kind of a size above 0, and up to `max` bytes if there is a maximum.
pub(crate) fn size(max: Option<usize>) -> Kind<usize> {
    const UNITS: [(&str, u32); 4] = [("GiB", 30), ("MiB", 20), ("KiB", 10), ("B", 0)];
    let kind = text("SIZE", move |text| {
        let unit = UNITS.iter().find_map(|(name, bits)| Some((text.strip_suffix(name)?, *bits)));
        let (number, bits) = unit.unwrap_or((text, 0));
        let bytes = number.trim().parse::<usize>().ok().and_then(|it| it.checked_mul(1 << bits));
        match (bytes, max) {
            (Some(bytes), Some(max)) if bytes > max => {
                Err(format!("expected at most {}MiB", max >> 20))
            }
            (Some(bytes @ 1..), _) => Ok(bytes),
            _ => {
                let expected =
                    "expected a number of bytes above 0, or a size such as 512KiB or 64MiB";
                let has_other_unit = number.trim().ends_with(char::is_alphabetic);
                let hint = if has_other_unit { "; the units are B, KiB, MiB and GiB" } else { "" };
                Err(format!("{expected}{hint}"))
            }
        }
    });
    let range = max.map(|max| format!("at most {}MiB", max >> 20));
    kind.with_form(|form| (form.syntax, form.range) = (Syntax::Quantity, range))
}
