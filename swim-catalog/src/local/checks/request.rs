//! The request of an HTTP check: its URL, method, headers and body, and how a redirect changes them.

use hyper::header::{
    ACCEPT, CONNECTION, CONTENT_LENGTH, HOST, HeaderName, HeaderValue, TRANSFER_ENCODING, UPGRADE,
    USER_AGENT,
};
use hyper::{HeaderMap, Method, StatusCode, Uri};
use tokio_rustls::rustls::pki_types::ServerName;
use url::Url;

use super::Check;

pub(super) const MAX_HEADERS: usize = 32;
/// Maximum bytes of all names and values.
const MAX_HEADER_BYTES: usize = 8_192;
pub(super) const MAX_METHOD: usize = 32;
pub(super) const MAX_BODY: usize = 8_192;

/// The parts of a URL.
#[derive(Clone)]
pub(super) struct Target {
    pub(super) uri: Uri,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) is_https: bool,
}

impl Target {
    pub(super) fn parse(url: &str) -> Option<Self> {
        let uri: Uri = url.parse().ok()?;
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

/// One request of a run.
pub(super) struct Request {
    pub(super) target: Target,
    method: Method,
    /// The headers of the check.
    headers: HeaderMap,
    body: String,
    server_name: Option<String>,
    /// Whether a redirect has led to another server, which must not get the client certificate.
    pub(super) has_left_server: bool,
}

impl Request {
    /// Returns the first request of a check. The errors show no values, which may be secrets.
    pub(super) fn of(check: &Check, url: &str) -> Result<Self, String> {
        let why = if url.contains([' ', '"', '<', '>', '`']) {
            "the URL of a check must percent-encode spaces, quotes, < and >, as in %20"
        } else {
            "an HTTP check needs a URL such as http://127.0.0.1:8080/health, without a user"
        };
        let target = Target::parse(url).ok_or(why)?;
        let method = check.method.as_deref().map_or(Some(Method::GET), parse_method);
        let method = method.ok_or("expected a method in capital letters, such as HEAD or POST")?;
        let bytes: usize = check.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        if check.headers.len() > MAX_HEADERS || bytes > MAX_HEADER_BYTES {
            return Err(format!(
                "a check has at most {MAX_HEADERS} headers, with {MAX_HEADER_BYTES} bytes in all"
            ));
        }
        let mut headers = HeaderMap::new();
        for (name, value) in &check.headers {
            let name = HeaderName::try_from(name)
                .map_err(|_| "the name of a header has letters, digits and hyphens")?;
            // Each request has this one anyway.
            if name == CONNECTION && value.eq_ignore_ascii_case("close") {
                continue;
            }
            if [CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING, UPGRADE].contains(&name) {
                return Err(format!("a check cannot set the header {name}"));
            }
            let value = HeaderValue::try_from(value)
                .map_err(|_| format!("the header {name} has a control character"))?;
            if headers.insert(&name, value).is_some() {
                return Err(format!("the header {name} is set twice"));
            }
        }
        let body = check.body.clone().unwrap_or_default();
        if body.len() > MAX_BODY {
            return Err(format!("the body of a check has at most {MAX_BODY} bytes"));
        }
        let server_name = server_name(check)?;
        Ok(Self { target, method, headers, body, server_name, has_left_server: false })
    }

    /// Returns the name that the server's certificate must have.
    pub(super) fn server_name(&self) -> &str {
        self.server_name.as_deref().unwrap_or(&self.target.host)
    }

    pub(super) fn message(&self) -> Result<hyper::Request<String>, hyper::http::Error> {
        let uri = &self.target.uri;
        let query = uri.query().map_or(String::new(), |query| format!("?{query}"));
        let mut message = hyper::Request::builder()
            .method(&self.method)
            .uri(format!("{}{query}", uri.path()))
            .header(HOST, uri.authority().map_or("", |authority| authority.as_str()))
            .header(USER_AGENT, "swim-check")
            .header(ACCEPT, "*/*")
            .header(CONNECTION, "close");
        // Some servers answer these with 411 otherwise.
        if [Method::POST, Method::PUT, Method::PATCH].contains(&self.method) {
            message = message.header(CONTENT_LENGTH, self.body.len());
        }
        let mut message = message.body(self.body.clone())?;
        message.headers_mut().extend(self.headers.clone());
        Ok(message)
    }

    /// Returns the request that follows a redirect, as in a browser. The headers and the body go to
    /// no other server, because they may be secrets.
    pub(super) fn redirect(mut self, status: StatusCode, location: &str) -> Option<Self> {
        let url = Url::parse(&self.target.uri.to_string()).ok()?.join(location).ok()?;
        let (old, new) = (self.target, Target::parse(url.as_str())?);
        let is_same_port = (old.is_https, old.port) == (new.is_https, new.port);
        let is_upgrade = (old.is_https, old.port, new.is_https, new.port) == (false, 80, true, 443);
        if !old.host.eq_ignore_ascii_case(&new.host) || !is_same_port && !is_upgrade {
            self.has_left_server = true;
            self.headers.clear();
            self.body.clear();
        }
        if !old.host.eq_ignore_ascii_case(&new.host) {
            self.server_name = None;
        }
        let method = match status.as_u16() {
            301 | 302 if self.method == Method::POST => Method::GET,
            303 if self.method != Method::HEAD => Method::GET,
            _ => self.method.clone(),
        };
        if method != self.method {
            self.body.clear();
        }
        Some(Self { target: new, method, ..self })
    }
}

/// Returns the name that a check has set for the certificate.
pub(super) fn server_name(check: &Check) -> Result<Option<String>, String> {
    if check.tls_server_name.as_deref().is_some_and(|name| ServerName::try_from(name).is_err()) {
        return Err("tls_server_name is a host name or an IP address".to_owned());
    }
    Ok(check.tls_server_name.clone())
}

fn parse_method(text: &str) -> Option<Method> {
    let is_word = text.len() <= MAX_METHOD && text.bytes().all(|byte| byte.is_ascii_uppercase());
    // CONNECT asks for a tunnel, and has no path.
    text.parse().ok().filter(|method| is_word && method != Method::CONNECT)
}
