//! Refuses a filter of `/v1/health` that only the separate checks of an instance could pass.
//!
//! Members publish one combined check for each instance, so such a filter would always give an
//! empty list. A load balancer takes that for the loss of all servers. The decision depends on the
//! request alone, never on today's instances. In doubt, a filter is accepted.

use serde_json::Value;

use super::bodies::{self, COMBINED_CHECK, CheckRow};
use super::filter::{Expression, Filter, Test};
use super::refusal::Refusal;
use crate::service::{MAINTENANCE_CHECK, is_name};

/// The checks that a route can show.
#[derive(Clone, Copy)]
pub(super) struct ShownChecks<'a> {
    /// The selector that leads from a row to its checks. It is empty if each row is a check.
    pub(super) path: &'a [&'a str],
    /// The service to which the rows belong, in any case. `None` stands for all services.
    pub(super) service: Option<&'a str>,
}

/// The result of an expression that is the same for all possible rows.
struct Constant<'a> {
    result: bool,
    /// The selector of a comparison that causes it.
    selector: &'a [String],
}

impl<'a> ShownChecks<'a> {
    /// Refuses a filter that no row can pass because of the ID, the name or the type of a check.
    pub(super) fn check(self, filter: &'a Filter) -> Result<(), Refusal> {
        let constant = filter.expression().and_then(|it| self.constant(it));
        let Some(Constant { result: false, selector }) = constant else { return Ok(()) };
        Err(Refusal::invalid(format!(
            "the filter can never match here, because of its test of {:?}. swim shows one combined \
             check for each instance: its CheckID is {COMBINED_CHECK}ID, its Name is that of the \
             service, and its Type is empty. For the separate checks, ask agent/checks on the \
             instance's host.",
            selector.join(".")
        )))
    }

    /// Returns `None` if the result may depend on the row.
    fn constant(self, expression: &'a Expression) -> Option<Constant<'a>> {
        match expression {
            Expression::Or(parts) => self.constant_of_parts(parts, true),
            Expression::And(parts) => {
                let service = parts.iter().find_map(|part| self.required_service(part));
                Self { service: self.service.or(service), ..self }.constant_of_parts(parts, false)
            }
            Expression::Not(inner) => {
                self.constant(inner).map(|it| Constant { result: !it.result, ..it })
            }
            Expression::Match { selector, test, is_negated } => {
                let can_hold = self.can_hold(self.field(selector)?, test);
                (!can_hold).then_some(Constant { result: *is_negated, selector })
            }
        }
    }

    /// One part with the result `decisive` decides. Otherwise all parts must be constant.
    fn constant_of_parts(self, parts: &'a [Expression], decisive: bool) -> Option<Constant<'a>> {
        let constants: Vec<_> = parts.iter().filter_map(|it| self.constant(it)).collect();
        let are_all_constant = constants.len() == parts.len();
        match constants.iter().position(|it| it.result == decisive) {
            Some(at) => constants.into_iter().nth(at),
            None if are_all_constant => constants.into_iter().next(),
            None => None,
        }
    }

    /// Returns the field of a check that a selector names.
    fn field(self, selector: &[String]) -> Option<&str> {
        let (field, path) = selector.split_last()?;
        (path == self.path).then_some(field)
    }

    /// Returns the name in `ServiceName == NAME`.
    fn required_service(self, expression: &'a Expression) -> Option<&'a str> {
        match expression {
            Expression::Match { selector, test: Test::Equals(name), is_negated: false }
                if self.field(selector) == Some("ServiceName") =>
            {
                Some(name)
            }
            _ => None,
        }
    }

    /// Returns false if no check passes the test of this field.
    fn can_hold(self, field: &str, test: &Test) -> bool {
        let holds_for_combined = match (field, test) {
            ("CheckID", Test::Equals(id)) => {
                id.starts_with(COMBINED_CHECK) || id.starts_with(MAINTENANCE_CHECK)
            }
            ("Name", Test::Equals(name)) => match self.service {
                Some(service) => service.eq_ignore_ascii_case(name),
                None => is_name(name),
            },
            ("Name", Test::Contains(part)) => match self.service {
                Some(service) => service.to_ascii_lowercase().contains(&part.to_ascii_lowercase()),
                // Some characters are allowed only after the first one.
                None => is_name(part) || is_name(&format!("a{part}")),
            },
            ("Type", _) => test.holds_for(&Value::from("")),
            // The ID of an instance can contain any text, and so can a reason.
            _ => true,
        };
        let others = [
            bodies::member_check("", true),
            bodies::host_maintenance("", ""),
            CheckRow { service_id: "ID", ..CheckRow::default() }.maintenance(""),
        ];
        holds_for_combined || others.into_iter().any(|it| test.holds_for(&it.json()[field]))
    }
}
