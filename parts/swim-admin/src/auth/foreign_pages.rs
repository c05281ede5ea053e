//! Rejects the requests of foreign web pages.
//!
//! A browser sends requests for the pages that it shows, and may be at a place that the agent
//! trusts without a token. Its headers show whether the page is foreign.
//!
//! DNS rebinding makes a foreign page look like a page of this agent, but its host is a DNS name.
//! So a request without a token must have an IP address, `localhost` or a listed name as its host.

use std::net::IpAddr;

use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};

use crate::error::ApiError;

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// The hosts at which a page can be the agent's own.
#[derive(Clone, Copy)]
pub(super) enum Hosts<'a> {
    Any,
    /// IP addresses, `localhost`, and these names.
    Listed(&'a [String]),
}

impl Hosts<'_> {
    fn has(self, host: &str) -> bool {
        let Self::Listed(names) = self else { return true };
        let name = match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
            _ => host,
        };
        let address = name.trim_start_matches('[').trim_end_matches(']');
        name.eq_ignore_ascii_case("localhost")
            || address.parse::<IpAddr>().is_ok()
            || names.iter().any(|listed| listed.eq_ignore_ascii_case(name.trim_end_matches('.')))
    }
}

/// Returns an error for a request that a foreign web page has sent.
pub(super) fn refuse(
    request: &Request,
    hosts: Hosts<'_>,
    is_page_file: bool,
) -> Result<(), ApiError> {
    let page = foreign_origin(request.headers(), host(request), hosts)
        .or_else(|| cross_site_fetch(request.headers(), is_page_file));
    let Some(page) = page else { return Ok(()) };
    let is_own_page = text(request.headers(), SEC_FETCH_SITE) == Some("same-origin");
    let is_unlisted = is_own_page || host(request) == Some(&page);
    let hint =
        if is_unlisted { ": use an IP address, or list this name in http_hosts" } else { "" };
    Err(ApiError::new(StatusCode::FORBIDDEN, format!("requests from {page} are refused{hint}")))
}

/// Returns the host of a request. HTTP/2 has it in the address.
fn host(request: &Request) -> Option<&str> {
    let authority = request.uri().authority().map(Authority::as_str);
    text(request.headers(), header::HOST).or(authority)
}

/// Returns the origin of a request that a foreign page has sent.
fn foreign_origin(headers: &HeaderMap, host: Option<&str>, hosts: Hosts<'_>) -> Option<String> {
    // Browsers never send an empty host.
    let is_own_host = host.is_none_or(|host| host.is_empty() || hosts.has(host));
    let Some(origin) = text(headers, header::ORIGIN) else {
        // Browsers send no origin when a page reads from its own host.
        return if is_own_host { None } else { host.map(str::to_owned) };
    };
    let is_same_origin = match origin.split_once("://") {
        // A proxy may replace `Host`. The browser knows what it was, and no page can set this header.
        Some((_, page)) if text(headers, SEC_FETCH_SITE) == Some("same-origin") => hosts.has(page),
        Some(("http", page)) => Some(page) == host,
        Some(("https", page)) => Some(page) == host && matches!(hosts, Hosts::Any),
        _ => false,
    };
    if is_own_host && is_same_origin { None } else { Some(origin.to_owned()) }
}

/// Describes the foreign page that embeds a resource of this endpoint.
///
/// Browsers send no origin for embedded resources such as images. An image whose source is an event
/// stream could hold a connection open. Links from foreign pages to the web page are allowed.
fn cross_site_fetch(headers: &HeaderMap, is_page_file: bool) -> Option<String> {
    let site = text(headers, SEC_FETCH_SITE)?;
    let mode = text(headers, HeaderName::from_static("sec-fetch-mode"));
    let is_foreign = site == "cross-site" || site == "same-site";
    let is_link = is_page_file && mode == Some("navigate");
    if is_foreign && !is_link { Some(format!("a foreign page ({site})")) } else { None }
}

fn text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    let value = headers.get(name)?;
    Some(value.to_str().unwrap_or("an unreadable header"))
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderMap, HeaderName, HeaderValue};

    use super::{Hosts, cross_site_fetch, foreign_origin};

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pair =
            |&(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value));
        pairs.iter().map(pair).collect()
    }

    fn hosts(has_token: bool) -> Hosts<'static> {
        if has_token { Hosts::Any } else { Hosts::Listed(&[]) }
    }

    fn is_refused(origin: &'static str, host: &str, has_token: bool) -> bool {
        foreign_origin(&headers(&[("origin", origin)]), Some(host), hosts(has_token)).is_some()
    }

    /// Like [`is_refused`], for a request without an origin.
    fn read_is_refused(host: &str, has_token: bool) -> bool {
        foreign_origin(&HeaderMap::new(), Some(host), hosts(has_token)).is_some()
    }

    #[test]
    fn requests_without_a_browser_are_accepted() {
        assert_eq!(foreign_origin(&HeaderMap::new(), None, hosts(false)), None);
        assert_eq!(cross_site_fetch(&HeaderMap::new(), false), None);
        assert!(!read_is_refused("127.0.0.1:7373", false));
        assert!(!read_is_refused("LocalHost:7373", false) && !read_is_refused("[::1]", false));
        assert!(!read_is_refused("node-1.example.com:7373", true), "a DNS name needs a token");
    }

    #[test]
    fn own_page_is_accepted() {
        for has_token in [false, true] {
            assert!(!is_refused("http://127.0.0.1:7373", "127.0.0.1:7373", has_token));
            assert!(!is_refused("http://localhost:7373", "localhost:7373", has_token));
            assert!(!is_refused("http://[::1]:7373", "[::1]:7373", has_token));
        }
        assert_eq!(cross_site_fetch(&headers(&[("sec-fetch-site", "same-origin")]), false), None);
        assert_eq!(cross_site_fetch(&headers(&[("sec-fetch-site", "none")]), false), None, "typed");
    }

    #[test]
    fn foreign_page_is_rejected() {
        for has_token in [false, true] {
            assert!(is_refused("https://example.com", "127.0.0.1:7373", has_token));
            assert!(is_refused("http://example.com", "swim.example.com", has_token));
            assert!(is_refused("null", "127.0.0.1:7373", has_token));
        }
    }

    #[test]
    fn dns_rebinding_is_rejected() {
        assert!(is_refused("http://example.com:7373", "example.com:7373", false));
        assert!(read_is_refused("example.com:7373", false));
        assert!(read_is_refused("example.com", false));
    }

    #[test]
    fn tls_proxy_needs_a_token() {
        assert!(!is_refused("https://swim.example.com", "swim.example.com", true));
        assert!(!read_is_refused("swim.example.com", true));
        assert!(is_refused("https://127.0.0.1:7373", "127.0.0.1:7373", false), "no proxy, no TLS");
    }

    #[test]
    fn proxy_may_replace_the_host() {
        let passes = |site, hosts| {
            let sent = headers(&[("origin", "https://swim.example.com"), ("sec-fetch-site", site)]);
            foreign_origin(&sent, Some("127.0.0.1:7373"), hosts).is_none()
        };
        let names = ["swim.example.com".to_owned()];
        assert!(passes("same-origin", Hosts::Any) && passes("same-origin", Hosts::Listed(&names)));
        assert!(!passes("same-origin", Hosts::Listed(&[])), "it may be DNS rebinding");
        assert!(!passes("same-site", Hosts::Any) && !passes("cross-site", Hosts::Listed(&names)));
    }

    #[test]
    fn page_of_unlisted_proxy_gets_a_hint() {
        let mut request = super::Request::default();
        *request.headers_mut() =
            headers(&[("origin", "https://swim.example.com"), ("sec-fetch-site", "same-origin")]);
        let refused = super::refuse(&request, hosts(false), true);
        assert!(format!("{refused:?}").contains("http_hosts"));
    }

    #[test]
    fn embedding_by_foreign_pages_is_rejected() {
        for site in ["cross-site", "same-site"] {
            let image = headers(&[("sec-fetch-site", site), ("sec-fetch-mode", "no-cors")]);
            assert!(
                cross_site_fetch(&image, false).is_some()
                    && cross_site_fetch(&image, true).is_some()
            );
            let link = headers(&[("sec-fetch-site", site), ("sec-fetch-mode", "navigate")]);
            assert!(cross_site_fetch(&link, false).is_some(), "links may open only the page");
            assert_eq!(cross_site_fetch(&link, true), None);
        }
    }
}
