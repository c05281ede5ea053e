//! Prints the figures of one run as Markdown: `swim` and its peers at each cluster size, the ratios
//! of `benches/README.md`, and the time of the kernel.
//!
//! Run it with `cargo bench --bench table [--features memberlist] [-- --quick]`. It takes a few
//! minutes, or seconds with `--quick`. Progress goes to stderr.
#![forbid(unsafe_code)]

#[path = "../common/foca.rs"]
mod foca;
mod measure;
#[cfg(feature = "memberlist")]
#[path = "../common/memberlist.rs"]
mod memberlist;
mod render;
mod timing;

use std::fs;
use std::process::{Command, ExitCode};
use std::time::Duration;

use measure::Effort;
use swim_benches::SIZES;

/// Full run. On a quiet machine its medians differ by some percent from run to run.
const FULL: Effort = Effort { sizes: &SIZES, each: Duration::from_millis(400) };
/// Short run that only checks that everything works.
const QUICK: Effort =
    Effort { sizes: SIZES.first_chunk::<2>().unwrap(), each: Duration::from_millis(40) };

fn main() -> ExitCode {
    // `cargo bench` adds this flag.
    let arguments: Vec<String> = std::env::args().skip(1).filter(|it| it != "--bench").collect();
    let effort = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => FULL,
        ["--quick"] => QUICK,
        _ => {
            eprintln!("usage: table [--quick]");
            return ExitCode::FAILURE;
        }
    };
    println!("{}\n", machine());
    if !cfg!(feature = "memberlist") {
        println!(
            "This run leaves out memberlist-core, which is often faster than foca in large clusters. \
             For the ratios of benches/README.md, add `--features memberlist`.\n"
        );
    }
    let figures = measure::all(&effort);
    print!("{}\n{}", render::figures(&figures), render::ratios(&figures, effort.sizes));
    #[cfg(feature = "memberlist")]
    println!(
        "\nAn empty run of tokio's scheduler takes {:.1} us. Each figure of memberlist-core \
         contains at least one run.",
        measure::scheduler(&effort)
    );
    let (bare, full) = (measure::kernel(&effort, 0), measure::kernel(&effort, 8));
    println!(
        "\nThe kernel sends and receives such a ping on loopback in {bare:.1} us, \
         with 8 updates in {full:.1} us."
    );
    ExitCode::SUCCESS
}

/// Returns processor, cores and compiler.
fn machine() -> String {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!("{}, {cores} cores, {}", processor(), compiler())
}

fn processor() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    model.map_or(std::env::consts::ARCH, |(_, name)| name).to_owned()
}

fn compiler() -> String {
    let output = Command::new("rustc").arg("--version").output();
    let version = output.ok().and_then(|output| String::from_utf8(output.stdout).ok());
    version.map_or_else(|| "unknown rustc".into(), |version| version.trim().to_owned())
}
