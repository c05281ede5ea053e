//! Splits a PEM file into its blocks, or says what else the file is.
//!
//! Libraries skip what they do not recognise, such as a certificate that begins on the last line of
//! the one before. A skipped authority or revocation list is noticed only much later.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

/// The text from `-----BEGIN LABEL-----` to its end.
pub(super) struct Block {
    pub(super) label: String,
    /// The number of its first line.
    pub(super) line: usize,
    pub(super) der: Vec<u8>,
    pub(super) is_encrypted: bool,
}

impl Block {
    /// Returns true for a private key or its parameters, which may share a file with certificates.
    pub(super) fn is_key(&self) -> bool {
        self.label.ends_with("PRIVATE KEY") || self.label.ends_with("PARAMETERS")
    }

    /// Returns the error for a block that does not belong in its file.
    pub(super) fn unexpected(&self) -> String {
        let advice = match self.label.as_str() {
            "PKCS7" => "convert it with `openssl pkcs7 -print_certs -in FILE`",
            "TRUSTED CERTIFICATE" => "convert it with `openssl x509 -in FILE`",
            "CERTIFICATE REQUEST" => "have the authority sign it",
            _ => "remove it",
        };
        let label: String = self.label.escape_debug().take(40).collect();
        format!("line {}: a block {label} does not belong here: {advice}", self.line)
    }
}

/// Returns true if the bytes begin like ASN.1 in DER.
pub(super) fn is_der(bytes: &[u8]) -> bool {
    bytes.first() == Some(&0x30) && is_binary(bytes)
}

fn is_binary(bytes: &[u8]) -> bool {
    bytes.iter().any(|byte| *byte <= 8)
}

/// Returns all blocks. Text between them is a comment. `tool` is the command of OpenSSL that
/// converts this kind of file.
pub(super) fn blocks(bytes: &[u8], tool: &str) -> Result<Vec<Block>, String> {
    // A terminating zero byte is harmless.
    let bytes = bytes.strip_suffix(b"\0").unwrap_or(bytes);
    if is_binary(bytes) {
        return Err(describe_binary(bytes, tool));
    }
    let text = String::from_utf8_lossy(bytes);
    let (mut rest, mut line, mut blocks) = (&*text, 1, Vec::new());
    loop {
        let (before, after) = rest.split_once(BEGIN).unwrap_or((rest, ""));
        if let Some(at) = before.find(END) {
            let line = line + before[..at].matches('\n').count();
            return Err(format!("line {line}: a block ends that has no BEGIN line: copy it again"));
        }
        if before.len() == rest.len() {
            return Ok(blocks);
        }
        line += before.matches('\n').count();
        let damaged = || format!("line {line}: this block is cut off or damaged: copy it again");
        let (label, after) = after.split_once(DASHES).ok_or_else(damaged)?;
        let (body, after) = after.split_once(END).ok_or_else(damaged)?;
        rest =
            after.strip_prefix(label).and_then(|it| it.strip_prefix(DASHES)).ok_or_else(damaged)?;
        let is_encrypted = label.starts_with("ENCRYPTED") || body.contains(",ENCRYPTED");
        let digits: String = body.split_ascii_whitespace().collect();
        let der = if is_encrypted { Ok(Vec::new()) } else { STANDARD.decode(digits) };
        let der = der.map_err(|_| damaged())?;
        blocks.push(Block { label: label.to_owned(), line, der, is_encrypted });
        line += body.matches('\n').count();
    }
}

fn describe_binary(bytes: &[u8], tool: &str) -> String {
    // The first field of PKCS #12 is its version, 3.
    let is_pkcs12 = bytes.windows(4).take(7).any(|field| field == [2, 1, 3, 0x30]);
    if bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]) {
        "the file is UTF-16: save it as ASCII or UTF-8".to_owned()
    } else if !is_der(bytes) {
        "the file has binary data, such as DER: convert all of its parts to PEM".to_owned()
    } else if is_pkcs12 {
        "the file is PKCS#12: convert it to PEM with `openssl pkcs12 -in FILE -nodes`".to_owned()
    } else {
        format!("the file is DER: convert it to PEM with `openssl {tool} -inform der -in FILE`")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "-----BEGIN A-----\nAQID\n-----END A-----";

    #[test]
    fn blocks_are_found_however_they_were_joined() {
        for joint in ["", "\n", "\r\n", "\u{feff}", "\nsubject=CN = a\n  "] {
            let text = format!("\u{feff}{ONE}{joint}{ONE}");
            let found = blocks(text.as_bytes(), "x509").unwrap();
            assert!(found.len() == 2 && found.iter().all(|it| it.der == [1, 2, 3]), "{joint:?}");
        }
    }

    #[test]
    fn damaged_block_refuses_the_file() {
        for second in [&ONE[1..], &ONE[..ONE.len() - 1], &ONE[..22], &ONE.replace("QI", "?")] {
            let text = format!("{ONE}\n{second}\n{ONE}");
            let error = blocks(text.as_bytes(), "x509").err().unwrap();
            assert!(error.starts_with("line 4") || error.starts_with("line 6"), "{error}");
        }
    }
}
