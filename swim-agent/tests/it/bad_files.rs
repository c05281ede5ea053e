//! Tests of damaged, half-written and forbidden files, and of full disks.
#![cfg(unix)]

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::common::{
    Agent, Process, SWIM, assert_fails, failing_output, program, public_directory, run,
    skip::skipped, stderr, stdout, swim, text, toml_string, unshare, until,
};
use serde_json::json;

/// Returns an empty directory for one test.
fn empty_dir(test: &str) -> PathBuf {
    crate::common::directory(&format!("bad-{test}"))
}

/// Writes a file in that directory and returns its path as text.
fn write(place: &Path, name: &str, bytes: &[u8], mode: u32) -> String {
    let path = place.join(name);
    fs::write(&path, bytes).expect("the file can be written");
    fs::set_permissions(&path, Permissions::from_mode(mode)).expect("it is ours");
    path.to_str().expect("its path is text").to_owned()
}

const CONFIG: &str = r#"name = "n1"
cluster = "swim"
join = ["127.0.0.1:1"]

[metadata]
role = "db"

[protocol]
probe_interval = 1000
"#;

/// Runs an agent that must not start.
fn refused(args: &[&str]) -> Output {
    let fixed = ["agent", "--bind", "127.0.0.1:0", "--http-addr", "none", "--log-level", "off"];
    run(&[&fixed[..], args].concat())
}

#[test]
fn truncated_configuration_is_rejected_or_valid() {
    let place = empty_dir("cut-config");
    let (mut rejected, mut whole) = (0, 0);
    for len in 0..CONFIG.len() {
        let path = write(&place, "cut.toml", &CONFIG.as_bytes()[..len], 0o600);
        let output = run(&["check-config", &path]);
        if output.status.success() {
            whole += 1;
            continue;
        }
        rejected += 1;
        assert_eq!(output.status.code(), Some(2), "{len}: {}", stderr(&output));
        for line in stderr(&output).lines() {
            assert!(line.starts_with(&format!("error: {path}")), "{len}: {line}");
        }
    }
    // A file that is cut after a line or within a number is still valid.
    assert!(rejected > 80 && whole > 8, "{rejected} {whole}");
}

#[test]
fn invalid_configuration_file_is_named_in_one_line() {
    let place = empty_dir("config");
    let link = place.join("circle");
    std::os::unix::fs::symlink(&link, &link).unwrap();
    let link = link.to_str().unwrap().to_owned();
    for path in [
        write(&place, "latin.toml", b"name = \"n\xf6de\"\n", 0o600),
        write(&place, "zeros.toml", &[0; 4096], 0o600),
        write(&place, "elf.toml", &fs::read("/bin/sh").unwrap()[..4096], 0o600),
        write(&place, "huge.toml", &vec![b'x'; 1_000_000], 0o600),
        write(&place, "quote.toml", b"name = \"n1\ncluster = \"x\"\n", 0o600),
        write(&place, "twice.toml", b"name = \"a\"\nname = \"b\"\n", 0o600),
        write(&place, "odd \x1b name\n.toml", b"[", 0o600),
        link,
        "/no/such.toml".to_owned(),
        String::new(),
    ] {
        for output in [run(&["check-config", &path]), refused(&["--config", &path])] {
            let line = stderr(&output);
            assert_eq!(
                (output.status.code(), line.lines().count()),
                (Some(2), 1),
                "{path}: {line}"
            );
            assert!(
                line.contains(&path) || line.contains(r"odd \u{1b} name\n.toml"),
                "{path:?}: {line}"
            );
            assert!(line.len() < 1_000, "{} bytes", line.len());
        }
    }
}

#[test]
fn saved_text_is_read_or_its_encoding_named() {
    let place = empty_dir("encodings");
    let key = stdout(&run(&["keygen"]));
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let plain = ["cluster = \"a\"\n[metadata]\nk = \"v\"\n", &key, "s3cr3t\n"];
    // Each file is the keyring, the token or the configuration of an agent that would start.
    let runs = |kind: usize, bytes: &[u8]| {
        let path = write(&place, "saved", bytes, 0o600);
        let (flag, token) = (["--config", "--keyring-file", "--http-token-file"][kind], kind == 2);
        let output = match token {
            // The command reads the token before it finds no agent.
            true => run(&["info", "--http-addr", "127.0.0.1:1", "--token-file", &path]),
            // The agent reads its files before it looks for the interface.
            false => refused(&[flag, &path, "--advertise", "eth73"]),
        };
        (output.status.code(), stderr(&output))
    };
    for (kind, text) in plain.into_iter().enumerate() {
        let read = if kind == 2 { 3 } else { 1 };
        for saved in [
            text.to_owned(),
            format!("\u{feff}{text}"),
            text.replace('\n', "\r\n"),
            text.trim_end().to_owned(),
            text.replace('\n', "  \n"),
        ] {
            let (code, error) = runs(kind, saved.as_bytes());
            assert_eq!(code, Some(read), "{saved:?}: {error}");
        }
        let latin1 = [text.as_bytes(), b"# \xe9\n"].concat();
        let mut unreadable = vec![utf16(&format!("\u{feff}{text}"))];
        // Without a byte order mark, it is valid UTF-8 with zeros.
        assert_eq!(runs(kind, &utf16(text)).0, Some(2));
        if kind == 1 {
            // Comments of a keyring may have any encoding.
            assert_eq!(runs(kind, &latin1).0, Some(read));
        } else {
            unreadable.push(latin1);
        }
        for saved in unreadable {
            let (code, error) = runs(kind, &saved);
            assert_eq!(code, Some(2), "{error}");
            assert!(error.contains("save it as UTF-8"), "{error}");
        }
    }
}

#[test]
fn missing_secret_is_no_usage_error() {
    let place = empty_dir("late-secret");
    for (flag, key) in
        [("--keyring-file", "keyring_file"), ("--http-token-file", "http_token_file")]
    {
        let secret = place.join("late").display().to_string();
        assert_fails(&refused(&[flag, &secret]), 1, &secret);
        let config =
            write(&place, "c", format!("{key} = {}\n", toml_string(&secret)).as_bytes(), 0o600);
        assert_fails(&refused(&["--config", &config]), 1, &secret);
        // A check is no start.
        assert_fails(&run(&["check-config", &config]), 2, "No such file");
    }
}

#[test]
fn mounted_secret_may_be_world_readable() {
    let temporary = public_directory();
    let place = temporary.path().to_owned();
    let ask = |mode| {
        let token = write(&place, &format!("token-{mode:o}"), b"s3cr3t\n", mode);
        as_nobody(&["info", "--http-addr", "127.0.0.1:1", "--token-file", &token])
    };
    let Some(mut readable) = ask(0o444) else { return };
    let is_own = !rustix::process::geteuid().is_root();
    if is_own {
        skipped("only root can write a token that another user reads");
    }
    let code = if is_own { 2 } else { 3 };
    assert_eq!(readable.output().unwrap().status.code(), Some(code));
    let mut writable = ask(0o666).expect("it ran before");
    assert_fails(&writable.output().unwrap(), 2, "all users can access it");
}

#[test]
fn half_written_token_gives_no_access() {
    let place = empty_dir("token");
    let whole = write(&place, "whole", b"s3cr3t-of-files\n", 0o600);
    let agent = Agent::start("n1", &["--http-token-file", &whole]);
    for (name, bytes) in
        [("half", &b"s3cr3t-of-fi"[..]), ("none", b""), ("zeros", &[0; 16]), ("line", b"\n")]
    {
        let half = write(&place, name, bytes, 0o600);
        let output = agent.run(&["meta", "set", "k=v", "--token-file", &half]);
        let line = stderr(&output);
        assert!(!output.status.success() && line.lines().count() == 1, "{line}");
        assert!(line.contains("token"), "{line}");
        if name != "half" {
            assert_fails(&refused(&["--http-token-file", &half]), 2, &half);
        }
    }
    let members = agent.json(&["members", "--token-file", &whole]);
    assert_eq!(members["members"][0]["metadata"], json!({}), "nothing was set");
}

#[test]
fn truncated_state_file_keeps_its_complete_records() {
    let place = empty_dir("cut-state");
    let data = place.join("data");
    let directory = data.to_str().unwrap();
    let mut agent = Agent::start("n1", &["--data-dir", directory]);
    agent.store_metadata(&["first=1"]);
    agent.store_metadata(&["second=2"]);
    agent.process.kill();
    let whole = fs::read(data.join("state")).unwrap();
    for cut in [0, 1, 7, 8, 9, whole.len() / 2, whole.len() - 1] {
        fs::write(data.join("state"), &whole[..cut]).unwrap();
        let mut command =
            swim(&["agent", "--name", "n1", "--bind", "127.0.0.1:0", "--data-dir", directory]);
        command.args(["--http-addr", "127.0.0.1:0", "--profile", "local"]);
        let mut process = Process::start(command);
        until("it is up or has ended", || {
            !process.is_running() || process.stdout().ends_with("ready\n")
        });
        if process.is_running() {
            drop(process);
        } else {
            // The file is not recognized as a state file and stays unchanged.
            until("the error is reported", || process.stderr().contains("error: "));
            assert_eq!(process.wait().code(), Some(1), "{}", process.stderr());
            assert!((1..8).contains(&cut), "{cut}: {}", process.stderr());
            assert_eq!(fs::read(data.join("state")).unwrap(), &whole[..cut]);
        }
    }
    fs::write(data.join("state"), &whole).unwrap();
    let agent = Agent::start("n1", &["--data-dir", directory]);
    assert_eq!(agent.members()["n1"]["metadata"], json!({"first": "1", "second": "2"}));
}

#[test]
fn failed_write_to_standard_output_is_an_error() {
    let agent = Agent::start("n1", &["--meta", "role=db"]);
    let other = Agent::start("n2", &[]);
    let config = write(&empty_dir("full-output"), "good.toml", CONFIG.as_bytes(), 0o600);
    let ping = ["query", "swim.ping"];
    for args in [
        &["members"][..],
        &["members", "--watch"],
        &["info"],
        &["info", "--format", "json"],
        &["meta", "set", "k=v"],
        &["event", "e"],
        &ping,
        &["reachability"],
        &["join", &other.gossip.to_string()],
        &["check-config", &config],
        &["completions", "bash"],
        &["version"],
        &["--help"],
        &["--version"],
        &["members", "--help"],
    ] {
        let full = failing_output();
        let output = agent.command(args).stdout(full).output().unwrap();
        assert_fails(&output, 1, "standard output");
    }
    // Each command took effect once, although its output was lost.
    assert_eq!(agent.members()["n1"]["metadata"], json!({"k": "v", "role": "db"}));
    let full = failing_output();
    let watching = File::create(empty_dir("full-monitor").join("stderr")).unwrap();
    let mut monitor = agent.command(&["monitor"]).stdout(full).stderr(watching).spawn().unwrap();
    let ended = until_some(|| {
        agent.ok(&["event", "e"]);
        monitor.try_wait().unwrap()
    });
    assert_eq!(ended.code(), Some(1));
    // An agent also runs if its banner and log cannot be written.
    let http = format!("127.0.0.1:{}", crate::common::free_port());
    let mut command =
        swim(&["agent", "--name", "n2", "--bind", "127.0.0.1:0", "--http-addr", &http]);
    let mut mute = command.stdout(failing_output()).stderr(failing_output()).spawn().unwrap();
    until("it answers", || run(&["info", "--http-addr", &http]).status.success());
    assert!(run(&["leave", "--http-addr", &http]).status.success());
    assert!(mute.wait().unwrap().success());
}

fn until_some<T>(found: impl FnMut() -> Option<T>) -> T {
    crate::common::eventually("it ends", found)
}

/// Runs a script in which `$D` is a file system of 64 KiB. Returns `None` if this system permits no
/// mounts.
pub(crate) fn on_tiny_disk(place: &Path, script: &str) -> Option<Output> {
    let disk = place.join("disk");
    fs::create_dir_all(&disk).unwrap();
    let mount = r#"mount -t tmpfs -o size=64k,nr_inodes=20 none "$0" && exec "$@""#;
    let mut command = unshare(&["--mount", "sh", "-c", mount, disk.to_str().unwrap()])?;
    Some(command.args(["sh", "-c", script]).env("D", &disk).env("SWIM", SWIM).output().unwrap())
}

#[test]
fn full_disk_is_reported_and_later_start_succeeds() {
    let place = empty_dir("tiny-disk");
    let agent = r#""$SWIM" agent --name n1 --bind 127.0.0.1:0 --http-addr none --log-level off --data-dir "$D/data""#;
    let script = format!(
        r#"head -c 65536 /dev/zero > "$D/fill"
        {agent}; echo "code $?"
        rm "$D/fill"
        {agent} & P=$!
        I=0; until [ -s "$D/data/state" ] || [ $I = 600 ]; do sleep 0.1; I=$((I + 1)); done
        kill -TERM $P; wait $P; echo "code $?""#
    );
    let Some(output) = on_tiny_disk(&place, &script) else { return };
    let (said, errors) = (stdout(&output), stderr(&output));
    assert!(said.contains("code 1\n") && said.ends_with("code 0\n"), "{said} {errors}");
    assert!(errors.starts_with("error: ") && errors.lines().count() == 1, "{errors}");
    assert!(errors.contains("data") && errors.contains("No space left"), "{errors}");
}

/// Returns a command that runs as an unprivileged user, or `None` if that is impossible.
fn as_nobody(args: &[&str]) -> Option<Command> {
    if !rustix::process::geteuid().is_root() {
        return Some(swim(args));
    }
    let command = |args: &[&str]| {
        let mut command = program("setpriv");
        // That user may not enter the folders above the program.
        command.current_dir(Path::new(SWIM).parent().expect("a folder"));
        command.args(["--reuid=65534", "--regid=65534", "--clear-groups", "./swim"]).args(args);
        command
    };
    if command(&["version"]).output().is_ok_and(|output| output.status.success()) {
        return Some(command(args));
    }
    skipped("root cannot run the command as another user here (setpriv)");
    None
}

#[test]
fn keyring_of_another_owner_gets_a_warning() {
    let place = empty_dir("keyring-owner");
    let config = write(&place, "swim.toml", b"", 0o600);
    let keyring = format!("{}/keyring", place.display());
    assert!(run(&["keygen", "--out", &keyring]).status.success());
    let warns = || {
        let output = run(&["check-config", &config, "--keyring-file", &keyring]);
        assert!(output.status.success(), "{}", stderr(&output));
        stderr(&output).contains("chown --reference")
    };
    assert!(!warns());
    if std::os::unix::fs::chown(&place, Some(65533), None).is_err() {
        skipped("only root can give a directory to another user");
        return;
    }
    assert!(warns());
    std::os::unix::fs::chown(&keyring, Some(65533), None).unwrap();
    assert!(!warns());
}

#[test]
fn permission_error_names_the_file() {
    let temporary = public_directory();
    let place = temporary.path().to_owned();
    let config = write(&place, "config", CONFIG.as_bytes(), 0o000);
    let token = write(&place, "token", b"s3cr3t\n", 0o000);
    let locked = place.join("locked");
    fs::create_dir_all(&locked).unwrap();
    fs::set_permissions(&locked, Permissions::from_mode(0o555)).unwrap();
    let data = format!("{}/data", locked.display());
    let socket = format!("unix:{}/socket", locked.display());
    let closed = place.join("closed");
    let listener = UnixListener::bind(&closed).unwrap();
    fs::set_permissions(&closed, Permissions::from_mode(0o000)).unwrap();
    let closed = format!("unix:{}", closed.display());
    let agent = ["agent", "--bind", "127.0.0.1:0", "--log-level", "off", "--http-addr"];
    for (args, code, culprit) in [
        (&["check-config", &config][..], 2, config.as_str()),
        (&[&agent[..], &["none", "--config", &config]].concat(), 2, &config),
        (&["info", "--token-file", &token], 2, &token),
        (&[&agent[..], &["127.0.0.1:0", "--http-token-file", &token]].concat(), 1, &token),
        (&[&agent[..], &["none", "--keyring-file", &token]].concat(), 1, &token),
        (&["keys", "install", "--key-file", &token], 2, &token),
        (&["keygen", "--out", &data], 1, &data),
        (&[&agent[..], &["none", "--data-dir", &data]].concat(), 1, &data),
        (&[&agent[..], &[&socket]].concat(), 1, &socket),
        (&["info", "--http-addr", &closed], 3, &closed),
    ] {
        let Some(mut command) = as_nobody(args) else { return };
        let output = command.output().unwrap();
        assert_fails(&output, code, culprit);
        assert!(stderr(&output).contains("ermission denied"), "{}", stderr(&output));
        assert!(output.stdout.is_empty(), "{args:?}: {}", stdout(&output));
    }
    assert_eq!(fs::read_dir(&locked).unwrap().count(), 0, "nothing was made there");
    drop(listener);
}

#[test]
fn failed_keygen_leaves_no_key_file() {
    let temporary = public_directory();
    let place = temporary.path().to_owned();
    // Files can be created and renamed in this directory, but it cannot be opened to sync them.
    fs::set_permissions(&place, Permissions::from_mode(0o333)).unwrap();
    let key = place.join("key").display().to_string();
    let Some(mut command) = as_nobody(&["keygen", "--out", &key]) else { return };
    assert_fails(&command.output().unwrap(), 1, &key);
    fs::set_permissions(&place, Permissions::from_mode(0o755)).unwrap();
    assert_eq!(fs::read_dir(&place).unwrap().count(), 0, "nothing is left there");
}

#[test]
fn half_written_configuration_is_ignored_on_reload() {
    let place = empty_dir("reload");
    let path = write(&place, "n1.toml", b"[metadata]\nrole = \"db\"\n", 0o600);
    let agent = Agent::start("n1", &["--config", &path]);
    agent.ok(&["meta", "set", "k=v"]);
    for (times, bytes) in
        [&b"[metadata]\nrole = \"we"[..], &[0; 100], b"[metadata]\nrole = \"x\"\n\xff"]
            .iter()
            .enumerate()
    {
        write(&place, "n1.toml", bytes, 0o600);
        agent.process.signal(rustix::process::Signal::HUP);
        let rejected =
            || agent.process.stderr().lines().filter(|line| line.contains("ERROR")).count();
        until("the error is logged", || rejected() > times);
        let log = agent.process.stderr();
        let last = log.lines().rfind(|line| line.contains("ERROR")).unwrap();
        assert!(last.contains("n1.toml"), "{last}");
        assert_eq!(agent.members()["n1"]["metadata"], json!({"k": "v", "role": "db"}));
    }
    assert_eq!(text(&agent.json(&["info"])["state"]), "alive");
}
