//! Files that change, and fail, while the agent runs.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, IsCa,
    KeyIdMethod, KeyPair, RevokedCertParams, date_time_ymd,
};

use super::*;

/// Writes a new certificate with its key, and a list that revokes this serial number.
fn write(sources: &Sources, ca: &CertifiedIssuer<'_, KeyPair>, revoked: u64) {
    let key = KeyPair::generate().unwrap();
    let cert = CertificateParams::new(["a".to_owned()]).unwrap().signed_by(&key, ca).unwrap();
    let list = CertificateRevocationListParams {
        this_update: date_time_ymd(2020, 1, 1),
        next_update: date_time_ymd(2120, 1, 1),
        crl_number: revoked.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![RevokedCertParams {
            serial_number: revoked.into(),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: None,
            invalidity_date: None,
        }],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    fs::write(&sources.ca, ca.pem()).unwrap();
    fs::write(&sources.cert, cert.pem()).unwrap();
    fs::write(&sources.key, key.serialize_pem()).unwrap();
    fs::set_permissions(&sources.key, fs::Permissions::from_mode(0o600)).unwrap();
    fs::write(sources.crl.as_ref().unwrap(), list.signed_by(ca).unwrap().der()).unwrap();
}

/// Returns the settings of new files, and their authority.
fn valid_files(dir: &Path) -> (Tls, CertifiedIssuer<'static, KeyPair>) {
    let sources = Sources {
        ca: dir.join("tls_ca"),
        cert: dir.join("tls_cert"),
        key: dir.join("tls_key"),
        crl: Some(dir.join("tls_crl")),
        names: NameRule::Full,
        allowed: Vec::new(),
        revoked: Vec::new(),
    };
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "ca");
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    write(&sources, &ca, 1);
    let contents = sources.read();
    let identity = sources.identity(&contents, None).unwrap();
    (Tls { sources, mode: Mode::Require, has_watch_port: true, contents, identity }, ca)
}

#[test]
fn only_changed_files_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let (mut tls, ca) = valid_files(dir.path());
    let start = tls.clone();
    tls.read_again("a").unwrap();
    assert!(tls.changed_files(&start).is_empty());
    write(&tls.sources, &ca, 2);
    tls.read_again("a").unwrap();
    assert_eq!(tls.changed_files(&start), ["tls_cert", "tls_key", "tls_crl"]);
}

#[test]
fn invalid_file_blocks_no_other_file() {
    let dir = tempfile::tempdir().unwrap();
    let (mut tls, ca) = valid_files(dir.path());
    for file in ["tls_crl", "tls_cert", "tls_key", "tls_ca"] {
        for is_missing in [false, true] {
            write(&tls.sources, &ca, 2);
            tls.read_again("a").unwrap();
            let old = tls.sources.read();
            write(&tls.sources, &ca, 3);
            let new = tls.sources.read();
            let expected = match file {
                "tls_crl" => Contents { crl: old.crl, ..new },
                "tls_ca" => new,
                _ => Contents { crl: new.crl, ..old },
            };
            let path = dir.path().join(file);
            if is_missing {
                fs::remove_file(path).unwrap();
            } else {
                fs::write(path, "").unwrap();
            }
            assert!(tls.read_again("a").unwrap_err().starts_with(file));
            assert_eq!(tls.identity, tls.sources.identity(&expected, None).unwrap(), "{file}");
        }
    }
}
