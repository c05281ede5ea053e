//! Files that OpenSSL has made, as `swim tls check` and the agent read them.
#![cfg(unix)]

use std::path::{Path, PathBuf};
use std::process::Output;

use crate::common::{Agent, assert_fails, directory, program, stderr, stdout, swim, until};
use crate::metrics::get_with_token;

/// `issue NAME ISSUER [OPTIONS]` writes a certificate and its key.
const FUNCTIONS: &str = r#"
    P256="-newkey ec -pkeyopt ec_paramgen_curve:P-256"
    CA="-addext basicConstraints=critical,CA:TRUE"
    SAN="-addext subjectAltName=DNS:a"
    issue() {
        name=$1 by=${2:+-CA $2.pem -CAkey $2.key}
        shift 2
        openssl req -config /dev/null -x509 -nodes -days 365 -subj /CN=$name $by "$@" \
            -keyout $name.key -out $name.pem
    }
    as_authority() {
        printf '%s\n' '[ca]' default_ca=d '[d]' database=index default_md=sha256 new_certs_dir=. \
            rand_serial=yes copy_extensions=copy policy=p '[p]' commonName=supplied > ca.cnf
        touch index
        openssl ca -config ca.cnf -cert ca.pem -keyfile ca.key "$@"
    }
    revoke() {
        as_authority -revoke $1.pem
        as_authority -gencrl -crldays 7 >> ca.pem
    }
    expire() {
        openssl req -config /dev/null -new -key $1.key -subj /CN=$1 $SAN -out request
        as_authority -batch -notext -in request -startdate 200101000000Z -enddate 200102000000Z \
            -out $1.pem
    }
    export OPENSSL_CONF=/dev/null
    umask 077
"#;
const FILES: [&str; 6] = ["--tls-ca", "ca.pem", "--tls-cert", "a.pem", "--tls-key", "a.key"];

/// Returns the major version. The `openssl` of macOS is LibreSSL, which has other options.
fn openssl_version() -> Option<u32> {
    let output = program("openssl").arg("version").output().ok()?;
    stdout(&output).strip_prefix("OpenSSL ")?.split('.').next()?.parse().ok()
}

/// Returns a directory with an authority, or `None` without a suitable OpenSSL.
fn authority(test: &str) -> Option<PathBuf> {
    if openssl_version().is_none_or(|major| major < 3) {
        crate::common::skip::skipped("it needs OpenSSL 3 or newer");
        return None;
    }
    let dir = directory(&format!("issuers-{test}"));
    shell(&dir, "issue ca '' $P256 $CA");
    Some(dir)
}

fn shell(dir: &Path, script: &str) {
    let mut shell = program("sh");
    let output = shell.args(["-ec", &[FUNCTIONS, script].concat()]).current_dir(dir).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{script}: {}", stderr(&output));
}

fn check(dir: &Path, more: &[&str]) -> Output {
    swim(&[&["tls", "check"][..], &FILES, more].concat()).current_dir(dir).output().unwrap()
}

fn start(dir: &Path, further_flags: &[&str]) -> Agent {
    let files = FILES
        .map(|it| if it.contains('.') { dir.join(it).display().to_string() } else { it.into() });
    let flags: Vec<_> = files.iter().map(String::as_str).chain(["--transport=quic"]).collect();
    Agent::start("a", &[&flags, further_flags].concat())
}

fn get(agent: &Agent, path: &str) -> (u16, String) {
    let request = ureq::get(format!("http://{}{path}", agent.http)).config();
    let mut answer = request.http_status_as_error(false).proxy(None).build().call().unwrap();
    (answer.status().as_u16(), answer.body_mut().read_to_string().unwrap())
}

#[test]
fn errors_name_file_subject_and_cause() {
    let Some(dir) = authority("errors") else { return };
    shell(&dir, "issue sub ca $P256 $CA");
    let plain = "issue a ca $P256 $SAN";
    for (script, error) in [
        (
            "@ -addext extendedKeyUsage=serverAuth",
            "a.pem: the certificate \"CN=a\" does not allow client",
        ),
        ("issue a sub $P256 $SAN", "a.pem: the certificate \"CN=a\" is from \"CN=sub\""),
        (
            "issue bad ca $P256 $CA -addext keyUsage=cRLSign; issue a bad $P256 $SAN; \
             cat bad.pem >> a.pem",
            "has a key usage without keyCertSign",
        ),
        ("@ -sha512", "\"CN=a\" is signed with the algorithm ECDSA with SHA-512"),
        ("@ -addext certificatePolicies=critical,1.2.3", "unknown critical extension 2.5.29.32"),
        ("@ $CA", "\"CN=a\" is that of an authority"),
        ("@ -pkeyopt ec_paramgen_curve:P-521", "a.key: the key of \"CN=a\" has the curve P-521"),
        ("issue a ca -newkey rsa:1024 $SAN", "RSA with 2,048, 3,072 or 4,096 bits"),
        ("@; openssl pkey -in a.key -aes256 -passout pass:x -out b; mv b a.key", "is encrypted"),
        ("@; openssl ec -in a.key -aes256 -passout pass:x -out b; mv b a.key", "is encrypted"),
        ("@; openssl x509 -in a.pem -outform der -out b; mv b a.pem", "a.pem: the file is DER"),
        ("@; openssl pkey -in a.key -outform der -out b; mv b a.key", "a.key: the file is DER"),
        (
            "@; openssl pkcs12 -export -in a.pem -inkey a.key -passout pass: -out b; mv b a.pem",
            "PKCS#12",
        ),
        ("issue a ca $P256 -addext subjectAltName=DNS:*.x.svc", "--tls-names shared"),
    ] {
        shell(&dir, &script.replace('@', plain));
        assert_fails(&check(&dir, &[]), 2, error);
    }
    assert!(stderr(&check(&dir, &["--tls-names=shared"])).contains("can act as each other"));
    assert_fails(&check(&dir, &["--tls-revoked=1000"]), 2, "--tls-revoked: \"1000\" is ambiguous");
}

#[test]
fn check_describes_a_chain_of_rsa_keys() {
    let Some(dir) = authority("chain") else { return };
    shell(&dir, "issue sub ca -newkey rsa:2048 $CA -days 2; issue a sub -newkey rsa:2048 $SAN");
    shell(&dir, "cat ca.pem sub.pem a.pem sub.pem > b; mv b a.pem");
    let printed = stdout(&check(&dir, &["--name", "A"]));
    let lines: Vec<_> = printed.lines().collect();
    assert!(
        lines[1].starts_with("authority \"CN=sub\"") && lines[1].ends_with(" hours"),
        "{printed}"
    );
    assert_eq!(lines[3..], ["member names: a", "a.pem: ok"]);
}

#[test]
fn revoked_agent_is_unhealthy_and_says_why() {
    let Some(dir) = authority("revoked") else { return };
    shell(&dir, "issue a ca $P256 $SAN");
    let agent = start(&dir, &[]);
    assert!(agent.ok(&["info"]).contains("expires in 364d"));
    shell(&dir, "revoke a");
    agent.process.signal(rustix::process::Signal::HUP);
    until("the log has it", || agent.process.stderr().contains("\"CN=a\" is revoked"));
    for path in ["/healthz", "/readyz"] {
        let (status, body) = get(&agent, path);
        assert!(status == 503 && body.contains("is revoked"), "{body}");
    }
    assert!(get(&agent, "/metrics").1.contains("\nswim_certificate_rejected 1"));
    assert_fails(&check(&dir, &[]), 1, "is revoked");
}

#[test]
fn probes_name_the_certificate_only_with_the_token() {
    let Some(dir) = authority("probes") else { return };
    shell(&dir, "issue a ca $P256 $SAN; umask 077; echo s3cr3t > token");
    let agent = start(&dir, &["--http-token-file", dir.join("token").to_str().unwrap()]);
    shell(&dir, "revoke a");
    agent.process.signal(rustix::process::Signal::HUP);
    for path in ["/healthz", "/readyz"] {
        until("it is named", || get_with_token(&agent, path, "s3cr3t").2.contains("CN=a"));
        let (status, body) = get(&agent, path);
        assert!(status == 503 && body.contains("certificate") && !body.contains("CN="), "{body}");
    }
}

#[test]
fn expired_certificate_is_no_invalid_configuration() {
    let Some(dir) = authority("expired") else { return };
    shell(&dir, "issue a ca $P256 $SAN; expire a");
    let settings = "transport='quic'\ntls_ca='ca.pem'\ntls_cert='a.pem'\ntls_key='a.key'";
    std::fs::write(dir.join("swim.toml"), settings).unwrap();
    let run = |args| swim(args).arg("swim.toml").current_dir(&dir).output().unwrap();
    assert_fails(&run(&["agent", "--config"][..]), 1, "\"CN=a\" expired");
    assert_fails(&run(&["tls", "check", "--config"]), 1, "\"CN=a\" expired");
    let output = run(&["check-config"]);
    assert!(output.status.success() && stderr(&output).contains("expired"));
}

#[test]
fn reload_reports_a_refused_certificate() {
    let Some(dir) = authority("refused") else { return };
    shell(&dir, "issue a ca $P256 $SAN");
    let agent = start(&dir, &[]);
    shell(&dir, "issue b ca $P256 $SAN; revoke b; mv b.key a.key; mv b.pem a.pem");
    let output = agent.run(&["reload"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("\"CN=b\" is revoked"), "{}", stderr(&output));
    assert_eq!(get(&agent, "/healthz").0, 200);
}
