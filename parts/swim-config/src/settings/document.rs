//! A configuration file as TOML entries that know their lines.

use swim_cli::output::secrets;
use toml::Spanned;
use toml::de::{DeTable, DeValue};
use toml_parser::Source;
use toml_parser::lexer::TokenKind;

use crate::settings::report::{Place, Report, shortened};

/// Quotes and a space that web pages and word processors write in place of plain ones.
const LOOKALIKES: [char; 6] =
    ['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}', '\u{a0}'];

/// A table takes as much memory in the parser as this many values, about a kilobyte.
pub(super) const VALUES_PER_TABLE: usize = 5;

/// Returns about how many values a text has, without the memory that parsing it would take. That can
/// be 500 times the text, because each dot of a key such as `a.a.a` begins a table.
pub(super) fn count_values(text: &str) -> usize {
    let (mut count, mut last) = (0, TokenKind::Newline);
    let kinds = Source::new(text).lex().map(|token| token.kind());
    for kind in kinds.filter(|kind| *kind != TokenKind::Whitespace) {
        count += match kind {
            TokenKind::LeftSquareBracket if last == TokenKind::Newline => VALUES_PER_TABLE,
            TokenKind::LeftCurlyBracket | TokenKind::Dot => VALUES_PER_TABLE,
            TokenKind::LeftSquareBracket | TokenKind::Equals | TokenKind::Comma => 1,
            _ => 0,
        };
        last = kind;
    }
    count
}

/// The parts of a file that are valid TOML.
pub(crate) struct Document<'a> {
    file: &'a str,
    text: &'a str,
    /// The offset at which each line begins.
    line_starts: Vec<usize>,
    root: DeTable<'a>,
}

impl<'a> Document<'a> {
    /// Parses a text whose lines end with line feeds, and reports its syntax errors.
    pub(crate) fn parse(file: &'a str, text: &'a str, report: &mut Report) -> Self {
        // The further errors would not be listed.
        let text = if report.is_full() { "" } else { text };
        let line_starts = [0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1));
        let (root, errors) = DeTable::parse_recoverable(text);
        let document =
            Self { file, text, line_starts: line_starts.collect(), root: root.into_inner() };
        let mut last_line = 0;
        for error in errors {
            let span = error.span().unwrap_or_default();
            let line = document.line(span.start);
            if line == last_line || report.is_full() {
                continue;
            }
            last_line = line;
            let mut why = error.message().trim().replace('\n', " ");
            let written = text[document.line_starts[line - 1]..].lines().next().unwrap_or_default();
            if let Some(char) = written.chars().find(|char| LOOKALIKES.contains(char)) {
                why += &format!(" (replace U+{:04X} by a plain quote or space)", char as u32);
            } else if written.contains('\u{feff}') {
                why += " (remove the invisible byte-order mark U+FEFF)";
            } else if why.contains("escape") || why.contains("unicode") {
                why += " (write a text with backslashes in single quotes)";
            } else if why == "duplicate key" {
                why += &format!(" {}", shortened(text.get(span).unwrap_or_default()));
            }
            report.syntax_error(file, line, why);
        }
        document
    }

    /// Returns the entries outside of tables, and the tables.
    pub(crate) fn entries(&'a self) -> Vec<Entry<'a>> {
        self.entries_of("", &self.root)
    }

    fn entries_of(&'a self, prefix: &str, table: &'a DeTable<'a>) -> Vec<Entry<'a>> {
        let mut entries = Vec::new();
        for (key, value) in table {
            let (line, key) = (self.line(key.span().start), key.get_ref().as_ref());
            let name = format!("{prefix}{}", shortened(key));
            entries.push(Entry { key, name, line, value, document: self });
        }
        entries.sort_by_key(|entry| entry.line);
        entries
    }

    fn line(&self, offset: usize) -> usize {
        self.line_starts.partition_point(|start| *start <= offset)
    }
}

/// A key with its value, or an element of a list.
#[derive(Clone)]
pub(crate) struct Entry<'a> {
    pub(crate) key: &'a str,
    /// The key with its tables, as in `services[0].port`.
    pub(crate) name: String,
    pub(crate) line: usize,
    value: &'a Spanned<DeValue<'a>>,
    document: &'a Document<'a>,
}

impl<'a> Entry<'a> {
    pub(crate) fn value(&self) -> &'a DeValue<'a> {
        self.value.get_ref()
    }

    /// Returns the place for an error. Tables and keys with suspicious names show no value.
    pub(crate) fn place(&self) -> Place {
        let is_table = |value: &Spanned<DeValue<'_>>| value.get_ref().is_table();
        let has_tables = self.value().as_array().is_some_and(|list| list.iter().any(is_table));
        let is_hidden = is_table(self.value) || has_tables || secrets::is_secret_name(self.key);
        let value = (!is_hidden).then(|| self.written().to_owned());
        Place { value, ..Place::of_line(self.document.file, self.line).with_key(&self.name) }
    }

    /// Returns the place for an error about a key that this table lacks.
    pub(crate) fn place_of_missing(&self, key: &str) -> Place {
        self.place().without_value().with_key(format!("{}.{key}", self.name))
    }

    /// Returns `FILE:LINE`.
    pub(crate) fn location(&self) -> String {
        format!("{}:{}", self.document.file, self.line)
    }

    /// Reports that this entry sets what an earlier one has set.
    pub(crate) fn report_repeated(&self, first: &Self, report: &mut Report) {
        let why = format!("also set in {}: remove one of them", first.location());
        report.error(self.place().without_value(), why);
    }

    fn written(&self) -> &str {
        self.document.text.get(self.value.span()).unwrap_or_default()
    }

    /// Returns whether this is a table below a line such as `[metadata]`. A setting that is
    /// appended to the file can end up in such a table.
    pub(crate) fn has_header(&self) -> bool {
        self.value().is_table() && self.written().starts_with('[')
    }

    /// Returns the text of a string, or reports that the value is none.
    pub(crate) fn text(&self, report: &mut Report) -> Option<&'a str> {
        let text = self.value().as_str();
        if text.is_none() {
            report.error(self.place(), "expected a string in quotes");
        }
        text
    }

    /// Returns the entries of a table, or reports that the value is none.
    pub(crate) fn entries(&self, report: &mut Report) -> Vec<Self> {
        let Some(table) = self.value().as_table() else {
            report.error(self.place().without_value(), "expected a table");
            return Vec::new();
        };
        self.document.entries_of(&format!("{}.", self.name), table)
    }

    /// Returns the elements of a list, each with its own line.
    pub(crate) fn elements(&self) -> Option<Vec<Self>> {
        let element = |value: &'a Spanned<DeValue<'a>>| Self {
            line: self.document.line(value.span().start),
            value,
            ..self.clone()
        };
        Some(self.value().as_array()?.iter().map(element).collect())
    }

    /// Returns the tables that begin with `header`, and reports all other values.
    pub(crate) fn tables(&self, header: &str, report: &mut Report) -> Vec<Self> {
        let mut tables = self.elements().unwrap_or_else(|| {
            report.error(self.place().without_value(), format!("expected tables, {header}"));
            Vec::new()
        });
        for (number, table) in tables.iter_mut().enumerate() {
            table.name += &format!("[{number}]");
            if !table.value().is_table() {
                report.error(table.place().without_value(), format!("expected a table, {header}"));
            }
        }
        tables.retain(|table| table.value().is_table());
        tables
    }

    /// Converts the value to a type of a library.
    #[cfg(feature = "catalog")]
    pub(crate) fn deserialize<T: serde::de::DeserializeOwned>(&self) -> Result<T, String> {
        let from = toml::de::ValueDeserializer::from(self.value.clone());
        T::deserialize(from).map_err(|error| error.message().trim().replace('\n', " "))
    }
}
