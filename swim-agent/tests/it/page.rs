//! Tests of the web page's files without a browser. `.ci/agents/browser` tests the page in a
//! browser.

use std::net::SocketAddr;

use crate::common::{Agent, TIMEOUT};
use ureq::http::Response;

pub(crate) fn get(
    address: SocketAddr,
    path: &str,
    headers: &[(&str, &str)],
) -> Response<ureq::Body> {
    let config = ureq::Agent::config_builder().http_status_as_error(false).proxy(None);
    let config = config.timeout_global(Some(TIMEOUT)).build();
    let mut request = config.new_agent().get(format!("http://{address}{path}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.call().unwrap()
}

/// Resolves the links in a file of the page as a browser does.
fn links(path: &str, text: &str) -> Vec<String> {
    let (folder, _) = path.rsplit_once('/').unwrap();
    let links = text.split(['"', '\'']).filter_map(|quoted| quoted.strip_prefix("./"));
    links.map(|link| format!("{folder}/{link}")).collect()
}

#[test]
fn page_is_complete_and_loads_nothing_else() {
    let agent = Agent::start("a", &[]);
    assert_complete(agent.http, "/");
}

/// Checks all files that the page at `path` links to, directly or not.
pub(crate) fn assert_complete(address: SocketAddr, path: &str) {
    let (mut open, mut seen) = (vec![path.to_owned()], Vec::new());
    while let Some(path) = open.pop() {
        let mut answer = get(address, &path, &[]);
        assert_eq!(answer.status().as_u16(), 200, "{path}");
        let header = |name: &str| answer.headers()[name].to_str().unwrap().to_owned();
        let policy = header("content-security-policy");
        assert!(policy.starts_with("default-src 'none'; script-src 'self';"), "{policy}");
        assert!(
            policy.contains("frame-ancestors 'none'") && !policy.contains("unsafe"),
            "{policy}"
        );
        assert_eq!(header("x-content-type-options"), "nosniff");
        let kind = header("content-type");
        let extension = path.rsplit_once('.').map_or("html", |(_, extension)| extension);
        let expected = [("html", "html"), ("css", "css"), ("js", "javascript"), ("svg", "svg")];
        let expected = expected.iter().find(|(of, _)| *of == extension).unwrap().1;
        assert!(kind.contains(expected), "{path} is {kind}");
        let text = answer.body_mut().read_to_string().unwrap();
        let links = links(&path, &text);
        seen.push(path);
        for link in links {
            if !seen.contains(&link) && !open.contains(&link) {
                open.push(link);
            }
        }
        assert!(!text.contains("https://"), "nothing is loaded from other sites");
    }
    assert!(seen.len() >= 12, "{seen:?}");
}

#[test]
#[cfg(unix)]
fn page_needs_no_token_but_its_data_does() {
    use std::os::unix::fs::PermissionsExt;
    let token = crate::common::file("page-token", "secret\n");
    std::fs::set_permissions(&token, std::fs::Permissions::from_mode(0o600)).unwrap();
    let agent = Agent::start("a", &["--http-token-file", &token]);
    for path in ["/", "/web/style.css", "/web/main.js"] {
        let mut answer = get(agent.http, path, &[]);
        assert_eq!(answer.status().as_u16(), 200, "{path}");
        let text = answer.body_mut().read_to_string().unwrap();
        assert!(!text.contains("secret") && !text.contains(&agent.gossip.to_string()), "{path}");
    }
    for path in ["/v1/info", "/v1/members", "/v1/events", "/v1/series", "/web/", "/web/x.js", "//"]
    {
        assert_eq!(get(agent.http, path, &[]).status().as_u16(), 401, "{path}");
    }
    let shown = [("authorization", "Bearer secret")];
    assert_eq!(get(agent.http, "/v1/series", &shown).status().as_u16(), 200);
}

#[test]
fn page_files_are_refused_to_foreign_pages() {
    let agent = Agent::start("a", &[]);
    for header in [("origin", "http://example.com"), ("host", "example.com:7373")] {
        for path in ["/", "/web/main.js"] {
            let status = get(agent.http, path, &[header]).status().as_u16();
            assert_eq!(status, 403, "{path} {header:?}");
        }
    }
}
