//! `swim agent`: one member, with its HTTP API.

mod addresses;
mod banner;
#[cfg(feature = "catalog")]
mod catalog;
mod key_history;
pub(crate) mod logging;
mod orphans;
mod reload;
mod running;
mod shares;
mod start;
mod systemd;
mod text_fields;
mod token_reader;

use swim_cli::output::failure::{Failure, cannot};
use swim_cli::output::{log_line, printable};
use swim_cli::signals::{Hangups, Signals};
use swim_cluster::swim_transport::internal::boxed;
use swim_config::settings::{self, Flags, Loaded, LogFormat, Scope, Settings};
use tokio::runtime;
use tracing::warn;

use crate::early_signals::EarlySignals;
use running::{Process, RunningAgent};
use shares::BLOCKING_THREADS;

const ENVIRONMENT: &str = "\
Each flag has a variable and a key in the configuration file: --log-level has SWIM_LOG_LEVEL and
log_level. A flag overrides the variable, which overrides the file. In all three, commas separate
a list's items. The variable of --http-addr is SWIM_HTTP_LISTEN, because SWIM_HTTP_ADDR selects the
agent that commands contact. `swim reload` applies the settings that are marked \"reloads\".";

/// Run an agent until SIGINT, SIGTERM or `swim leave`.
#[derive(Debug, clap::Args)]
#[command(after_help = ENVIRONMENT)]
pub(crate) struct Args {
    #[command(flatten)]
    flags: Flags,
}

/// Reads the settings. From now on, errors are written in the format of the log.
pub(crate) fn load(flags: &Flags) -> Result<Loaded, Failure> {
    let loaded = settings::load(flags, Scope::Start);
    let format = loaded.as_ref().map_or_else(|it| it.log_format, |it| it.settings.log_format);
    log_line::set_json(format == LogFormat::Json);
    Ok(loaded?)
}

/// Runs until the agent is asked to end.
pub(crate) fn run(args: Args, early_signals: EarlySignals) -> Result<(), Failure> {
    let flags = args.flags.with_environment();
    let loaded = load(&flags)?;
    let Settings { log_level, log_format, .. } = loaded.settings;
    let log = logging::start(log_level, log_format).map_err(cannot("start"))?;
    for warning in &loaded.warnings {
        warn!("{}", printable(warning));
    }
    let open_files = shares::raise_limit();
    let mut runtime = runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().max_blocking_threads(BLOCKING_THREADS).build();
    let runtime = runtime.map_err(cannot("start"))?;
    let done = runtime.block_on(async {
        let signals = Signals::new().map_err(cannot("handle signals"))?;
        let hangups = Hangups::new().map_err(cannot("handle signals"))?;
        early_signals.finish();
        tokio::spawn(boxed(orphans::reap()));
        let process = Process { flags, open_files, log: log.clone(), signals, hangups };
        let Some(mut agent) = RunningAgent::start(loaded, process).await? else { return Ok(()) };
        let ending = agent.wait_for_stop().await;
        agent.stop(ending).await
    });
    // An open DNS lookup must not delay the exit.
    runtime.shutdown_background();
    log.finish();
    done
}
