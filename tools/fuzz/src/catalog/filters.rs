//! Checks the rows that Consul's filters select.

use axum::http::Method;
use serde_json::{Value, json};
use swim_catalog::{OwnService, Service};

use super::bodies::WORDS;
use super::client::{Client, escape};
use crate::source::Source;

const ROUTES: [&str; 8] = [
    "agent/services",
    "agent/checks",
    "catalog/nodes",
    "catalog/service/web",
    "health/service/web",
    "health/checks/web",
    "health/node/a",
    "health/state/any",
];
const MAX_DEPTH: usize = 5;

/// Returns the sorted rows of a list, or the keys of an object.
async fn select(client: &mut Client, route: &str, filter: &str) -> Option<Vec<String>> {
    let path = format!("{route}?filter={}", escape(filter, b""));
    let mut rows: Vec<_> = match client.call(Method::GET, &path, &[]).await? {
        Value::Array(rows) => rows.iter().map(Value::to_string).collect(),
        Value::Object(rows) => rows.keys().cloned().collect(),
        other => panic!("{other} has no rows"),
    };
    rows.sort();
    Some(rows)
}

/// Checks that each row passes either a filter or its negation.
pub(super) async fn check_text(client: &mut Client, source: &mut Source<'_>) {
    let (route, filter) = (source.choose(&ROUTES), String::from_utf8_lossy(source.rest()));
    let all = select(client, route, "").await.expect("an answer");
    let Some(mut rows) = select(client, route, &filter).await else { return };
    // The negation may exceed a limit.
    let Some(others) = select(client, route, &format!("not ({filter})")).await else { return };
    rows.extend(others);
    rows.sort();
    // A timer may have changed the rows meanwhile.
    assert!(rows == all || select(client, route, "").await != Some(all), "{route}: {filter}");
}

/// Checks a valid filter against its meaning.
pub(super) async fn check_generated(
    client: &mut Client,
    services: &[OwnService],
    source: &mut Source<'_>,
) {
    let Filter { text, accepts, .. } = Filter::generate(source, MAX_DEPTH);
    let expected = services.iter().map(|own| &own.service).filter(|it| accepts(it));
    let expected = expected.map(|it| it.id().to_owned()).collect();
    assert_eq!(select(client, ROUTES[0], &text).await, Some(expected), "{text}");
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Precedence {
    Or,
    And,
    Term,
}

struct Filter {
    text: String,
    precedence: Precedence,
    accepts: Box<dyn Fn(&Service) -> bool>,
}

impl Filter {
    fn term(text: String, accepts: impl Fn(&Service) -> bool + 'static) -> Self {
        Self { text, precedence: Precedence::Term, accepts: Box::new(accepts) }
    }

    /// Returns the text, in parentheses only if the operator needs them.
    fn operand(&self, of: Precedence) -> String {
        if self.precedence < of { format!("({})", self.text) } else { self.text.clone() }
    }

    fn generate(source: &mut Source<'_>, depth: usize) -> Self {
        let kind = source.below(5);
        if depth == 0 || kind < 2 {
            return Self::comparison(source);
        }
        let left = Self::generate(source, depth - 1);
        if kind == 2 {
            let text = format!("not {}", left.operand(Precedence::Term));
            return Self::term(text, move |it| !(left.accepts)(it));
        }
        let right = Self::generate(source, depth - 1);
        let (word, precedence) = [("and", Precedence::And), ("or", Precedence::Or)][kind - 3];
        let text = format!("{} {word} {}", left.operand(precedence), right.operand(precedence));
        let accepts = move |it: &Service| match precedence {
            Precedence::And => (left.accepts)(it) && (right.accepts)(it),
            _ => (left.accepts)(it) || (right.accepts)(it),
        };
        Self { text, precedence, accepts: Box::new(accepts) }
    }

    fn comparison(source: &mut Source<'_>) -> Self {
        let (word, is_negated) = (source.choose(&WORDS), source.flag());
        let (equals, not) = if is_negated { ("!=", "not ") } else { ("==", "") };
        let value = if source.flag() { format!("`{word}`") } else { json!(word).to_string() };
        type Test = fn(&Service, &str) -> bool;
        let (text, test): (String, Test) = match source.below(7) {
            0 => (format!("ID {equals} {value}"), |it, word| it.id() == word),
            1 => (format!("Port{equals}80"), |it, _| it.port == 80),
            2 => (format!("{value} {not}in Tags"), |it, word| it.tags.iter().any(|it| it == word)),
            3 => (format!("Service {not}contains {value}"), |it, word| it.name.contains(word)),
            4 => (format!("Tags is {not}empty"), |it, _| it.tags.is_empty()),
            5 => (format!("{value} {not}in Meta"), |it, word| it.metadata.contains_key(word)),
            _ => (format!("Meta[{value}] {equals} v2"), |it, word| {
                it.metadata.get(word).is_some_and(|value| value == "v2")
            }),
        };
        Self::term(text, move |it| test(it, word) != is_negated)
    }
}
