//! Tests of `swim tls`.
#![cfg(unix)]

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Output;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, date_time_ymd};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

use crate::common::{assert_fails, run, stderr, stdout};

/// Returns an empty directory for one test.
fn empty_dir(test: &str) -> PathBuf {
    crate::common::directory(&format!("tls-{test}"))
}

/// Returns a directory with an authority.
fn authority(test: &str) -> PathBuf {
    let dir = empty_dir(test);
    ok(&dir, &["init"]);
    dir
}

/// Runs `swim tls` with `--dir`.
fn tls(dir: &Path, args: &[&str]) -> Output {
    run(&[&["tls"], args, &["--dir", dir.to_str().unwrap()]].concat())
}

/// Runs a command that must succeed without a warning, and returns its output.
fn ok(dir: &Path, args: &[&str]) -> String {
    let output = tls(dir, args);
    assert!(output.status.success() && stderr(&output).is_empty(), "{args:?}: {}", stderr(&output));
    stdout(&output)
}

/// Returns the names and modes of all files, sorted by name.
fn files(dir: &Path) -> Vec<(String, u32)> {
    let mut files: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|file| {
            let file = file.unwrap();
            let mode = file.metadata().unwrap().permissions().mode() & 0o777;
            (file.file_name().into_string().unwrap(), mode)
        })
        .collect();
    files.sort();
    files
}

fn read(dir: &Path, name: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_file(dir.join(name)).unwrap()
}

/// Verifies a certificate as a server and as a client.
fn verify(
    authority: &CertificateDer<'_>,
    member: &CertificateDer<'_>,
) -> Result<(), webpki::Error> {
    let anchors = [anchor_from_trusted_cert(authority).unwrap()];
    let member = EndEntityCert::try_from(member).unwrap();
    for usage in [KeyUsage::server_auth(), KeyUsage::client_auth()] {
        let algorithms = [webpki::ring::ECDSA_P256_SHA256];
        member.verify_for_usage(&algorithms, &anchors, &[], UnixTime::now(), usage, None, None)?;
    }
    Ok(())
}

#[test]
fn certificate_is_valid_for_its_member() {
    let (dir, other) = (authority("valid"), authority("valid-other"));
    let printed = ok(&dir, &["issue", "node-1"]);
    let paths = ["node-1.pem", "node-1.key"].map(|name| dir.join(name).display().to_string());
    assert!(printed.starts_with(&format!("wrote {}, valid until 20", paths.join(" and "))));
    let serial = printed.trim_end().rsplit_once("serial number ").unwrap().1;
    ok(&dir, &["issue", "spiffe://example.org/web/1"]);
    let expected = [
        ("ca.key", 0o600),
        ("ca.pem", 0o644),
        ("example.org+web+1.key", 0o600),
        ("example.org+web+1.pem", 0o644),
        ("node-1.key", 0o600),
        ("node-1.pem", 0o644),
    ];
    assert_eq!(files(&dir), expected.map(|(name, mode)| (name.to_owned(), mode)));

    let [node, web] = ["node-1.pem", "example.org+web+1.pem"].map(|name| read(&dir, name));
    for member in [&node, &web] {
        verify(&read(&dir, "ca.pem"), member).unwrap();
        assert!(verify(&read(&other, "ca.pem"), member).is_err(), "another authority");
        assert!(member.len() < 400, "{} bytes", member.len());
    }
    let [node, web] = [&node, &web].map(|member| EndEntityCert::try_from(member).unwrap());
    assert_eq!(node.valid_dns_names().collect::<Vec<_>>(), ["node-1"]);
    assert_eq!(web.valid_uri_names().collect::<Vec<_>>(), ["spiffe://example.org/web/1"]);
    assert_ne!(node.serial(), web.serial());
    let bytes = node.serial().iter().fold(0, |serial, byte| serial << 8 | u64::from(*byte));
    assert_eq!(format!("{bytes:x}"), serial);
    let key = KeyPair::from_pem(&fs::read_to_string(dir.join("node-1.key")).unwrap()).unwrap();
    assert!(node.subject_public_key_info().ends_with(key.public_key_raw()));
}

#[test]
fn existing_files_are_kept() {
    let dir = authority("kept");
    let out = empty_dir("kept-out");
    let issue = ["issue", "node-1", "--out", out.to_str().unwrap()];
    let held = ["ca.pem", "ca.key"].map(|name| fs::read(dir.join(name)).unwrap());
    assert_fails(&tls(&dir, &["init"]), 1, "ca.pem: the file exists already");
    assert_eq!(["ca.pem", "ca.key"].map(|name| fs::read(dir.join(name)).unwrap()), held);
    for name in ["node-1.pem", "node-1.key"] {
        fs::write(out.join(name), "old").unwrap();
        assert_fails(&tls(&dir, &issue), 1, &format!("{name}: the file exists already"));
        assert_eq!(fs::read(out.join(name)).unwrap(), b"old");
        assert_eq!(files(&out).len(), 1, "no other file is written");
        fs::remove_file(out.join(name)).unwrap();
    }
    // A directory in place of the new file stops even root.
    fs::create_dir(out.join("node-1.pem.new")).unwrap();
    assert_fails(&tls(&dir, &issue), 1, "node-1.pem: ");
    assert_eq!(files(&out).len(), 1, "no key without its certificate");
}

#[test]
fn renewed_certificate_has_the_same_key() {
    let dir = authority("renewed");
    ok(&dir, &["issue", "node-1"]);
    let old = read(&dir, "node-1.pem");
    // The private key may be elsewhere, and the certificate may be a link.
    fs::remove_file(dir.join("node-1.key")).unwrap();
    fs::rename(dir.join("node-1.pem"), dir.join("target.pem")).unwrap();
    symlink("target.pem", dir.join("node-1.pem")).unwrap();
    let printed = ok(&dir, &["issue", "node-1", "--renew", "--days", "500"]);
    assert!(printed.contains("node-1.pem, valid until"), "{printed}");
    let new = read(&dir, "target.pem");
    verify(&read(&dir, "ca.pem"), &new).unwrap();
    let [old, new] = [&old, &new].map(|member| EndEntityCert::try_from(member).unwrap());
    assert_eq!(old.subject_public_key_info(), new.subject_public_key_info());
    assert_ne!(old.serial(), new.serial());
    assert!(fs::symlink_metadata(dir.join("node-1.pem")).unwrap().is_symlink());
    assert_eq!(files(&dir).len(), 4, "nothing else is left");

    let ca = fs::read(dir.join("ca.pem")).unwrap();
    assert_fails(
        &tls(&dir, &["issue", "ca", "--renew"]),
        1,
        "ca.pem: this is not a certificate of",
    );
    assert_eq!(fs::read(dir.join("ca.pem")).unwrap(), ca);
    assert_fails(&tls(&dir, &["issue", "node-2", "--renew"]), 1, "node-2.pem: No such file");
}

#[test]
fn certificate_expires_with_its_authority() {
    let dir = empty_dir("short");
    let date = |printed: &str| {
        let (_, date) = printed.split_once("valid until ").unwrap();
        date.split(',').next().unwrap().trim().to_owned()
    };
    let expiry = date(&ok(&dir, &["init", "--days", "10"]));
    ok(&dir, &["issue", "node-1", "--days", "9"]);
    let output = tls(&dir, &["issue", "node-2"]);
    assert!(output.status.success());
    assert_eq!(date(&stdout(&output)), expiry);
    let warning = format!("because the authority expires on {expiry}\n");
    assert!(stderr(&output).ends_with(&warning), "{}", stderr(&output));
}

#[test]
fn unusable_authority_is_named_in_one_line() {
    let dir = authority("unusable");
    let issue = ["issue", "node-1"];
    let [ca, key] = ["ca.pem", "ca.key"].map(|name| dir.join(name));
    ok(&dir, &["issue", "db"]);
    fs::set_permissions(&key, Permissions::from_mode(0o644)).unwrap();
    assert_fails(&tls(&dir, &issue), 1, "ca.key: all users can access it");
    fs::set_permissions(&key, Permissions::from_mode(0o600)).unwrap();
    let held = fs::read(&key).unwrap();
    fs::write(&key, "secret\n").unwrap();
    assert_fails(&tls(&dir, &issue), 1, "ca.key: expected a private key in PEM format");
    assert_fails(&tls(&dir, &issue), 1, "openssl pkey");
    fs::copy(dir.join("db.key"), &key).unwrap();
    assert_fails(&tls(&dir, &issue), 1, "ca.key: this is not the key of");
    fs::copy(dir.join("db.pem"), &ca).unwrap();
    assert_fails(&tls(&dir, &issue), 1, "ca.pem: this is not the certificate of an authority");
    fs::write(&ca, held).unwrap();
    assert_fails(&tls(&dir, &issue), 1, "ca.pem: expected a certificate in PEM format");

    let old = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.not_after = date_time_ymd(2020, 2, 1);
    fs::write(&ca, params.self_signed(&old).unwrap().pem()).unwrap();
    fs::write(&key, old.serialize_pem()).unwrap();
    assert_fails(&tls(&dir, &issue), 1, "ca.pem: the authority expired on 2020-02-01");
    fs::remove_file(&key).unwrap();
    assert_fails(&tls(&dir, &issue), 1, "ca.key: No such file");
    fs::remove_file(&ca).unwrap();
    assert_fails(&tls(&dir, &issue), 1, "run `swim tls init`");
    assert_eq!(files(&dir).len(), 2, "nothing was issued");
}

#[test]
fn invalid_tls_arguments_are_usage_errors() {
    let dir = authority("usage");
    for (args, culprit) in [
        (&["issue"][..], "<NAME>"),
        (&["issue", "../node"], "'../node'"),
        (&["issue", "n\u{f6}de"], "a DNS name like node-1 or a SPIFFE ID"),
        (&["issue", "node-1", "--days", "0"], "'0'"),
        (&["init", "--days", "36501"], "'36501'"),
    ] {
        assert_fails(&tls(&dir, args), 2, culprit);
    }
    assert_fails(&tls(&dir.join("none"), &["init"]), 1, "ca.key: No such file");
    assert_eq!(files(&dir).len(), 2);
}

#[test]
fn authority_with_repeated_attribute_is_refused() {
    let (dir, key) = (authority("repeated"), KeyPair::generate().unwrap());
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.distinguished_name.push(DnType::OrganizationalUnitName, "a");
    params.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 11]), "b");
    fs::write(dir.join("ca.pem"), params.self_signed(&key).unwrap().pem()).unwrap();
    fs::write(dir.join("ca.key"), key.serialize_pem()).unwrap();
    assert_fails(&tls(&dir, &["issue", "node-1"]), 1, "repeats an attribute");
    assert_eq!(files(&dir).len(), 2);
}
