//! Payloads of events and queries in JSON: as text in `payload`, or else as base64 in
//! `payload_base64`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum size of a payload in bytes. The limit of an agent may be lower.
pub const MAX_PAYLOAD: usize = 1024 * 1024;

/// A payload in JSON.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PayloadBody {
    /// The payload, if it is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    /// The payload in base64, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("contentEncoding" = "base64"))]
    pub payload_base64: Option<String>,
}

impl PayloadBody {
    pub fn new(payload: Vec<u8>) -> Self {
        match String::from_utf8(payload) {
            Ok(text) => Self { payload: Some(text), payload_base64: None },
            Err(error) => {
                let encoded = STANDARD.encode(error.as_bytes());
                Self { payload: None, payload_base64: Some(encoded) }
            }
        }
    }

    /// Returns the bytes of the payload. They are empty if both fields are absent.
    ///
    /// # Errors
    /// Both fields are present, or the base64 is invalid.
    pub fn bytes(self) -> Result<Vec<u8>, String> {
        match (self.payload, self.payload_base64) {
            (Some(_), Some(_)) => Err("payload and payload_base64 exclude each other".to_owned()),
            (Some(text), None) => Ok(text.into_bytes()),
            (None, Some(encoded)) => {
                STANDARD.decode(encoded).map_err(|error| format!("payload_base64: {error}"))
            }
            (None, None) => Ok(Vec::new()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::PayloadBody;

    #[test]
    fn payloads_survive_json() {
        for bytes in [&b""[..], b"text \n\x01", b"\xff\x00\xfe"] {
            let body = PayloadBody::new(bytes.to_vec());
            assert_eq!(body.payload.is_none(), bytes.contains(&0xff), "{body:?}");
            assert_eq!(body.bytes().unwrap(), bytes);
        }
    }

    #[test]
    fn ambiguous_and_invalid_payloads_are_errors() {
        let both = PayloadBody { payload: Some("a".into()), payload_base64: Some("YQ==".into()) };
        assert!(both.bytes().is_err());
        let invalid = PayloadBody { payload: None, payload_base64: Some("%".into()) };
        assert!(invalid.bytes().is_err());
    }
}
