//! An authority for tests, and transports with its certificates.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationList,
    CertificateRevocationListParams, DnType, IsCa, Issuer, KeyIdMethod, KeyPair,
    PKCS_ECDSA_P256_SHA256, RevokedCertParams, SanType, SigningKey as _, date_time_ymd,
};
use swim_quic::Identity;

/// An authority that issues certificates.
pub(crate) struct Authority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

fn authority_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new(Vec::new()).expect("no names");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

/// Returns a time that is so many seconds from now.
pub(crate) fn in_seconds<T: From<SystemTime>>(seconds: i64) -> T {
    let length = Duration::from_secs(seconds.unsigned_abs());
    if seconds < 0 { SystemTime::now() - length } else { SystemTime::now() + length }.into()
}

impl Authority {
    pub(crate) fn new() -> Self {
        Self::named("root", |_| {})
    }

    pub(crate) fn named(name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key");
        let mut params = authority_params(name);
        change(&mut params);
        let pem = params.self_signed(&key).expect("a certificate").pem();
        Self { pem, issuer: Issuer::new(params, key) }
    }

    /// Returns an intermediate with this name. Its `pem` is its own certificate.
    pub(crate) fn intermediate(
        &self,
        name: &str,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Self {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key");
        let mut params = authority_params(name);
        change(&mut params);
        let pem = params.signed_by(&key, &self.issuer).expect("a certificate").pem();
        Self { pem, issuer: Issuer::new(params, key) }
    }

    /// Returns another certificate for the name and the key of an intermediate.
    pub(crate) fn cross_sign(&self, name: &str, other: &Self) -> String {
        let signed = authority_params(name).signed_by(other.issuer.key(), &self.issuer);
        signed.expect("a certificate").pem()
    }

    /// Returns a revocation list with these serial numbers.
    pub(crate) fn revocation_list(&self, serials: &[u64]) -> CertificateRevocationList {
        self.numbered_list(1, serials, None)
    }

    pub(crate) fn numbered_list(
        &self,
        number: u64,
        serials: &[u64],
        reason_code: Option<rcgen::RevocationReason>,
    ) -> CertificateRevocationList {
        let entry = |serial: &u64| RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(2100, 1, 1),
            crl_number: number.into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.issuer).expect("a list")
    }

    /// Returns a list as a delta list in DER. rcgen makes none, so the key ID becomes the indicator.
    pub(crate) fn sign_as_delta(&self, list: &CertificateRevocationList) -> Vec<u8> {
        let mut der = list.der().to_vec();
        let at = der.windows(5).position(|it| it == [6, 3, 85, 29, 35]).expect("2.5.29.35");
        // 2.5.29.27, with a positive integer.
        (der[at + 4], der[at + 7], der[at + 9]) = (27, 2, 1);
        let (_, list) = x509_parser::parse_x509_crl(&der).expect("a list");
        let length = list.signature_value.data.len();
        // ECDSA signatures vary in length.
        loop {
            let signature = self.issuer.key().sign(list.tbs_cert_list.as_ref()).expect("a key");
            if signature.len() == length {
                return [&der[..der.len() - length], &signature[..]].concat();
            }
        }
    }

    /// Issues a certificate after `change`, and returns it with its key as PEM text.
    pub(crate) fn issue(
        &self,
        name: &str,
        change: impl FnOnce(&mut CertificateParams),
    ) -> [String; 2] {
        let mut params = CertificateParams::new(Vec::new()).expect("no names");
        params.subject_alt_names = vec![SanType::DnsName(name.try_into().expect("a DNS name"))];
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key");
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate");
        [certificate.pem(), key.serialize_pem()]
    }

    pub(crate) fn identity(&self, name: &str) -> Identity {
        let [certificate, key] = self.issue(name, |_| {});
        Identity::from_pem(self.pem.as_bytes(), certificate.as_bytes(), key.as_bytes())
            .expect("a valid identity")
    }

    pub(crate) fn pem(&self) -> &[u8] {
        self.pem.as_bytes()
    }
}

/// Returns a size or a number of seeds: `full` with `SWIM_SWEEP=1`, as in CI, and else `quick`.
pub(crate) fn sized<T>(quick: T, full: T) -> T {
    if is_sweep() { full } else { quick }
}

fn is_sweep() -> bool {
    std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1")
}

/// Returns true if a slow test must return at once, and reports it as skipped. The machine lacks
/// nothing, so `SWIM_REQUIRE=1` does not apply. The harness would hide the output of `eprintln!`.
pub(crate) fn skip_unless_sweep() -> bool {
    if is_sweep() {
        return false;
    }
    let thread = std::thread::current();
    let line = format!("SKIPPED: {}: it needs SWIM_SWEEP=1\n", thread.name().unwrap_or("a test"));
    let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
    true
}
