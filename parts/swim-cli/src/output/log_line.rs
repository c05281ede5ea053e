//! A line of a JSON log. Errors at the start and panics have the same form as log lines, so that a
//! program can read all of standard error.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::panic;
use std::sync::OnceLock;

use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::output::journal::Priority;
use crate::output::stderr::print_stderr;
use crate::output::{printable, with_marks};

/// Whether this process writes its errors as JSON.
static IS_JSON: OnceLock<bool> = OnceLock::new();

/// Sets whether errors and panics are written as JSON. The first call decides, because the format
/// of a log does not change at run time.
pub fn set_json(is_json: bool) {
    if IS_JSON.set(is_json).is_err() {
        return;
    }
    // The message of a panic may quote text of other members, which the default hook prints raw.
    panic::set_hook(Box::new(move |panic| {
        let backtrace = Backtrace::capture();
        let backtrace = match backtrace.status() {
            BacktraceStatus::Captured => format!("\n{backtrace}"),
            _ => String::new(),
        };
        let text = match is_json {
            true => error_line(&format!("{panic}{backtrace}")),
            false => error_line(&panic.to_string()) + &backtrace,
        };
        print_stderr(&Priority::Error.mark(&text));
    }));
}

/// Returns whether errors are written as JSON.
pub fn is_json() -> bool {
    IS_JSON.get() == Some(&true)
}

/// The keys of a line, in the order in which they are written.
#[derive(Serialize)]
pub struct LogLine<'a> {
    timestamp: String,
    level: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<Value>,
    #[serde(flatten)]
    fields: Map<String, Value>,
    target: &'a str,
    /// The innermost span.
    #[serde(skip_serializing_if = "Option::is_none")]
    span: Option<Map<String, Value>>,
    /// All spans, the outermost first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    spans: Vec<Map<String, Value>>,
}

/// The keys that every line has. A field of the same name gets a `_` at its end.
const FIXED_KEYS: [&str; 5] = ["timestamp", "level", "target", "span", "spans"];

impl<'a> LogLine<'a> {
    pub fn new(
        level: &'a str,
        target: &'a str,
        mut fields: Map<String, Value>,
        spans: Vec<Map<String, Value>>,
    ) -> Self {
        for key in FIXED_KEYS {
            if let Some(value) = fields.remove(key) {
                fields.insert(format!("{key}_"), value);
            }
        }
        Self {
            timestamp: format!("{:.6}", Timestamp::now()),
            level,
            message: fields.remove("message"),
            fields,
            target,
            span: spans.last().cloned(),
            spans,
        }
    }

    /// Returns the line without a line feed. Names of other members can contain characters that
    /// control a terminal, so these are escaped as JSON permits.
    pub fn to_json(&self) -> String {
        // This cannot fail: all keys are text.
        super::escaped_json(&serde_json::to_string(self).unwrap_or_default())
    }
}

/// Returns the line of an error in the format of this process.
pub fn error_line(text: &str) -> String {
    let text = &*with_marks(text);
    if !is_json() {
        return format!("error: {}", printable(text));
    }
    let fields = Map::from_iter([("message".to_owned(), text.into())]);
    LogLine::new("ERROR", "swim_agent", fields, Vec::new()).to_json()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use serde_json::json;

    use super::*;

    #[test]
    fn field_with_a_fixed_key_is_renamed() {
        let fields = json!({"level": 3, "message": "m", "name": "\u{202e}\u{e0001}"});
        let Value::Object(fields) = fields else { unreachable!() };
        let line = LogLine::new("INFO", "swim", fields, Vec::new()).to_json();
        let expected = r#""message":"m","level_":3,"name":"\u202e\udb40\udc01","target":"swim"}"#;
        assert!(line.ends_with(expected), "{line}");
    }

    #[test]
    fn panic_is_one_line() {
        if let Ok(format) = std::env::var("PANICS") {
            set_json(format == "json");
            panic!("two\nlines");
        }
        let first_line = |format| {
            let mut test = Command::new(std::env::current_exe().unwrap());
            test.args(["--exact", "output::log_line::tests::panic_is_one_line", "--nocapture"]);
            test.env_remove("RUST_BACKTRACE").env_remove("RUST_LIB_BACKTRACE");
            let errors = test.env("PANICS", format).output().unwrap().stderr;
            String::from_utf8(errors).unwrap().lines().next().unwrap().to_owned()
        };
        let line: Value = serde_json::from_str(&first_line("json")).unwrap();
        assert_eq!(line["level"], "ERROR");
        assert!(line["message"].as_str().unwrap().ends_with("two\nlines"), "{line}");
        assert!(first_line("text").ends_with(r"two\nlines"));
    }
}
