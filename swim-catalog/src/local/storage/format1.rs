//! The services that release 0.3.0 accepts in `services.json`. It drops the whole file for any
//! other.
//!
//! These are the rules of that release. They must not follow later changes of `Service` or `Check`,
//! and so they share no code with them.
//!
//! A service with a new option of a check is in that file without the option. A service with any
//! other new field or value is left out.

use std::net::IpAddr;

use hyper::Uri;
use serde_json::{Map, Value};

/// Returns a service as 0.3.0 can run it: without the options of checks that came later.
///
/// Returns `None` if the service needs any other new field or value, because clients might then get
/// a wrong address.
pub(super) fn reduce(service: &Value) -> Option<Value> {
    let mut fields = service.as_object()?.clone();
    for (key, value) in &mut fields {
        let is_accepted = match key.as_str() {
            "name" => value.as_str().is_some_and(is_label),
            "id" => value.as_str().is_some_and(|id| is_text(id, 128)),
            "port" | "weight" => is_count(value, 65_535),
            "address" => value.as_str()?.parse::<IpAddr>().is_ok_and(|ip| !ip.is_unspecified()),
            "tags" => {
                let is_tag = |tag: &Value| tag.as_str().is_some_and(|tag| is_text(tag, 512));
                value.as_array().is_some_and(|tags| tags.len() <= 64 && tags.iter().all(is_tag))
            }
            "metadata" => value.as_object().is_some_and(is_metadata),
            "checks" => {
                let checks = value.as_array_mut()?;
                checks.iter_mut().try_for_each(reduce_check)?;
                checks.len() <= 8
            }
            _ => false,
        };
        if !is_accepted {
            return None;
        }
    }
    (fields.contains_key("name") && fields.contains_key("port")).then_some(fields.into())
}

/// Removes the unknown fields of a check. `command` counts as one, because 0.3.0 would run it.
fn reduce_check(check: &mut Value) -> Option<()> {
    let (mut known, mut kinds) = (Map::new(), 0);
    for (key, value) in check.as_object()? {
        let is_accepted = match key.as_str() {
            "http" => value.as_str().is_some_and(|url| is_target(url) && is_url(url)),
            "tcp" => value.as_str().is_some_and(|text| is_target(text) && has_port(text)),
            "ttl" | "interval" | "timeout" => {
                let millis = value.as_str()?.strip_suffix("ms")?.parse().ok()?;
                (10..=86_400_000_u32).contains(&millis)
            }
            "failures" | "successes" => is_count(value, 100),
            "tls_skip_verify" => value.is_boolean(),
            _ => continue,
        };
        if !is_accepted {
            return None;
        }
        kinds += usize::from(["http", "tcp", "ttl"].contains(&key.as_str()));
        known.insert(key.clone(), value.clone());
    }
    *check = known.into();
    (kinds == 1).then_some(())
}

fn is_count(value: &Value, max: u64) -> bool {
    value.as_u64().is_some_and(|count| (1..=max).contains(&count))
}

fn is_text(text: &str, max: usize) -> bool {
    (1..=max).contains(&text.len()) && !text.contains(char::is_control)
}

fn is_label(text: &str) -> bool {
    let has_only_allowed = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    is_text(text, 63) && has_only_allowed && text.trim_matches('-') == text
}

fn is_metadata(pairs: &Map<String, Value>) -> bool {
    let is_value = |value: &Value| value.as_str().is_some_and(|text| text.len() <= 512);
    pairs.len() <= 64 && pairs.iter().all(|(key, value)| is_text(key, 512) && is_value(value))
}

fn is_target(text: &str) -> bool {
    (1..=4_096).contains(&text.trim().len()) && !text.contains('\0')
}

fn has_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok_and(|port| port > 0)
}

fn is_url(text: &str) -> bool {
    let Ok(uri) = text.parse::<Uri>() else { return false };
    let Some(authority) = uri.authority() else { return false };
    matches!(uri.scheme_str(), Some("http" | "https"))
        && !authority.as_str().contains('@')
        && !authority.host().trim_matches(['[', ']']).is_empty()
        && (authority.as_str() == authority.host() || authority.port_u16().is_some())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn web(key: &str, value: Value) -> Value {
        let mut service = json!({"name": "web", "port": 80, "weight": 1});
        service[key] = value;
        service
    }

    #[test]
    fn released_fields_stay() {
        let service = json!({
            "name": "Web-1", "id": "a b", "port": 80, "address": "::1", "tags": ["v2"],
            "metadata": {"zone": ""}, "weight": 3,
            "checks": [
                {"http": "https://[::1]:1/a?b", "tls_skip_verify": true, "interval": "10ms"},
                {"tcp": "db:1", "timeout": "1500ms", "failures": 2, "successes": 100},
                {"ttl": "86400000ms"},
            ],
        });
        assert_eq!(reduce(&service), Some(service));
    }

    #[test]
    fn later_options_of_checks_are_removed() {
        let later = web("checks", json!([{"http": "http://a/", "later": {"a": "b"}}]));
        assert_eq!(reduce(&later), Some(web("checks", json!([{"http": "http://a/"}]))));
    }

    #[test]
    fn other_later_services_are_left_out() {
        for (key, value) in [
            ("name", json!("my_web")),
            ("port", json!(0)),
            ("address", json!("db.example.com")),
            ("later", json!(1)),
            ("tags", json!(vec!["a"; 65])),
            ("checks", json!(vec![json!({"ttl": "10ms"}); 9])),
            ("checks", json!([{"grpc": "a:1"}])),
            ("checks", json!([{"command": "true"}])),
            ("checks", json!([{"ttl": "86400001ms"}])),
            ("checks", json!([{"http": "http://user@a/"}])),
        ] {
            let service = web(key, value);
            assert_eq!(reduce(&service), None, "{service}");
        }
        assert_eq!(reduce(&json!({"name": "web"})), None);
    }
}
