//! Creates and reads certificate authorities, and issues the certificates of members.

use std::fmt::Display;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SubjectPublicKeyInfo,
};
use swim_cluster::internal::file;
use swim_cluster::keys::read_private;
use swim_cluster::utf8_text;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::parse_x509_pem;

use super::member_name::MemberName;
use crate::output::failure::Failure;

/// Certificates are valid from this long ago, because clocks of members differ.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(3600);

/// Maximum size of a private key in bytes. A larger file is something else.
const MAX_KEY: usize = 16 * 1024;

/// Returns the paths of the certificate and the private key of the authority in a directory.
pub(super) fn paths(dir: &Path) -> (PathBuf, PathBuf) {
    (dir.join("ca.pem"), dir.join("ca.key"))
}

/// Generates a private key for an authority or a member.
pub(super) fn generate_key() -> Result<KeyPair, Failure> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(failed)
}

/// Creates the certificate of an authority.
pub(super) fn create(key: &KeyPair, expiry: SystemTime) -> Result<String, Failure> {
    let mut params = params(getrandom::u64().map_err(failed)?, expiry);
    // Every certificate repeats this name as its issuer.
    params.distinguished_name.push(DnType::CommonName, "swim");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params.self_signed(key).map_err(failed)?.pem())
}

/// Certificate authority with its private key.
pub(super) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// The name of the authority, in DER.
    subject: Vec<u8>,
    /// When the certificate of the authority expires.
    pub(super) expiry: SystemTime,
}

impl Authority {
    /// Reads the authority in a directory.
    pub(super) fn read(dir: &Path) -> Result<Self, Failure> {
        let (certificate_path, key_path) = paths(dir);
        if fs::metadata(&certificate_path).is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            return Err(Failure::Failed(format!(
                "no certificate authority in {}: run `swim tls init`, or name its directory with \
                 --dir",
                dir.display()
            )));
        }
        let certificate = Certificate::read(&certificate_path)?;
        let key = read_key(&key_path).map_err(|why| file_error(&key_path, why))?;
        if !certificate.is_authority {
            let why = "this is not the certificate of an authority";
            return Err(file_error(&certificate_path, why));
        }
        if certificate.public_key != key.subject_public_key_info() {
            let why = format!("this is not the key of {}", certificate_path.display());
            return Err(file_error(&key_path, why));
        }
        let issuer = Issuer::from_ca_cert_der(&certificate.der.as_slice().into(), key);
        let Certificate { subject, expiry, .. } = certificate;
        Ok(Self { issuer: issuer.map_err(failed)?, subject, expiry })
    }

    /// Issues a certificate for the public key of a member, and returns it with its serial number.
    /// It is small, because members attach it to signed messages.
    pub(super) fn issue(
        &self,
        name: &MemberName,
        key: &impl PublicKeyData,
        expiry: SystemTime,
    ) -> Result<(String, u64), Failure> {
        let serial = getrandom::u64().map_err(failed)?;
        let mut params = params(serial, expiry);
        params.subject_alt_names = vec![name.to_san().map_err(failed)?];
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let pem = params.signed_by(key, &self.issuer).map_err(failed)?.pem();
        // `rcgen` rebuilds the issuer's name, and keeps only one value of each attribute.
        if Certificate::parse(pem.as_bytes()).is_some_and(|it| it.issuer != self.subject) {
            return Err(failed(
                "cannot copy the name of the authority, probably because it repeats an attribute \
                 such as DC or OU: issue the certificate with another tool, such as openssl",
            ));
        }
        Ok((pem, serial))
    }
}

/// The fields of a certificate that this program reads.
struct Certificate {
    der: Vec<u8>,
    subject: Vec<u8>,
    issuer: Vec<u8>,
    /// The public key with its algorithm, in DER.
    public_key: Vec<u8>,
    expiry: SystemTime,
    is_authority: bool,
    /// All DNS names and URIs.
    names: Vec<String>,
}

impl Certificate {
    /// Reads the first certificate in a file.
    fn read(path: &Path) -> Result<Self, Failure> {
        let text = file::read(path, 16).map_err(|error| file_error(path, error))?;
        Self::parse(&text).ok_or_else(|| file_error(path, "expected a certificate in PEM format"))
    }

    fn parse(text: &[u8]) -> Option<Self> {
        let (_, pem) = parse_x509_pem(text).ok()?;
        let certificate = pem.parse_x509().ok()?;
        let names = certificate.subject_alternative_name().ok()?;
        let names = names.iter().flat_map(|names| &names.value.general_names);
        Some(Self {
            subject: certificate.subject().as_raw().to_vec(),
            issuer: certificate.issuer().as_raw().to_vec(),
            public_key: certificate.public_key().raw.to_vec(),
            expiry: certificate.validity().not_after.to_datetime().into(),
            is_authority: certificate.is_ca(),
            names: names
                .filter_map(|name| match name {
                    GeneralName::DNSName(name) | GeneralName::URI(name) => Some((*name).to_owned()),
                    _ => None,
                })
                .collect(),
            der: pem.contents.clone(),
        })
    }
}

/// Returns the public key in the certificate of a member.
pub(super) fn read_public_key(
    path: &Path,
    name: &MemberName,
) -> Result<SubjectPublicKeyInfo, Failure> {
    let certificate = Certificate::read(path)?;
    if certificate.names != [name.as_str()] {
        return Err(file_error(path, format!("this is not a certificate of {}", name.as_str())));
    }
    SubjectPublicKeyInfo::from_der(&certificate.public_key).map_err(|why| file_error(path, why))
}

fn read_key(path: &Path) -> Result<KeyPair, String> {
    let text = read_private(path, MAX_KEY).map_err(|error| error.to_string())?;
    let text = utf8_text(&text).map_err(|error| error.to_string())?;
    KeyPair::from_pem(text).map_err(|_| {
        "expected a private key in PEM format (PKCS #8): convert it with `openssl pkey`".to_owned()
    })
}

/// Returns what both kinds of certificates have in common.
fn params(serial: u64, expiry: SystemTime) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.serial_number = Some(serial.into());
    params.distinguished_name = DistinguishedName::new();
    params.not_before = (SystemTime::now() - CLOCK_TOLERANCE).into();
    params.not_after = expiry.into();
    params
}

/// Returns an error of key generation or of signing.
fn failed(error: impl Display) -> Failure {
    Failure::Failed(error.to_string())
}

/// Returns an error that names a file.
pub(super) fn file_error(path: &Path, why: impl Display) -> Failure {
    Failure::Failed(format!("{}: {why}", path.display()))
}
