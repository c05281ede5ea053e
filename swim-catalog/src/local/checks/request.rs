//! The request of an HTTP check: its URL, method, headers and body, and how a redirect changes them.

use std::collections::BTreeMap;

use hyper::header::{
    ACCEPT, CONNECTION, CONTENT_LENGTH, HOST, HeaderName, HeaderValue, TRANSFER_ENCODING, UPGRADE,
    USER_AGENT,
};
use hyper::{Method, StatusCode, Uri};
use percent_encoding::{AsciiSet, percent_encode};
use swim_util::right::CHECK_HEADER;
use url::Url;

use super::tls::Tls;
use crate::check::{MAX_HEADERS, MAX_METHOD};

/// Maximum bytes of all names and values.
const MAX_HEADER_BYTES: usize = 8_192;

pub(super) const ASCII_HOST: &str =
    "a host name must be ASCII here: write it in Punycode, as in xn--bcher-kva.example";

/// Percent-encodes the bytes outside ASCII, which a request line cannot have (RFC 9112, section 3).
/// A `%` stays, so a text that is encoded already does not change.
pub(super) fn encode_non_ascii(bytes: &[u8]) -> String {
    percent_encode(bytes, &AsciiSet::EMPTY).to_string()
}

/// Returns true if the host of a URL has text outside ASCII.
fn has_non_ascii_host(url: &str) -> bool {
    let Some((_, rest)) = url.split_once("://") else { return false };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    !authority.rsplit('@').next().unwrap_or_default().is_ascii()
}

/// The parts of a URL. They are ASCII.
#[derive(Clone, PartialEq, Hash)]
pub(super) struct Endpoint {
    pub(super) uri: Uri,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) is_https: bool,
}

impl Endpoint {
    pub(super) fn parse(url: &str) -> Option<Self> {
        if has_non_ascii_host(url) {
            return None;
        }
        let uri: Uri = encode_non_ascii(url.as_bytes()).parse().ok()?;
        let (is_https, default_port) = match uri.scheme_str()? {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return None,
        };
        let authority = uri.authority().filter(|it| !it.as_str().contains('@'))?;
        let has_port = authority.as_str() != authority.host();
        let port = if has_port { authority.port_u16()? } else { default_port };
        let host = authority.host().trim_matches(['[', ']']).to_owned();
        (!host.is_empty()).then_some(Self { uri, host, port, is_https })
    }
}

/// The settings that only an HTTP check has.
#[derive(Clone, Default, PartialEq, Hash)]
pub(super) struct HttpOptions {
    pub(super) method: Method,
    pub(super) headers: Vec<(HeaderName, HeaderValue)>,
    pub(super) body: Option<String>,
    pub(super) follow_redirects: bool,
    pub(super) fail_on_redirect: bool,
    pub(super) warning_statuses: Vec<u16>,
}

impl HttpOptions {
    /// Returns true if a last response with a status from 300 to 399 fails the check.
    ///
    /// It does in Consul, whose checks have the second pair of settings. Stored checks of Consul's
    /// clients have no other mark.
    pub(super) fn fails_at_3xx(&self) -> bool {
        let is_as_in_consul =
            self.follow_redirects && self.warning_statuses == [StatusCode::TOO_MANY_REQUESTS];
        self.fail_on_redirect || is_as_in_consul
    }
}

/// One request of a run.
#[derive(Clone, PartialEq, Hash)]
pub(crate) struct Request {
    /// The URL of the check as it was given.
    pub(super) text: String,
    pub(super) endpoint: Endpoint,
    pub(super) options: HttpOptions,
    pub(super) tls: Tls,
    /// Whether a redirect has led to another server, which must not get the client certificate.
    pub(super) has_left_server: bool,
}

impl Request {
    /// Returns the first request of a check.
    pub(super) fn parse(url: String, options: HttpOptions, tls: Tls) -> Result<Self, String> {
        let why = if url.contains([' ', '"', '<', '>', '`']) {
            "the URL of a check must percent-encode spaces, quotes, < and >, as in %20"
        } else if url.contains(|it: char| it.is_ascii_control()) {
            "the URL of a check has a control character"
        } else if has_non_ascii_host(&url) {
            ASCII_HOST
        } else {
            "an HTTP check needs a URL such as http://127.0.0.1:8080/health, without a user"
        };
        let endpoint = Endpoint::parse(&url).ok_or(why)?;
        Ok(Self { text: url, endpoint, options, tls, has_left_server: false })
    }

    /// A redirect can take any request to `https`.
    pub(super) fn can_use_tls(&self) -> bool {
        self.endpoint.is_https || self.options.follow_redirects
    }

    pub(super) fn may_have_secret(&self) -> bool {
        self.text.contains('?') || !self.options.headers.is_empty() || self.options.body.is_some()
    }

    pub(super) fn message(&self) -> Result<hyper::Request<String>, hyper::http::Error> {
        let uri = &self.endpoint.uri;
        let query = uri.query().map_or(String::new(), |query| format!("?{query}"));
        let mut message = hyper::Request::builder()
            .method(&self.options.method)
            .uri(format!("{}{query}", uri.path()))
            .header(HOST, uri.authority().map_or("", |authority| authority.as_str()))
            .header(USER_AGENT, "swim-check")
            .header(CHECK_HEADER, "1")
            .header(ACCEPT, "*/*")
            .header(CONNECTION, "close");
        let body = self.options.body.clone().unwrap_or_default();
        // Some servers answer these with 411 otherwise.
        if [Method::POST, Method::PUT, Method::PATCH].contains(&self.options.method) {
            message = message.header(CONTENT_LENGTH, body.len());
        }
        let mut message = message.body(body)?;
        for (name, value) in self.options.headers.iter().filter(|it| it.0 != CONNECTION) {
            message.headers_mut().insert(name, value.clone());
        }
        Ok(message)
    }

    /// Returns the request that follows a redirect, as in a browser. The headers and the body go to
    /// no other server, because they may be secrets.
    pub(super) fn redirect(mut self, status: StatusCode, location: &str) -> Option<Self> {
        let url = Url::parse(&self.endpoint.uri.to_string()).ok()?.join(location).ok()?;
        let (old, new) = (self.endpoint, Endpoint::parse(url.as_str())?);
        let is_same_host = old.host.eq_ignore_ascii_case(&new.host);
        let is_same_port = (old.is_https, old.port) == (new.is_https, new.port);
        let is_upgrade = (old.is_https, old.port, new.is_https, new.port) == (false, 80, true, 443);
        let is_same_server = is_same_host && (is_same_port || is_upgrade);
        if !is_same_server {
            self.has_left_server = true;
            self.options.headers.clear();
            self.options.body = None;
        }
        if !is_same_host {
            self.tls.server_name = None;
        }
        let method = match status.as_u16() {
            301 | 302 if self.options.method == Method::POST => Method::GET,
            303 if self.options.method != Method::HEAD => Method::GET,
            _ => self.options.method.clone(),
        };
        if method != self.options.method {
            self.options.body = None;
        }
        self.options.method = method;
        Some(Self { endpoint: new, ..self })
    }
}

pub(super) fn parse_headers(
    texts: &BTreeMap<String, String>,
) -> Result<Vec<(HeaderName, HeaderValue)>, String> {
    let bytes: usize = texts.iter().map(|(name, value)| name.len() + value.len()).sum();
    if texts.len() > MAX_HEADERS || bytes > MAX_HEADER_BYTES {
        return Err(format!(
            "a check has at most {MAX_HEADERS} headers, with {MAX_HEADER_BYTES} bytes in all"
        ));
    }
    let mut headers: Vec<(HeaderName, _)> = Vec::with_capacity(texts.len());
    for (name, value) in texts {
        let name = HeaderName::try_from(name)
            .map_err(|_| "the name of a header has ASCII letters, digits and hyphens")?;
        // Each request has this one anyway.
        let is_close = name == CONNECTION && value.eq_ignore_ascii_case("close");
        if !is_close && [CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING, UPGRADE].contains(&name) {
            return Err(format!("a check cannot set the header {name}"));
        }
        // The value goes as UTF-8. hyper alone would accept the control characters outside ASCII.
        let has_control = value.contains(|it: char| it.is_control() && it != '\t');
        let value = match HeaderValue::from_bytes(value.as_bytes()) {
            Ok(value) if !has_control => value,
            _ => return Err(format!("the header {name} has a control character")),
        };
        if !is_close && headers.iter().any(|it| it.0 == name) {
            return Err(format!("the header {name} is set twice"));
        }
        headers.push((name, value));
    }
    Ok(headers)
}

pub(super) fn parse_method(text: &str) -> Result<Method, String> {
    let is_word = text.len() <= MAX_METHOD && text.bytes().all(|byte| byte.is_ascii_uppercase());
    // CONNECT asks for a tunnel, and has no path.
    let method = text.parse::<Method>().ok().filter(|it| is_word && it != Method::CONNECT);
    method.ok_or_else(|| "expected a method in capital letters, such as HEAD or POST".to_owned())
}
