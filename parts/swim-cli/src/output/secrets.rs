//! Keeps values out of messages if they may be secrets.

use std::path::Path;

/// Parts of the names of keys and flags whose values may be secret.
const SECRET_WORDS: [&str; 8] =
    ["key", "token", "secret", "pass", "auth", "encrypt", "credential", "private"];
/// Stands for a value that may be secret.
pub const HIDDEN: &str = "(not shown: it may be the secret itself)";

/// Returns whether the name of a key or a flag suggests a secret.
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRET_WORDS.iter().any(|word| name.contains(word))
}

/// Returns whether a text ends like an encryption key in Base64. A path can have only such digits
/// too, so an existing file is no key.
pub fn is_key(text: &str) -> bool {
    let digits = text.rsplit(':').next().unwrap_or(text);
    let is_digit = |it: char| it.is_ascii_alphanumeric() || "+/=".contains(it);
    let is_padded = digits.ends_with('=') || digits.len() == 32;
    digits.len() >= 24 && is_padded && digits.chars().all(is_digit) && !Path::new(text).exists()
}

/// Returns the path of a secret file, unless it may be the secret that was pasted in its place.
pub fn shown_path(text: &str) -> &str {
    let path = Path::new(text);
    // One secret in 64 begins with a slash in Base64.
    let has_directory =
        text.starts_with(['/', '.', '~']) || path.parent().is_some_and(Path::is_dir);
    let looks_like_path = has_directory && !text.ends_with('=');
    if text.is_empty() || looks_like_path || path.exists() { text } else { HIDDEN }
}

/// Removes the value from an error of serde, such as `invalid type: integer 1234, expected ...`.
pub fn without_value(error: String) -> String {
    match error.rsplit_once(", expected ") {
        Some((_, expected)) if error.starts_with("invalid ") => format!("expected {expected}"),
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(unix)]
    fn existing_path_of_32_characters_is_no_key() {
        assert!(!is_key(&format!("{:/<32}", "src")));
        assert!(is_key(&format!("{:/<32}", "missing")));
    }

    #[test]
    fn pasted_secrets_are_hidden() {
        for path in ["/etc/swim/keyring", "~/ring", "./ring", "src/ring", ""] {
            assert_eq!(shown_path(path), path);
        }
        for secret in ["s3cr3t", "aes-256-gcm:ab/cd=", "/9j4AAQ=", "-----BEGIN PRIVATE KEY-----"] {
            assert_eq!(shown_path(secret), HIDDEN);
        }
    }
}
