//! Judges whether the bytes of a file or a request are text.

use std::io;

/// Returns the text without its byte-order mark.
///
/// # Errors
/// The bytes are not UTF-8. The message names the line and quotes nothing, because the text may
/// hold a secret.
pub fn utf8_text(bytes: &[u8]) -> io::Result<&str> {
    let text = str::from_utf8(bytes).map_err(|error| {
        let line = bytes[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
        let why = format!("line {line} is not UTF-8: save it as UTF-8");
        io::Error::new(io::ErrorKind::InvalidData, why)
    })?;
    Ok(text.strip_prefix('\u{feff}').unwrap_or(text))
}

#[cfg(test)]
mod tests {
    use super::utf8_text;

    #[test]
    fn byte_order_mark_is_skipped() {
        assert_eq!(utf8_text(b"\xef\xbb\xbfa = 1\r\n").unwrap(), "a = 1\r\n");
        assert_eq!(utf8_text("n\u{f6}de".as_bytes()).unwrap(), "n\u{f6}de");
    }

    #[test]
    fn other_encodings_are_refused_with_their_line() {
        for (bytes, line) in [(&b"a\nb\nn\xf6de\n"[..], 3), (b"\xff\xfea\0", 1)] {
            let error = utf8_text(bytes).unwrap_err().to_string();
            assert_eq!(error, format!("line {line} is not UTF-8: save it as UTF-8"));
        }
    }
}
