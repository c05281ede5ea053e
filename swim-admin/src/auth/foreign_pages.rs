//! Authentication of the HTTP API: rejects requests of foreign web pages and requests
//! without the token.
//!
//! Without a token the endpoint trusts every client that can reach it. One such client is a browser
//! on the same machine, which also sends requests for the pages that it shows. The request headers
//! show whether the page is foreign. Requests of foreign pages are rejected.
//!
//! DNS rebinding makes a foreign page look like a page of this endpoint, but its host is a DNS
//! name. Without a token, the endpoint therefore accepts only IP addresses and `localhost` as its
//! host. With a token it accepts any host name, such as that of a proxy. The token keeps foreign
//! pages out. With `any_host`, the service must authenticate requests.

pub(crate) mod token;

use std::net::IpAddr;

use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use crate::Shared;
use crate::error::ApiError;
use crate::routes::page;

/// Paths that need no token, because probes and scrapers send none. If the endpoint has a token,
/// requests without it get only states and counts.
const OPEN_PATHS: [&str; 3] = ["/healthz", "/readyz", "/metrics"];

/// Returns whether a path of the API needs no token.
pub(crate) fn is_open(path: &str) -> bool {
    OPEN_PATHS.contains(&path)
}

/// Middleware that rejects requests of foreign web pages and requests without the token.
pub(crate) async fn authenticate(State(admin): Shared, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    let headers = request.headers();
    let token = admin.settings.token.as_ref();
    let any_host = token.is_some() || admin.settings.any_host;
    let is_page_file = page::is_page_file(path);
    if let Some(error) = refuse_foreign_page(&request, any_host, is_page_file) {
        return error.into_response();
    }
    let needs_token = !is_page_file && !is_open(path);
    if let Some(token) = token
        && needs_token
        && !token.is_in(headers)
    {
        let has_other_token = headers.contains_key(header::AUTHORIZATION);
        let error = if has_other_token { ApiError::wrong_token() } else { ApiError::no_token() };
        return error.into_response();
    }
    next.run(request).await
}

/// Returns the error for a request that a foreign web page has sent.
pub(crate) fn refuse_foreign_page(
    request: &Request,
    any_host: bool,
    is_page_file: bool,
) -> Option<ApiError> {
    let page = foreign_origin(request.headers(), host(request), any_host)
        .or_else(|| cross_site_fetch(request.headers(), is_page_file))?;
    Some(ApiError::new(StatusCode::FORBIDDEN, format!("requests from {page} are refused")))
}

/// Returns the host of a request. HTTP/2 has it in the address.
fn host(request: &Request) -> Option<&str> {
    let authority = request.uri().authority().map(Authority::as_str);
    text(request.headers(), header::HOST).or(authority)
}

/// Returns the origin of a request that a foreign page has sent.
///
/// With `any_host`, the endpoint also accepts `https` origins because of TLS proxies.
fn foreign_origin(headers: &HeaderMap, host: Option<&str>, any_host: bool) -> Option<String> {
    // Browsers never send an empty host.
    let is_own_host =
        any_host || host.is_none_or(|host| host.is_empty() || is_address_or_localhost(host));
    let Some(origin) = text(headers, header::ORIGIN) else {
        // Browsers send no origin when a page reads from its own host.
        return if is_own_host { None } else { host.map(str::to_owned) };
    };
    let mut origin_host = origin.strip_prefix("http://");
    if any_host && origin_host.is_none() {
        origin_host = origin.strip_prefix("https://");
    }
    let is_same_origin = origin_host.is_some() && origin_host == host;
    if is_own_host && is_same_origin { None } else { Some(origin.to_owned()) }
}

/// Describes the foreign page that embeds a resource of this endpoint.
///
/// Browsers send no origin for embedded resources such as images. An image whose source is an event
/// stream could hold a connection open. Links from foreign pages to the web page are allowed.
fn cross_site_fetch(headers: &HeaderMap, is_page_file: bool) -> Option<String> {
    let site = text(headers, HeaderName::from_static("sec-fetch-site"))?;
    let mode = text(headers, HeaderName::from_static("sec-fetch-mode"));
    let is_foreign = site == "cross-site" || site == "same-site";
    let is_link = is_page_file && mode == Some("navigate");
    if is_foreign && !is_link { Some(format!("a foreign page ({site})")) } else { None }
}

fn text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    let value = headers.get(name)?;
    Some(value.to_str().unwrap_or("an unreadable header"))
}

/// Returns whether a host is an IP address or `localhost`, and not a DNS name.
fn is_address_or_localhost(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let address = name.trim_start_matches('[').trim_end_matches(']');
    name.eq_ignore_ascii_case("localhost") || address.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderMap, HeaderName, HeaderValue};

    use super::{cross_site_fetch, foreign_origin};

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pair =
            |&(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value));
        pairs.iter().map(pair).collect()
    }

    fn is_refused(origin: &'static str, host: &str, has_token: bool) -> bool {
        foreign_origin(&headers(&[("origin", origin)]), Some(host), has_token).is_some()
    }

    /// Like [`is_refused`], for a request without an origin.
    fn read_is_refused(host: &str, has_token: bool) -> bool {
        foreign_origin(&HeaderMap::new(), Some(host), has_token).is_some()
    }

    #[test]
    fn requests_without_a_browser_are_accepted() {
        assert_eq!(foreign_origin(&HeaderMap::new(), None, false), None);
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
