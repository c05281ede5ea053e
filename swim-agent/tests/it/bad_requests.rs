//! Tests of bad requests for every endpoint. The answer has the documented status and one error
//! that names the mistake, and nothing changes.
#![cfg(unix)]

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;

use crate::common::{Agent, file, text, unchanged, watched};
use serde_json::Value;

/// Sends a hand-written request and returns the status and the body. The status is 0 if the
/// connection was closed without an answer.
fn raw(agent: &Agent, head: &str, body: &[u8]) -> (u16, String) {
    let length = format!("Content-Length: {}", body.len());
    let (status, _, body) =
        exchange(agent, &format!("{head}\r\nHost: localhost\r\n{length}"), body);
    (status, body)
}

/// Sends a request with exactly these headers. Returns the status, the headers and the body.
fn exchange(agent: &Agent, head: &str, body: &[u8]) -> (u16, String, String) {
    let mut stream = TcpStream::connect(agent.http).expect("the endpoint listens");
    let mut answer = Vec::new();
    // The agent may answer before it has read everything.
    let _ = stream.write_all(format!("{head}\r\nConnection: close\r\n\r\n").as_bytes());
    let _ = stream.write_all(body);
    let _ = stream.read_to_end(&mut answer);
    let answer = String::from_utf8_lossy(&answer).into_owned();
    let status = answer.split(' ').nth(1).and_then(|word| word.parse().ok()).unwrap_or_default();
    let (headers, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    (status, headers.to_owned(), body.to_owned())
}

/// Returns the error of an answer and checks that the answer has no other field.
fn error(answer: &str) -> String {
    let body: Value = serde_json::from_str(answer).unwrap_or_else(|_| panic!("no JSON: {answer}"));
    assert_eq!(body.as_object().map(serde_json::Map::len), Some(1), "{answer}");
    text(&body["error"])
}

const JSON: &str = "Content-Type: application/json";

#[test]
fn every_endpoint_rejects_bodies_of_ten_megabytes() {
    let watched = watched();
    let agent = &watched.0;
    let x = "x".repeat(10_000_000);
    let (usual, large) = (65_536, 7 * 65_536);
    for (request, body, limit) in [
        ("POST /v1/event", format!(r#"{{"name":"e","payload":"{x}"}}"#), large),
        ("POST /v1/query", format!(r#"{{"name":"q","payload":"{x}"}}"#), large),
        ("POST /v1/query", format!(r#"{{"name":"q","meta":["role={x}"]}}"#), large),
        ("POST /v1/join", format!(r#"{{"addresses":["{x}:1"]}}"#), usual),
        ("POST /v1/force-leave", format!(r#"{{"name":"{x}"}}"#), usual),
        ("PUT /v1/metadata", format!(r#"{{"set":{{"k":"{x}"}}}}"#), usual),
        ("POST /v1/leave", x.clone(), usual),
    ] {
        let (status, answer) =
            raw(agent, &format!("{request} HTTP/1.1\r\n{JSON}"), body.as_bytes());
        let length = body.len();
        let sizes = format!("a body of {length} bytes is above the limit of {limit} bytes");
        assert_eq!((status, error(&answer)), (413, sizes), "{request}");
    }
    // The agent does not read the body of this request and closes the connection. The answer may be
    // lost then.
    let (status, answer) = raw(agent, "GET /v1/members HTTP/1.1", x.as_bytes());
    assert!(matches!(status, 0 | 200), "{status} {answer}");
    for head in [
        format!("GET /v1/members?name={x} HTTP/1.1"),
        format!("GET /{x} HTTP/1.1"),
        format!("GET /v1/members HTTP/1.1\r\nX: {x}"),
        format!("{x} /v1/members HTTP/1.1"),
    ] {
        let (status, answer) = raw(agent, &head, b"");
        assert!(matches!(status, 0 | 431), "{}: {status} {answer}", &head[..40]);
    }
    unchanged(&watched);
}

#[test]
fn every_endpoint_rejects_invalid_requests_without_changes() {
    let watched = watched();
    let agent = &watched.0;
    let large = format!(r#"{{"set":{{"ok":"1","big":"{}"}}}}"#, "v".repeat(600));
    let refused = std::io::Error::from(rustix::io::Errno::CONNREFUSED);
    let unanswered = format!(
        "no answer to the join: 127.0.0.1:1 ({refused}: does an agent run there, and with the \
         same transport?); no: (invalid address: expected HOST:PORT, \
         such as node-1:7946, srv:NAME or mdns:NAME)"
    );
    for (request, body, refused, why) in [
        (
            "PUT /v1/metadata",
            r#"{"set":{"ok":"1","k":2}}"#,
            422,
            "set.k: invalid type: integer `2`, expected a string",
        ),
        (
            "PUT /v1/metadata",
            r#"{"set":{"ok":"1"},"remove":"role"}"#,
            422,
            r#"remove: invalid type: string "role", expected a sequence"#,
        ),
        (
            "PUT /v1/metadata",
            r#"{"set":{"ok":"1"},"remove":["role"],"x":0}"#,
            422,
            "x: unknown field `x`, expected `set` or `remove`",
        ),
        ("PUT /v1/metadata", r#"{"set":{"ok":"1","":"v"}}"#, 400, "set: a key must not be empty"),
        (
            "PUT /v1/metadata",
            r#"{"set":{"ok":"1","swim.x":"v"}}"#,
            400,
            r#"the key "swim.x" is reserved: keys that begin with "swim." are the protocol's own"#,
        ),
        (
            "PUT /v1/metadata",
            &large,
            400,
            "metadata of 632 bytes encoded is above the limit of 512 bytes",
        ),
        (
            "PUT /v1/metadata",
            r#"{"set":{"ok":"1"}"#,
            400,
            "the body is not valid JSON: EOF while parsing an object at line 1 column 17",
        ),
        (
            "PUT /v1/metadata",
            "",
            400,
            "the body is not valid JSON: EOF while parsing a value at line 1 column 0",
        ),
        (
            "PUT /v1/metadata",
            "null",
            422,
            "invalid type: null, expected an object with set, remove or both",
        ),
        (
            "POST /v1/join",
            r#"{"addresses":["no:","nor this"]}"#,
            400,
            r#"addresses: "no:": expected HOST:PORT, such as node-1:7946, srv:NAME or mdns:NAME; addresses: "nor this": expected HOST:PORT, such as node-1:7946, srv:NAME or mdns:NAME"#,
        ),
        // One valid address is enough to try. The answer names both.
        ("POST /v1/join", r#"{"addresses":["127.0.0.1:1","no:"]}"#, 504, &unanswered),
        (
            "POST /v1/join",
            r#"{"addresses":"127.0.0.1:1"}"#,
            422,
            r#"addresses: invalid type: string "127.0.0.1:1", expected a sequence"#,
        ),
        (
            "POST /v1/join",
            r#"{"addresses":["\u0000:1"]}"#,
            400,
            r#"addresses: "\0:1": expected HOST:PORT, such as node-1:7946, srv:NAME or mdns:NAME"#,
        ),
        (
            "POST /v1/event",
            r#"{"name":"e","payload":7}"#,
            422,
            "payload: invalid type: integer `7`, expected a string",
        ),
        (
            "POST /v1/event",
            r#"{"name":""}"#,
            400,
            "the event or query was refused: a name of 0 bytes is not within 1 to 255 bytes",
        ),
        (
            "POST /v1/query",
            r#"{"name":"q","timeout_ms":-1}"#,
            422,
            "timeout_ms: invalid value: integer `-1`, expected a whole number",
        ),
        (
            "POST /v1/query",
            r#"{"name":"q","timeout_ms":1e99}"#,
            422,
            "timeout_ms: invalid type: floating point `1e+99`, expected a whole number",
        ),
        (
            "POST /v1/query",
            r#"{"name":"q","meta":["role=a","role=("]}"#,
            400,
            r#"metadata "role": pattern "(": error: unclosed group"#,
        ),
        (
            "POST /v1/query",
            r#"{"name":"q","meta":["=x"],"timeout_ms":99999999}"#,
            400,
            "a timeout of 99999.999s is not within 1 ms to 1 h",
        ),
        (
            "POST /v1/query",
            r#"{"name":"q","nodes":[""]}"#,
            400,
            "the event or query was refused: a name of 0 bytes is not within 1 to 255 bytes",
        ),
        ("GET /v1/members?name=(", "", 400, r#"name: "(": error: unclosed group"#),
        ("GET /v1/members?meta=role=%28", "", 400, r#"meta: "(": error: unclosed group"#),
        ("GET /v1/members?name=%FF", "", 200, ""),
        (
            "GET /v1/members?state=",
            "",
            400,
            r#"state: expected alive, suspect, dead or left, not """#,
        ),
        ("GET /v1/info?explain=2", "", 400, "explain: provided string was not `true` or `false`"),
        ("PATCH /v1/metadata", "", 405, "/v1/metadata does not support PATCH"),
        ("GET /v1/../etc/passwd", "", 404, "there is no path /v1/../etc/passwd"),
    ] {
        let (status, answer) =
            raw(agent, &format!("{request} HTTP/1.1\r\n{JSON}"), body.as_bytes());
        let message = if status == 200 { String::new() } else { error(&answer) };
        assert_eq!((status, message.as_str()), (refused, why), "{request} {body}");
    }
    unchanged(&watched);
}

#[test]
fn bodies_of_windows_tools_are_read_or_explained() {
    let agent = Agent::start("a", &["--meta", "role=web"]);
    let role = || text(&agent.members()["a"]["metadata"]["role"]);
    let head = format!("PUT /v1/metadata HTTP/1.1\r\n{JSON}");
    let json = r#"{"set":{"role":"db"}}"#;
    let little: Vec<u8> = json.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = json.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let not_utf8 = "the body is not UTF-8: send it as uncompressed UTF-8";
    for body in [
        [&b"\xff\xfe"[..], &little].concat(),
        [&b"\xfe\xff"[..], &big].concat(),
        b"{\"set\":{\"role\":\"\xfc\"}}".to_vec(),
        b"\x1f\x8b\x08\0".to_vec(),
    ] {
        let (status, answer) = raw(&agent, &head, &body);
        assert_eq!((status, error(&answer).as_str()), (400, not_utf8));
    }
    // Without its byte order mark, this is valid UTF-8, but no JSON.
    assert_eq!(raw(&agent, &head, &little).0, 400);
    assert_eq!(role(), "web");
    let (status, answer) = raw(&agent, &head, format!("\u{feff}{json}").as_bytes());
    assert_eq!((status, role()), (200, "db".to_owned()), "{answer}");
}

#[test]
fn ambiguous_requests_are_rejected() {
    let agent = Agent::start("a", &[]);
    let host = "Host: localhost";
    for (head, status, culprit) in [
        ("GET /healthz HTTP/1.1".to_owned(), 400, "the header Host is missing"),
        (format!("GET /healthz HTTP/1.1\r\n{host}\r\n{host}"), 400, "the header Host is repeated"),
        ("GET /healthz HTTP/1.1\r\nHost: a b".to_owned(), 400, "the header Host is invalid"),
        (
            "GET /healthz HTTP/1.1\r\nHost: u@localhost".to_owned(),
            400,
            "the header Host is invalid",
        ),
        ("GET /healthz HTTP/1.1\r\nHost:".to_owned(), 200, "ok"),
        ("GET /healthz HTTP/1.0".to_owned(), 200, "ok"),
        (
            format!("POST /v1/leave HTTP/1.1\r\n{host}\r\nContent-Length: 0\r\nContent-Length: 1"),
            400,
            "",
        ),
    ] {
        let (found, _, answer) = exchange(&agent, &head, b"");
        assert_eq!(found, status, "{head}: {answer}");
        assert!(answer.contains(culprit), "{head}: {answer}");
    }
    assert_eq!(agent.states(), "a:alive");
}

#[test]
fn responses_have_the_headers_of_rfc_9110() {
    let token = file("rfc-9110", "s3cr3t");
    fs::set_permissions(&token, fs::Permissions::from_mode(0o600)).expect("a private file");
    let guarded = Agent::start("a", &["--http-token-file", &token]);
    let open = Agent::start("b", &[]);
    for (agent, request, status, header) in [
        (&guarded, "GET /v1/info", 401, "www-authenticate: Bearer realm=\"swim\"\r\n"),
        (
            &guarded,
            "GET /v1/info HTTP/1.1\r\nAuthorization: Bearer wrong",
            401,
            "www-authenticate: Bearer realm=\"swim\", error=\"invalid_token\"\r\n",
        ),
        (&open, "DELETE /v1/members", 405, "allow: GET,HEAD\r\n"),
        (&open, "OPTIONS /v1/metadata", 204, "allow: PUT\r\n"),
        (&open, "HEAD /healthz", 200, "content-length: 15\r\n"),
    ] {
        let (line, more) = request.split_once(" HTTP/1.1").unwrap_or((request, ""));
        let head = format!("{line} HTTP/1.1\r\nHost: localhost{more}");
        let (found, headers, body) = exchange(agent, &head, b"");
        assert_eq!(found, status, "{request}: {headers}");
        assert!(format!("{headers}\r\n").contains(header), "{request}: {headers}");
        assert_eq!(body.is_empty(), status < 400, "{request}: {body}");
    }
}
