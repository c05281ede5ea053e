//! The line `sealing`. Its first word is the mode of the shared key, which says nothing about QUIC.

use swim_admin::routes::info::InfoBody;

use crate::client::Client;
use crate::output::printable;

/// The modes of a shared key and of QUIC, from the weakest to the strictest.
const MODES: [(&str, &str); 4] = [
    ("off", "encryption is off: all traffic is plaintext"),
    ("accept", "plaintext is still sent and accepted"),
    ("send", "sends encrypted, but still accepts plaintext"),
    ("require", "encryption is required"),
];

/// Returns the setting `tls_mode`, if the agent uses QUIC. A client without all rights cannot read
/// it, and an embedded API has no settings.
pub(super) fn tls_mode(info: &InfoBody, client: &Client) -> Option<String> {
    info.certificate.as_ref()?;
    let body: serde_json::Value = client.get("/v1/settings", &[]).ok()?.parse().ok()?;
    let settings = &body["settings"];
    // The answer lacks the settings that have their default.
    let mode = settings["tls_mode"].as_str().unwrap_or("require");
    (settings["transport"] == "quic").then(|| mode.to_owned())
}

/// Returns the mode alone, unless it would mislead because the agent uses QUIC.
pub(super) fn value(info: &InfoBody, tls_mode: Option<&str>) -> String {
    match info.certificate {
        Some(_) => explained(info, tls_mode),
        None => printable(&info.sealing).into_owned(),
    }
}

/// Returns the mode, and what happens to plaintext. With a shared key and a certificate, the
/// stricter mode decides.
pub(super) fn explained(info: &InfoBody, tls_mode: Option<&str>) -> String {
    let position = |mode: &str| MODES.iter().position(|(name, _)| *name == mode);
    let has_quic = info.certificate.is_some() && info.sealing != "require";
    let quic = if info.sealing == "off" { "no shared key, but QUIC" } else { "QUIC" };
    let effect = match (position(&info.sealing), tls_mode.and_then(position)) {
        (_, None) if has_quic => {
            format!("{quic}: tls_mode decides, which needs all rights to read")
        }
        (key, Some(tls)) if key < Some(tls) => format!("{quic}: {}", MODES[tls].1),
        (Some(key), _) => MODES[key].1.to_owned(),
        (None, _) => "the agent does not say whether it encrypts".to_owned(),
    };
    format!("{} ({effect})", printable(&info.sealing))
}

#[cfg(test)]
mod tests {
    use swim_admin::routes::info::CertificateBody;

    use super::*;
    use crate::commands::top::fixtures;

    #[test]
    fn stricter_of_key_and_certificate_decides() {
        for (sealing, tls_mode, expected) in [
            ("off", Some("require"), "off (no shared key, but QUIC: encryption is required)"),
            ("accept", Some("send"), "accept (QUIC: sends encrypted, but still accepts plaintext)"),
            ("send", Some("accept"), "send (sends encrypted, but still accepts plaintext)"),
            ("send", None, "send (QUIC: tls_mode decides, which needs all rights to read)"),
            ("require", None, "require (encryption is required)"),
        ] {
            let certificate =
                Some(CertificateBody { expires: "T".to_owned(), expires_in_ms: 1, problem: None });
            let info =
                InfoBody { sealing: sealing.to_owned(), certificate, ..fixtures::info(1_000, 0) };
            assert_eq!(value(&info, tls_mode), expected);
        }
    }

    #[test]
    fn pipe_gets_one_word_without_quic() {
        assert_eq!(value(&fixtures::info(1_000, 0), None), "off");
    }
}
