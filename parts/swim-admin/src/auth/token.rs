//! The bearer token.

use std::fmt;

use axum::http::{HeaderMap, header};
use subtle::ConstantTimeEq;

/// A bearer token.
#[derive(Clone)]
pub struct Token(String);

impl Token {
    /// Creates a token from a text with white space around it. No request has an empty token.
    pub fn new(text: &str) -> Self {
        Self(text.trim_ascii().to_owned())
    }

    /// Returns the value of the header `Authorization`.
    pub fn bearer(&self) -> String {
        format!("Bearer {}", self.0)
    }

    /// Returns the token in the header `Authorization`.
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        let value = str::from_utf8(headers.get(header::AUTHORIZATION)?.as_bytes()).ok()?;
        let (scheme, token) = value.split_at_checked(7)?;
        let is_bearer = !token.is_empty() && scheme.eq_ignore_ascii_case("Bearer ");
        is_bearer.then(|| Self(token.to_owned()))
    }
}

/// Compares in constant time, so that the time reveals only the length.
impl PartialEq for Token {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_bytes().ct_eq(other.0.as_bytes()).into()
    }
}

/// Keeps the token out of logs.
impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token")
    }
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderMap, header};

    use super::Token;

    #[test]
    fn only_the_whole_token_is_accepted() {
        let token = Token::new("secret\n");
        let is_accepted = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::AUTHORIZATION, text.parse().unwrap());
            Token::of(&headers).as_ref() == Some(&token)
        };
        for right in ["Bearer secret", "bearer secret", &token.bearer()] {
            assert!(is_accepted(right), "{right}");
        }
        for wrong in ["", "secret", "Bearer ", "Bearer secre", "Bearer secrets", "Basic secret"] {
            assert!(!is_accepted(wrong), "{wrong}");
        }
        assert!(Token::of(&HeaderMap::new()).is_none());
        let mut headers = HeaderMap::new();
        headers.insert(header::AUTHORIZATION, "Bearer ".parse().unwrap());
        assert!(Token::of(&headers).is_none(), "an empty token accepts nothing");
        assert_eq!(format!("{token:?}"), "Token");
    }
}
