//! Real `swim` processes, and functions that wait for them.
#![allow(dead_code, reason = "each test file uses a part of this")]

mod paths;
mod ports;
#[cfg(unix)]
pub(crate) mod process_table;
mod programs;
#[cfg(unix)]
mod shell;
pub(crate) mod skip;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::net::{SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::{Arc, LazyLock, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

#[cfg(unix)]
use rustix::process::{Pid, Signal};
use serde_json::{Value, json};

#[cfg(unix)]
pub(crate) use self::shell::*;
pub(crate) use self::{paths::*, ports::*, programs::*};

/// Timeout of every wait, far longer than anything takes on an idle machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Configuration in which a suspicion outlasts [`TIMEOUT`]. On a busy machine, any agent may be
/// suspected. Tests in which no member may die meanwhile use this.
pub(crate) const LONG_SUSPICIONS: &str =
    "crash_evidence = false\n[protocol]\nsuspicion_multiplier = 1000\n";

/// Flag with which a killed agent looks like a silent host. A refused connection would end the
/// probes early, and would show that the agent's own network works.
pub(crate) const KILLED_IS_SILENT: &str = "--crash-evidence=false";

/// Returns the flags of a configuration file with [`LONG_SUSPICIONS`].
pub(crate) fn long_suspicions() -> [&'static str; 2] {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        // With nextest, each test is a process, and would empty the file that another one reads.
        file(&format!("long-suspicions-{}.toml", std::process::id()), LONG_SUSPICIONS)
    });
    ["--config", &PATH]
}

/// Returns a handler for a configuration file. `settings` are its further lines.
pub(crate) fn handler_table(command: &str, settings: &str) -> String {
    format!("[[event_handlers]]\ncommand = {}\n{settings}\n", toml_string(command))
}

/// Runs the command to its end.
pub(crate) fn run(args: &[&str]) -> Output {
    swim(args).output().expect("the command starts")
}

/// Returns an output to which every write fails: a socket without a peer.
#[cfg(unix)]
pub(crate) fn failing_output() -> std::os::fd::OwnedFd {
    std::os::unix::net::UnixDatagram::unbound().expect("a socket").into()
}

/// Makes a named pipe, whose readers and writers wait for each other.
pub(crate) fn make_pipe(path: &std::path::Path) {
    let made = program("mkfifo").args(["-m", "600"]).arg(path).status();
    assert!(made.expect("mkfifo").success());
}

/// Returns a page of `docs/`. In a package, which has none, the test is reported as skipped.
pub(crate) fn manual(page: &str) -> Option<String> {
    let package = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    if package.join("Cargo.toml.orig").exists() {
        skip::skipped("a package does not have the manual");
        return None;
    }
    let text = std::fs::read_to_string(package.join("../docs").join(page));
    // A checkout on Windows has other line ends.
    Some(text.expect("a page of the manual").replace("\r\n", "\n"))
}

/// Returns the standard output of a command.
pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("output is text")
}

/// Returns the standard error of a command.
pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).expect("errors are text")
}

/// Checks that a command succeeded, and returns its standard output.
pub(crate) fn succeeded(output: &Output) -> String {
    assert!(output.status.success(), "{}", stderr(output));
    stdout(output)
}

/// Checks that a command failed with `code` and one line that contains `culprit`.
pub(crate) fn assert_fails(output: &Output, code: i32, culprit: &str) {
    let line = stderr(output);
    assert_eq!(output.status.code(), Some(code), "{line}");
    assert_eq!(line.lines().count(), 1, "{line}");
    assert!(line.starts_with("error: ") && line.contains(culprit), "{culprit:?} is not in {line}");
}

/// Waits until `found` returns a value.
pub(crate) fn eventually<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(start.elapsed() < TIMEOUT, "{what}: not within {TIMEOUT:?}");
        thread::sleep(Duration::from_millis(20));
    }
}

/// Waits until `is_so` returns true.
pub(crate) fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    eventually(what, || is_so().then_some(()));
}

/// Process that is killed by its ID on drop.
pub(crate) struct Process {
    child: Child,
    stdout: Written,
    stderr: Written,
}

impl Process {
    /// Starts a command and collects its output.
    pub(crate) fn start(mut command: Command) -> Self {
        let command = command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the command starts");
        let stdout = Written::of(child.stdout.take().expect("a pipe"));
        let stderr = Written::of(child.stderr.take().expect("a pipe"));
        Self { child, stdout, stderr }
    }

    /// Returns the standard output so far.
    pub(crate) fn stdout(&self) -> String {
        self.stdout.text()
    }

    /// Returns the standard error so far.
    pub(crate) fn stderr(&self) -> String {
        self.stderr.text()
    }

    /// Returns whether the process still runs.
    pub(crate) fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("its state is known").is_none()
    }

    /// Returns the process ID.
    #[cfg(unix)]
    pub(crate) fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Sends a signal to the process.
    #[cfg(unix)]
    pub(crate) fn signal(&self, signal: Signal) {
        rustix::process::kill_process(self.pid(), signal).expect("it takes signals");
    }

    /// Waits until the process has ended and all its output is read.
    pub(crate) fn wait(&mut self) -> ExitStatus {
        let status = self.ended();
        until("its output is read", || self.stdout.is_read() && self.stderr.is_read());
        status
    }

    /// Kills the process, which has the effect of a power cut.
    pub(crate) fn kill(&mut self) {
        self.child.kill().expect("it can be killed");
        // Children of the process may live on and hold its output open.
        self.ended();
    }

    fn ended(&mut self) -> ExitStatus {
        eventually("a process ends", || self.child.try_wait().expect("its state is known"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if thread::panicking() {
            eprintln!("--- stderr of {}:\n{}", self.child.id(), self.stderr());
        }
    }
}

/// Text that is read from a pipe.
struct Written {
    text: Arc<Mutex<String>>,
    reader: JoinHandle<()>,
}

impl Written {
    fn of(pipe: impl Read + Send + 'static) -> Self {
        let text = Arc::new(Mutex::new(String::new()));
        let read = Arc::clone(&text);
        let reader = thread::spawn(move || {
            for line in BufReader::new(pipe).lines() {
                let Ok(line) = line else { return };
                let mut text = read.lock().expect("no reader has panicked");
                text.push_str(&line);
                text.push('\n');
            }
        });
        Self { text, reader }
    }

    fn text(&self) -> String {
        self.text.lock().expect("no reader has panicked").clone()
    }

    /// Returns whether the pipe was read to its end.
    fn is_read(&self) -> bool {
        self.reader.is_finished()
    }
}

/// Running `swim agent`.
pub(crate) struct Agent {
    pub(crate) process: Process,
    pub(crate) name: String,
    pub(crate) gossip: SocketAddr,
    pub(crate) http: SocketAddr,
}

impl Agent {
    /// Starts an agent on free ports, unless `args` has others, and waits for its banner. No other
    /// test of this process gets its gossip address, so it can restart there.
    pub(crate) fn start(name: &str, args: &[&str]) -> Self {
        let fixed = ["agent", "--name", name, "--profile", "local"];
        let mut command = swim(&[&fixed[..], &["--http-addr", "127.0.0.1:0"]].concat());
        if !args.contains(&"--bind") {
            command.args(["--bind", &format!("127.0.0.1:{}", free_port())]);
        }
        command.args(args);
        Self::of(name, command)
    }

    /// Starts an agent with this command and waits for its banner.
    pub(crate) fn of(name: &str, command: Command) -> Self {
        let mut process = Process::start(command);
        let banner = eventually(&format!("{name} is up"), || {
            assert!(process.is_running(), "{name} ended: {}", process.stderr());
            Some(process.stdout()).filter(|text| text.contains("\nup\n"))
        });
        let [gossip, http] = ["advertise", "http"].map(|key| address(&banner, key));
        Self { process, name: name.to_owned(), gossip, http }
    }

    /// Starts an agent that joins through `seed`.
    pub(crate) fn join(name: &str, seed: &Self) -> Self {
        Self::start(name, &["--join", &seed.gossip.to_string()])
    }

    /// Starts agents with the same flags, and waits until all know each other.
    pub(crate) fn group<const N: usize>(names: [&str; N], args: &[&str]) -> [Self; N] {
        Self::group_by(names, |name, join| Self::start(name, &[join, args].concat()))
    }

    /// The same for agents that differ. `start` gets a name, and the flags for joining the first.
    pub(crate) fn group_by<const N: usize>(
        names: [&str; N],
        start: impl Fn(&str, &[&str]) -> Self,
    ) -> [Self; N] {
        let mut seed: Option<String> = None;
        let agents = names.map(|name| {
            let agent = start(name, &Vec::from_iter(seed.iter().flat_map(|it| ["--join", it])));
            seed.get_or_insert(agent.gossip.to_string());
            agent
        });
        let states = names.map(|name| format!("{name}:alive")).join(" ");
        agents.iter().for_each(|agent| agent.until_states(&states));
        agents
    }

    /// Returns a command that contacts this agent.
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = swim(args);
        command.env("SWIM_HTTP_ADDR", self.http.to_string());
        command
    }

    /// Runs a command that contacts this agent.
    pub(crate) fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().expect("the command starts")
    }

    /// Runs a command that must succeed and returns its output.
    pub(crate) fn ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert!(output.status.success(), "swim {args:?}: {}", stderr(&output));
        stdout(&output)
    }

    /// Runs a command with a short time limit, until the agent answers within it. On a busy machine,
    /// the command can give up on the agent.
    pub(crate) fn run_until_answered(&self, args: &[&str]) -> Output {
        let answered = || Some(self.run(args)).filter(|output| output.status.code() != Some(3));
        eventually(&format!("{} answers swim {args:?}", self.name), answered)
    }

    /// Sets metadata, and returns when it is stored. On a slow disk, the command only warns.
    pub(crate) fn store_metadata(&self, pairs: &[&str]) {
        until("the metadata is stored", || {
            let output = self.run(&[&["meta", "set"], pairs].concat());
            assert!(output.status.success(), "{}", stderr(&output));
            output.stderr.is_empty()
        });
    }

    /// Returns the answer to a command with `--format json`.
    pub(crate) fn json(&self, args: &[&str]) -> Value {
        let text = self.ok(&[args, &["--format", "json"]].concat());
        serde_json::from_str(&text).expect("the answer is JSON")
    }

    /// Returns the answer to a GET request. For waits, because a command takes far more CPU time.
    pub(crate) fn get(&self, path: &str) -> Value {
        let config = ureq::Agent::config_builder().proxy(None).timeout_global(Some(TIMEOUT));
        let request = config.build().new_agent().get(format!("http://{}{path}", self.http));
        let body = request.call().expect("the agent answers").into_body().into_reader();
        serde_json::from_reader(BufReader::new(body)).expect("the answer is JSON")
    }

    /// Returns all members by name.
    pub(crate) fn members(&self) -> BTreeMap<String, Value> {
        let body = self.get("/v1/members");
        let members = body["members"].as_array().expect("an array of members").iter();
        members.map(|member| (text(&member["name"]), member.clone())).collect()
    }

    /// Returns the states of all members as `name:state`, sorted by name and separated by spaces.
    pub(crate) fn states(&self) -> String {
        let members = self.members();
        let states =
            members.iter().map(|(name, member)| format!("{name}:{}", text(&member["state"])));
        states.collect::<Vec<_>>().join(" ")
    }

    /// Waits until the agent holds exactly these states.
    pub(crate) fn until_states(&self, states: &str) {
        until(&format!("{} sees {states}", self.name), || self.states() == states);
    }

    /// Waits until the log has this text, and returns the log. A thread of the agent writes it, so
    /// a line can come later than the banner or the answer to a command.
    pub(crate) fn until_log(&self, text: &str) -> String {
        let log = || Some(self.process.stderr()).filter(|log| log.contains(text));
        eventually(&format!("{} logs {text:?}", self.name), log)
    }

    /// Waits until the agent has fetched the services of the members that it reaches. Before that,
    /// it answers 503 to Prometheus and to Consul's clients.
    pub(crate) fn until_synced(&self) {
        until(&format!("{} has synced", self.name), || self.get("/v1/services")["synced"] == true);
    }
}

/// Returns the text of a JSON string.
pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text")).to_owned()
}

/// Returns an address from a banner.
fn address(banner: &str, key: &str) -> SocketAddr {
    let value = banner.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
    let value = value.unwrap_or_else(|| panic!("no {key} in the banner:\n{banner}"));
    value.parse().unwrap_or_else(|_| panic!("{key} is {value}"))
}

/// Sends datagrams that are no packets to an agent, in batches that fit into its socket's buffer.
/// `info` returns the agent's answer to `swim info`.
pub(crate) fn send_junk(from: &UdpSocket, to: SocketAddr, count: u64, info: impl Fn() -> Value) {
    const BATCH: u64 = 100;
    for sent in 1..=count {
        from.send_to(b"what is no packet", to).expect("it goes out");
        if sent % BATCH == 0 || sent == count {
            until("the datagrams have arrived", || {
                info()["counters"]["datagrams_received"].as_u64() >= Some(sent)
            });
        }
    }
}

/// Starts an agent with metadata, and a monitor that shows its events.
pub(crate) fn watched() -> (Agent, Process) {
    let agent = Agent::start("n1", &["--meta", "role=db"]);
    let monitor = Process::start(agent.command(&["monitor", "--format", "json"]));
    until("the monitor watches", || monitor.stderr().contains("watching"));
    agent.ok(&["event", "first"]);
    until("the first event is shown", || monitor.stdout().contains(r#""name":"first""#));
    (agent, monitor)
}

/// Sends a last event and checks that nothing was changed or shown before it.
pub(crate) fn unchanged((agent, monitor): &(Agent, Process)) {
    agent.ok(&["event", "last"]);
    until("the last event is shown", || monitor.stdout().contains(r#""name":"last""#));
    let printed = monitor.stdout();
    let after = printed.lines().skip_while(|line| !line.contains(r#""name":"first""#));
    assert_eq!(after.count(), 2, "{printed}");
    assert_eq!(agent.members()["n1"]["metadata"], json!({"role": "db"}));
    assert_eq!(agent.states(), "n1:alive");
}

/// Returns true if a slow test must return at once, and reports it as skipped. The machine lacks
/// nothing, so `SWIM_REQUIRE=1` does not apply. The harness would hide the output of `eprintln!`.
pub(crate) fn skip_unless_sweep() -> bool {
    if std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1") {
        return false;
    }
    let thread = thread::current();
    let line = format!("SKIPPED: {}: it needs SWIM_SWEEP=1\n", thread.name().unwrap_or("a test"));
    let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
    true
}
