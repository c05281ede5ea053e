//! Consul's filter expressions, such as `Service.Meta.env == prod and "v2" in Service.Tags`.
//!
//! A filter tests the JSON of each row of an answer. `matches`, `any` and `all` get an error.

use std::sync::Arc;

use serde_json::Value;

use super::refusal::Refusal;

/// Maximum bytes of an expression. Each row of an answer is tested against all of it.
const MAX_BYTES: usize = 4_096;
/// Maximum nesting of `not` and parentheses, so that the stack is large enough.
const MAX_DEPTH: usize = 32;

/// An expression, or none, which all rows pass. It is cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Filter(Option<Arc<Expression>>);

#[derive(Debug)]
pub(super) enum Expression {
    Or(Vec<Self>),
    And(Vec<Self>),
    Not(Box<Self>),
    Match { selector: Vec<String>, test: Test, is_negated: bool },
}

#[derive(Debug)]
pub(super) enum Test {
    Equals(String),
    Contains(String),
    IsEmpty,
}

impl Filter {
    pub(super) fn parse(text: &str) -> Result<Self, Refusal> {
        if text.len() > MAX_BYTES {
            return Err(Refusal::invalid(format!("a filter has at most {MAX_BYTES} bytes")));
        }
        let mut parser = Parser { rest: text };
        match parser.or(0) {
            Some(expression) if parser.rest.trim().is_empty() => Ok(Self(Some(expression.into()))),
            _ => Err(Refusal::invalid(format!(
                "swim cannot read the filter at {:?}. It supports ==, !=, in, contains, is empty, \
                 not, and, or, and {MAX_DEPTH} levels of parentheses.",
                parser.rest.trim()
            ))),
        }
    }

    pub(super) fn expression(&self) -> Option<&Expression> {
        self.0.as_deref()
    }

    pub(super) fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// Refuses a filter that does not fit the fields of this row, and would silently select nothing.
    pub(super) fn check(&self, row: &Value) -> Result<(), Refusal> {
        self.0.as_ref().map_or(Ok(()), |it| it.check(row)).map_err(Refusal::invalid)
    }

    pub(super) fn accepts(&self, row: &Value) -> bool {
        self.0.as_ref().is_none_or(|it| it.accepts(row))
    }

    /// Returns the rows that pass. All rows must have the same fields.
    pub(super) fn apply<I: Iterator<Item = Value>>(
        &self,
        rows: I,
    ) -> Result<impl Iterator<Item = Value> + use<I>, Refusal> {
        let (mut rows, filter) = (rows.peekable(), self.clone());
        rows.peek().map_or(Ok(()), |first| self.check(first))?;
        Ok(rows.filter(move |row| filter.accepts(row)))
    }
}

impl Expression {
    fn accepts(&self, row: &Value) -> bool {
        match self {
            Self::Or(parts) => parts.iter().any(|it| it.accepts(row)),
            Self::And(parts) => parts.iter().all(|it| it.accepts(row)),
            Self::Not(inner) => !inner.accepts(row),
            Self::Match { selector, test, is_negated } => {
                has_match(row, selector, &|value| test.holds_for(value) != *is_negated)
            }
        }
    }

    fn check(&self, row: &Value) -> Result<(), String> {
        match self {
            Self::Or(parts) | Self::And(parts) => parts.iter().try_for_each(|it| it.check(row)),
            Self::Not(inner) => inner.check(row),
            Self::Match { selector, test, .. } => {
                let field = selector.join(".");
                if !has_field(row, selector) {
                    Err(format!("the filter has the unknown field {field:?}"))
                } else if has_match(row, selector, &|value| !test.fits(value)) {
                    Err(format!("the filter's comparison does not fit the type of {field:?}"))
                } else {
                    Ok(())
                }
            }
        }
    }
}

/// Tests the selected value. A selector that leads through a list, as `Checks.Status` does, needs
/// one element that passes.
fn has_match(value: &Value, selector: &[String], test: &dyn Fn(&Value) -> bool) -> bool {
    match (value, selector) {
        (_, []) => test(value),
        (Value::Array(elements), _) => elements.iter().any(|it| has_match(it, selector, test)),
        (_, [name, rest @ ..]) => has_match(&value[name], rest, test),
    }
}

fn has_field(value: &Value, selector: &[String]) -> bool {
    match (value, selector) {
        (_, []) => true,
        (Value::Array(elements), _) => elements.iter().any(|it| has_field(it, selector)),
        (_, [name, rest @ ..]) if name.ends_with("TaggedAddresses") => {
            // Only some instances have this field, so look for their port.
            let is_instance = value.get(name.replace("TaggedAddresses", "Port")).is_some();
            match rest {
                [] | [_] => is_instance || value.get(name).is_some(),
                [_, part] => is_instance && (part == "Address" || part == "Port"),
                _ => false,
            }
        }
        // Metadata may have any key.
        (_, [map, _]) if map.ends_with("Meta") => value[map].is_object(),
        (_, [name, rest @ ..]) => value.get(name).is_some_and(|it| has_field(it, rest)),
    }
}

impl Test {
    fn fits(&self, value: &Value) -> bool {
        match (self, value) {
            (Self::Equals(text), Value::Number(_)) => text.parse::<f64>().is_ok(),
            (Self::Equals(text), Value::Bool(_)) => text.parse::<bool>().is_ok(),
            (Self::Equals(_), Value::Array(_) | Value::Object(_))
            | (_, Value::Number(_) | Value::Bool(_)) => false,
            _ => true,
        }
    }

    fn holds_for(&self, value: &Value) -> bool {
        match (self, value) {
            (Self::Equals(text), Value::String(it)) => it == text,
            (Self::Equals(text), Value::Number(it)) => it.as_f64() == text.parse().ok(),
            (Self::Equals(text), Value::Bool(it)) => text.parse() == Ok(*it),
            (Self::Contains(text), Value::String(it)) => it.contains(text),
            (Self::Contains(text), Value::Array(it)) => it.iter().any(|it| it == text),
            (Self::Contains(text), Value::Object(it)) => it.contains_key(text),
            (Self::IsEmpty, Value::String(it)) => it.is_empty(),
            (Self::IsEmpty, Value::Array(it)) => it.is_empty(),
            (Self::IsEmpty, Value::Object(it)) => it.is_empty(),
            (Self::IsEmpty, Value::Null) => true,
            _ => false,
        }
    }
}

/// Each method returns `None` at an error, and `rest` then begins there.
struct Parser<'a> {
    rest: &'a str,
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || "_-/.".contains(letter)
}

impl Parser<'_> {
    fn or(&mut self, depth: usize) -> Option<Expression> {
        let mut parts = vec![self.and(depth)?];
        while self.skip("or") {
            parts.push(self.and(depth)?);
        }
        Some(Expression::Or(parts))
    }

    fn and(&mut self, depth: usize) -> Option<Expression> {
        let mut parts = vec![self.term(depth)?];
        while self.skip("and") {
            parts.push(self.term(depth)?);
        }
        Some(Expression::And(parts))
    }

    fn term(&mut self, depth: usize) -> Option<Expression> {
        if depth > MAX_DEPTH {
            None
        } else if self.skip("not") {
            Some(Expression::Not(self.term(depth + 1)?.into()))
        } else if self.skip("(") {
            let inner = self.or(depth + 1)?;
            self.skip(")").then_some(inner)
        } else {
            self.comparison()
        }
    }

    fn comparison(&mut self) -> Option<Expression> {
        let start = self.rest;
        let (value, is_negated) = (self.value()?, self.skip("not"));
        if self.skip("in") {
            let (selector, test) = (self.selector()?, Test::Contains(value));
            return Some(Expression::Match { selector, test, is_negated });
        }
        self.rest = start;
        let selector = self.selector()?;
        let (is_negated, test) = if self.skip("==") {
            (false, Test::Equals(self.value()?))
        } else if self.skip("!=") {
            (true, Test::Equals(self.value()?))
        } else if self.skip("is") {
            (self.skip("not"), self.skip("empty").then_some(Test::IsEmpty)?)
        } else {
            let is_negated = self.skip("not");
            self.skip("contains").then_some(())?;
            (is_negated, Test::Contains(self.value()?))
        };
        Some(Expression::Match { selector, test, is_negated })
    }

    /// Reads names with dots between them, or in the form `["name"]`.
    fn selector(&mut self) -> Option<Vec<String>> {
        let mut names: Vec<String> = self.word()?.split('.').map(str::to_owned).collect();
        while self.skip("[") {
            names.push(self.value()?);
            self.skip("]").then_some(())?;
            if let Some(rest) = self.rest.strip_prefix('.') {
                self.rest = rest;
                names.extend(self.word()?.split('.').map(str::to_owned));
            }
        }
        Some(names)
    }

    fn value(&mut self) -> Option<String> {
        if self.skip("`") {
            let (text, rest) = self.rest.split_once('`')?;
            self.rest = rest;
            Some(text.to_owned())
        } else if self.rest.starts_with('"') {
            let mut texts = serde_json::Deserializer::from_str(self.rest).into_iter();
            let text = texts.next()?.ok()?;
            self.rest = &self.rest[texts.byte_offset()..];
            Some(text)
        } else {
            self.word().map(str::to_owned)
        }
    }

    fn word(&mut self) -> Option<&str> {
        let text = self.rest.trim_start();
        let (word, rest) = text.split_at(text.find(|it| !is_in_word(it)).unwrap_or(text.len()));
        self.rest = rest;
        (!word.is_empty()).then_some(word)
    }

    /// Skips spaces, and then this keyword or symbol if it is next.
    fn skip(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        let Some(rest) = self.rest.strip_prefix(token) else { return false };
        let is_start_of_word = token.ends_with(is_in_word) && rest.starts_with(is_in_word);
        if !is_start_of_word {
            self.rest = rest;
        }
        !is_start_of_word
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn accepts(filter: &str) -> Result<bool, String> {
        let row = json!({
            "Service": {
                "ID": "web-1", "Port": 80, "Tags": ["v2"], "Meta": {"a.b": "ü\"", "n": "1"},
            },
            "Checks": [{"Status": "passing"}, {"Status": "critical"}],
        });
        let rows = Filter::parse(filter).and_then(|it| it.apply([row].into_iter()));
        rows.map(|rows| rows.count() == 1).map_err(|refusal| refusal.1)
    }

    #[test]
    fn expressions_select_rows() {
        for filter in [
            "Service.ID == web-1",
            "Service.Port==80 and Service.Meta.n == 1",
            r#"Service.Meta["a.b"] == "ü\"""#,
            "`v2` in Service.Tags and v not in Service.Tags",
            "Service.ID contains eb and Service.Meta not contains other",
            "Service.Meta.other != x and Service.Meta.other is empty",
            "Service.Tags is not empty",
            "Service.TaggedAddresses.wan.Port != 1",
            "Checks.Status == critical and Checks.Status != critical",
            "Service.Port == 80 or Service.Port == 1 and Service.Port == 2",
            "not (Service.Port == 1 or nothing in Service.Tags)",
        ] {
            assert_eq!(accepts(filter), Ok(true), "{filter}");
            assert_eq!(accepts(&format!("not ({filter})")), Ok(false), "{filter}");
        }
    }

    #[test]
    fn errors_name_their_place() {
        for (filter, part) in [
            ("Service.ID matches `w`", "at \"matches `w`\""),
            ("Service.ID == a b", "at \"b\""),
            ("(Service.ID == \"a", "cannot read"),
            ("Service.Name == web", "unknown field \"Service.Name\""),
            ("Service.Port == 80 or ServiceMeta.a == b", "unknown field \"ServiceMeta.a\""),
            ("ServiceTaggedAddresses.wan.Port == 1", "unknown field"),
            ("Service.TaggedAddresses.wan.Host == a", "unknown field"),
            ("Service.Tags != v2", "type of \"Service.Tags\""),
            ("Service.Port == http", "type of \"Service.Port\""),
            ("8 in Service.Port", "type of \"Service.Port\""),
            (&"(".repeat(MAX_BYTES), "32 levels"),
            (&"x".repeat(MAX_BYTES + 1), "at most 4096"),
        ] {
            assert!(accepts(filter).unwrap_err().contains(part), "{filter}");
        }
    }
}
