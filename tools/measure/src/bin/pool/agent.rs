//! A process of the program, and its resources.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::population::Counts;
use crate::{Arguments, Outcome, clients, mirror};

/// The unit of times in `/proc/PID/stat`.
const TICKS_PER_SECOND: f64 = 100.0;

/// A running agent. A drop kills it.
pub(crate) struct Agent {
    command: Command,
    process: Child,
    data_dir: Option<PathBuf>,
    pub(crate) http: SocketAddr,
    pub(crate) dns: SocketAddr,
    pub(crate) consul: SocketAddr,
}

impl Agent {
    pub(crate) fn start(
        arguments: &Arguments,
        address: SocketAddr,
        seed: SocketAddr,
        has_data_dir: bool,
    ) -> Outcome<Self> {
        let bind = || TcpListener::bind((address.ip(), 0));
        let [http, dns, consul] = [bind()?, bind()?, bind()?].map(|it| it.local_addr());
        let (http, dns, consul) = (http?, dns?, consul?);
        let mut command = Command::new(&arguments.swim);
        command.env_clear().stdout(Stdio::null()).args(["agent", "--log-level=error"]).args([
            format!("--name={}", mirror::name(address.ip())),
            format!("--bind={address}"),
            format!("--join={seed}"),
            format!("--http-addr={http}"),
            format!("--dns-listen={dns}"),
            format!("--consul-listen={consul}"),
        ]);
        // A key among the further flags must not bring a directory in the user's home.
        command.env("SWIM_EPHEMERAL", "true");
        command.args((arguments.zones > 0).then_some("--meta=zone=eu-central-0"));
        let directory = std::env::temp_dir().join(format!("swim-pool-{}", std::process::id()));
        if has_data_dir {
            command.arg("--data-dir").arg(&directory);
        }
        let process = command.args(&arguments.flags).spawn();
        let process = process.map_err(|error| format!("{}: {error}", arguments.swim.display()))?;
        Ok(Self {
            command,
            process,
            data_dir: has_data_dir.then_some(directory),
            http,
            dns,
            consul,
        })
    }

    /// Kills the process, and starts the next one at once.
    pub(crate) fn restart(&mut self) -> Outcome {
        self.process.kill()?;
        self.process.wait()?;
        self.process = self.command.spawn()?;
        Ok(())
    }

    /// Sends a signal, such as `STOP`.
    pub(crate) fn signal(&self, name: &str) -> Outcome {
        let command = format!("kill -{name} {}", self.process.id());
        let status = Command::new("sh").args(["-c", &command]).status()?;
        if status.success() { Ok(()) } else { Err(format!("`{command}` has failed").into()) }
    }

    /// Runs `swim query`, and returns the number of its answers.
    pub(crate) fn query(&self) -> Outcome<usize> {
        let mut command = Command::new(self.command.get_program());
        command.env_clear().args(["query", "load", &format!("--http-addr={}", self.http)]);
        let lines = String::from_utf8(command.output()?.stdout)?;
        Ok(lines.lines().filter(|line| line.starts_with("answer ")).count())
    }

    pub(crate) fn metric(&self, name: &str) -> Outcome<f64> {
        number(&clients::get(self.http, "/metrics")?, &format!("{name} "))
    }

    /// Returns the processor time so far in seconds, also that of threads that have ended.
    pub(crate) fn cpu(&self) -> Outcome<f64> {
        let text = fs::read_to_string(format!("/proc/{}/stat", self.process.id()))?;
        let fields = text.rsplit(')').next().unwrap_or_default().split_ascii_whitespace();
        let ticks: Result<f64, _> = fields.skip(11).take(2).map(str::parse::<f64>).sum();
        Ok(ticks? / TICKS_PER_SECOND)
    }

    /// Returns a size of `/proc/PID/status` in MiB.
    pub(crate) fn memory(&self, field: &str) -> Outcome<f64> {
        let text = fs::read_to_string(format!("/proc/{}/status", self.process.id()))?;
        Ok(number(&text, field)? / 1_024.0)
    }

    pub(crate) fn bytes_sent(&self) -> Outcome<f64> {
        let text = clients::get(self.http, "/metrics")?;
        Ok(number(&text, "swim_datagram_bytes_sent_total ")?
            + number(&text, "swim_stream_bytes_sent_total ")?)
    }

    pub(crate) fn counts(&self) -> Outcome<Counts> {
        let text = clients::get(self.http, "/metrics")?;
        Ok(Counts {
            members: number(&text, r#"swim_members{state="alive"}"#)? as u32,
            instances: number(&text, "swim_service_instances ")? as u32,
            failing: number(&text, "swim_service_instances_failing ")? as u32,
        })
    }
}

/// Returns the number in the line that begins with `label`.
fn number(text: &str, label: &str) -> Outcome<f64> {
    Ok(clients::field(text, label)?.parse()?)
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = self.data_dir.as_ref().map(fs::remove_dir_all);
    }
}
