//! An instance of a service as text, for `swim services`, `swim info` and `swim top`.
//!
//! The web page has the same rules in `web/instances.js`.

use swim_admin::routes::members::MemberDetailBody;
#[cfg(feature = "catalog")]
use swim_admin::routes::services::{InstanceBody, ServicesBody};
use swim_admin::service_events::ServiceEventBody;

use crate::output::cause::Reader;
use crate::output::{self, printable};

/// Maximum number of characters of a reason in a table or an event.
const MAX_REASON_LENGTH: usize = 80;
/// The same for all tags of an instance. Each row of a table is as wide as the longest.
#[cfg(feature = "catalog")]
const MAX_TAGS_LENGTH: usize = 512;

/// The fields of an instance. All but `member` are escaped.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct InstanceText {
    pub(crate) service: String,
    pub(crate) id: String,
    pub(crate) member: String,
    pub(crate) address: String,
    pub(crate) status: String,
    pub(crate) tags: String,
    /// `None` for the default.
    pub(crate) priority: Option<u16>,
    /// Whether the agent gives it to clients. It is empty if the agent names no role.
    pub(crate) role: String,
    /// Why it is not passing, or is avoided. It may be empty.
    pub(crate) reason: String,
}

impl InstanceText {
    #[cfg(feature = "catalog")]
    fn new(body: &InstanceBody) -> Self {
        let instance = &body.instance;
        Self {
            service: printable(&instance.service).into_owned(),
            id: printable(&instance.id).into_owned(),
            member: instance.member.clone(),
            address: printable(&instance.location.to_string()).into_owned(),
            status: instance.status.to_string(),
            tags: cut(&printable(&instance.tags.join(",")), MAX_TAGS_LENGTH),
            priority: instance.shown_priority(),
            role: body.role.as_deref().map(role).unwrap_or_default(),
            reason: one_line(&reason(body)),
        }
    }

    /// Returns the instances of all lists of an answer, sorted by service, member and ID. A script
    /// gets the instances on dead members only if their service has no others.
    #[cfg(feature = "catalog")]
    pub(crate) fn of_services(body: &ServicesBody, reader: Reader) -> Vec<Self> {
        let dead = if reader == Reader::Person { &body.on_dead_members[..] } else { &[] };
        let all = dead.iter().chain(&body.lost).chain(&body.instances).chain(&body.other_instances);
        let mut all: Vec<_> = all.map(Self::new).collect();
        all.sort_by(|a, b| (&a.service, &a.member, &a.id).cmp(&(&b.service, &b.member, &b.id)));
        // An isolated agent has a lost instance also with its status from before.
        all.dedup_by(|a, b| (&a.member, &a.id) == (&b.member, &b.id));
        all
    }

    /// Returns the instances of a member, the worst first.
    #[cfg_attr(not(feature = "catalog"), expect(unused_variables, reason = "it has none"))]
    pub(crate) fn of_member(body: &MemberDetailBody) -> Vec<Self> {
        #[cfg(feature = "catalog")]
        let mut all: Vec<_> = body.instances.iter().map(Self::new).collect();
        #[cfg(not(feature = "catalog"))]
        let mut all = Vec::new();
        all.sort_by_key(Self::rank);
        all
    }

    /// Returns its place in a list with the worst instances first.
    pub(crate) fn rank(&self) -> u8 {
        match self.status.as_str() {
            "critical" => 0,
            "warning" => 1,
            "starting" => 2,
            "maintenance" => 3,
            _ if !self.reason.is_empty() => 4,
            _ => 5,
        }
    }

    pub(crate) fn is_healthy(&self) -> bool {
        matches!(self.status.as_str(), "passing" | "warning")
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.role.starts_with("idle")
    }

    /// Returns true if the statuses alone do not show which of these instances get clients. They
    /// must be sorted by service.
    pub(crate) fn need_roles(all: &[Self]) -> bool {
        all.chunk_by(|a, b| a.service == b.service).any(|service| {
            let mut with_role = service.iter().filter(|it| !it.role.is_empty()).peekable();
            let Some(&first) = with_role.peek() else { return false };
            service.iter().any(|it| it.priority != first.priority)
                || with_role.any(|it| it.role != first.role || !it.is_healthy() || it.is_idle())
        })
    }

    /// Returns the name of the service, and the ID if that differs.
    pub(crate) fn name(&self) -> String {
        name(&self.service, &self.id)
    }

    /// Describes it in one line, with its whole reason and without its member.
    pub(crate) fn line(&self) -> String {
        let Self { status, address, tags, reason, .. } = self;
        let tags = if tags.is_empty() { String::new() } else { format!("  tags {tags}") };
        let priority = self.priority.map(|it| format!("  priority {it}")).unwrap_or_default();
        let line = format!("{status:<11}  {}  {address}{priority}{tags}  {reason}", self.name());
        line.trim_end().to_owned()
    }
}

fn name(service: &str, id: &str) -> String {
    match id.eq_ignore_ascii_case(service) {
        true => output::shortened(service),
        false => format!("{} ({})", output::shortened(service), output::shortened(id)),
    }
}

#[cfg(feature = "catalog")]
fn role(name: &str) -> String {
    let words = match name {
        "active" => "gets clients",
        "dns_only" => "gets DNS clients",
        "consul_only" => "gets Consul clients",
        "backup" => "idle backup",
        "other_zone" => "idle, other zone",
        "avoided" => "idle, avoided",
        "out_of_reach" => "idle, out of reach",
        other => other,
    };
    printable(words).into_owned()
}

#[cfg(feature = "catalog")]
fn reason(InstanceBody { instance, checks, avoided, stale, .. }: &InstanceBody) -> String {
    use swim_catalog::Status;

    if *stale {
        return "stale: the latest status does not arrive".to_owned();
    }
    if instance.is_host_in_maintenance {
        return match &instance.reason {
            Some(reason) if !reason.is_empty() => format!("whole host: {reason}"),
            _ => "whole host".to_owned(),
        };
    }
    if let Some(avoided) = avoided {
        let why = match avoided.as_str() {
            "lossy" => "its host loses many packets",
            "unreachable" => "this agent does not reach its host directly",
            "flapping" => "its host has failed repeatedly",
            other => other,
        };
        return format!("avoided: {why}");
    }
    // Only the agent that runs a check has its whole output.
    let has_failed = matches!(instance.status, Status::Critical | Status::Warning);
    match checks.iter().find(|check| has_failed && check.status == instance.status) {
        Some(check) if !check.output.is_empty() => {
            format!("{}: {}", check.name.as_ref().unwrap_or(&check.kind), check.output)
        }
        _ => instance.reason.clone().unwrap_or_default(),
    }
}

/// Joins the lines of a check's output, and escapes it.
fn one_line(text: &str) -> String {
    printable(&text.split_ascii_whitespace().collect::<Vec<_>>().join(" ")).into_owned()
}

/// Cuts an escaped reason to the length for a table.
pub(crate) fn shortened_reason(reason: &str) -> String {
    cut(reason, MAX_REASON_LENGTH)
}

fn cut(text: &str, max: usize) -> String {
    if text.chars().count() <= max {
        return text.to_owned();
    }
    text.chars().take(max - 1).chain(['\u{2026}']).collect()
}

/// Describes a change, without its time and its type.
pub(crate) fn change(event: &ServiceEventBody, reader: Reader) -> String {
    let no_status = if reader == Reader::Person { "new" } else { "-" };
    let reason = event.reason.as_deref().map(one_line).filter(|reason| !reason.is_empty());
    format!(
        "{name} on {member}  {old} -> {new}{reason}",
        name = name(&event.service, &event.id),
        member = printable(&event.member),
        old = printable(event.old_status.as_deref().unwrap_or(no_status)),
        new = printable(&event.status),
        reason = reason.map(|it| format!(" ({})", shortened_reason(&it))).unwrap_or_default(),
    )
}

#[cfg(all(test, feature = "catalog"))]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn text(fields: Value) -> InstanceText {
        let mut body = json!({
            "service": "web", "id": "web", "member": "b", "member_address": "10.0.0.2",
            "address": "10.0.0.2:80", "tags": [], "metadata": {}, "weight": 1, "status": "passing",
        });
        body.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        InstanceText::new(&serde_json::from_value(body).unwrap())
    }

    #[test]
    fn roles_are_needed_unless_statuses_show_them() {
        let active = json!({"role": "active"});
        let backup = json!({"swim_priority": "2"});
        for (instances, are_needed) in [
            ([active.clone(), active.clone()], false),
            ([active.clone(), json!({"status": "critical"})], false),
            ([active.clone(), json!({"service": "db", "role": "dns_only"})], false),
            ([active.clone(), json!({"role": "other_zone"})], true),
            // A selection has left out the instances that get the clients.
            ([json!({"role": "out_of_reach"}), json!({"role": "out_of_reach"})], true),
            ([active, json!({"status": "critical", "role": "active"})], true),
            ([json!({"status": "critical"}), json!({"metadata": backup, "role": "active"})], true),
            // An agent that reports no roles.
            ([json!({}), json!({"metadata": backup})], false),
        ] {
            let need = InstanceText::need_roles(&instances.clone().map(text));
            assert_eq!(need, are_needed, "{instances:?}");
        }
    }

    #[test]
    fn long_tags_are_cut() {
        assert_eq!(text(json!({"tags": ["x".repeat(40_000)]})).tags.chars().count(), 512);
    }

    #[test]
    fn avoided_instance_shows_its_reason() {
        let InstanceText { status, reason, .. } = text(json!({"avoided": "lossy"}));
        assert_eq!([status, reason], ["passing", "avoided: its host loses many packets"]);
    }

    #[test]
    fn check_without_output_shows_the_published_reason() {
        let checks = json!([{"kind": "ttl", "status": "warning", "output": ""}]);
        let fields = json!({"status": "warning", "reason": "ttl: warning", "checks": checks});
        assert_eq!(text(fields).reason, "ttl: warning");
    }

    #[test]
    fn long_output_is_one_short_escaped_line() {
        let output = format!("HTTP 500\r\n  \x1b[2J{}", "x".repeat(300));
        let checks = json!([{"kind": "http", "status": "critical", "output": output}]);
        let reason = text(json!({"status": "critical", "checks": checks})).reason;
        let short = shortened_reason(&reason);
        assert!(short.starts_with(r"http: HTTP 500 \u{1b}[2Jx"), "{short}");
        assert_eq!((short.chars().count(), reason.matches('x').count()), (80, 300));
    }
}
