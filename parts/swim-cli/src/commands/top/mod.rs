//! `swim top`: a live view of the cluster.
//!
//! `inputs` reads the inputs, `keys` maps keys to actions, `state` has the data and the user's
//! selection, `rows` filters and sorts the members, `services` the instances, and `draw` draws the screen.

mod cursor;
mod draw;
#[cfg(test)]
pub(crate) mod fixtures;
mod freshness;
mod gaps;
mod inputs;
mod keys;
mod rows;
mod services;
mod state;

use std::io::{IsTerminal, stdin, stdout};
use std::time::{Duration, Instant};

use ratatui::DefaultTerminal;

use crate::client::{Client, Format};
use crate::output::failure::Failure;
use freshness::Freshness;
use inputs::{Input, Inputs};
use state::TopState;

/// Show problems, members, services and events on a live screen; press `?` for the keys.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    client: Client,
}

/// Time after which the screen is redrawn without input, to update the ages.
const REDRAW_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between two redraws, however many events arrive.
const MIN_REDRAW_INTERVAL: Duration = Duration::from_millis(30);

/// Shows the screen until the user or a signal ends it.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    if args.client.format != Format::Table {
        let message = "swim top prints no JSON: use `swim members --watch --format json`";
        return Err(Failure::Usage(message.to_owned()));
    }
    if !stdin().is_terminal() || !stdout().is_terminal() {
        let message = "swim top needs a terminal for input and output: use `swim members --watch`";
        return Err(Failure::Usage(message.to_owned()));
    }
    let client = &args.client;
    let mut state = TopState::new(client.http_addr.clone());
    // If the agent cannot be reached, the error is the same as that of other commands.
    let (info, members) = *inputs::request_state(client)?;
    state.on_answer(info, members);
    let inputs = inputs::start(client.clone())?;
    run_screen(&mut TerminalGuard::open()?.0, &mut state, &inputs)
}

/// Draws the screen and handles inputs, until one of them ends the program.
fn run_screen(
    terminal: &mut DefaultTerminal,
    state: &mut TopState,
    inputs: &Inputs,
) -> Result<(), Failure> {
    let theme = draw::Theme::from_environment();
    let mut open_member = None;
    let start = Some(Instant::now());
    let mut freshness = Freshness { members: start, events: start, ..Freshness::default() };
    loop {
        if let Some(since) = freshness.old_since(Instant::now()) {
            state.on_old_data(since);
        }
        if state.open_member() != open_member.as_deref() {
            open_member = state.open_member().map(str::to_owned);
            freshness.details = open_member.is_some().then(Instant::now);
            // This fails only if the thread has ended, which is harmless.
            let _ = inputs.open_member.send(open_member.clone());
        }
        terminal.draw(|frame| draw::draw_screen(frame, state, &theme, Instant::now()))?;
        let mut next = inputs.queue.recv_timeout(REDRAW_INTERVAL).ok();
        let next_redraw = Instant::now() + MIN_REDRAW_INTERVAL;
        while let Some(input) = next {
            if !handle_input(state, &mut freshness, input, Instant::now()) {
                return Ok(());
            }
            let time_left = next_redraw.saturating_duration_since(Instant::now());
            next = inputs.queue.recv_timeout(time_left).ok();
        }
    }
}

/// Handles one input. Returns whether to continue.
fn handle_input(
    state: &mut TopState,
    freshness: &mut Freshness,
    input: Input,
    now: Instant,
) -> bool {
    match input {
        Input::Answer(answer) => {
            freshness.members = Some(now);
            state.on_answer(answer.0, answer.1);
        }
        Input::Instances(instances) => {
            freshness.instances = Some(now);
            state.on_instances(&instances);
        }
        Input::Error(why) => state.on_error(why, now),
        Input::Details(name, details) => {
            // An error is shown itself, unless earlier details stay in its place.
            let keeps_old = details.is_err() && matches!(state.details(&name), Some(Ok(_)));
            if !keeps_old && state.open_member() == Some(&name) {
                freshness.details = Some(now);
            }
            state.on_details(name, details);
        }
        Input::Stream { is_open } => freshness.events = (!is_open).then_some(now),
        Input::Event(line) => state.on_event(*line),
        Input::Completeness(statement) => state.gaps.on_statement(statement),
        Input::Resized => {}
        Input::Key(key) => {
            if let Some(action) = keys::action(key, state.typing) {
                return state.on_action(action);
            }
        }
        Input::End => return false,
    }
    true
}

/// The terminal while the screen is shown. It is restored on drop, and by a hook on panics.
struct TerminalGuard(DefaultTerminal);

impl TerminalGuard {
    fn open() -> Result<Self, Failure> {
        ratatui::try_init().map(Self).map_err(|error| {
            // The terminal may have been changed before the error.
            let _ = ratatui::try_restore();
            Failure::Failed(format!("cannot use this terminal: {error}"))
        })
    }
}

impl Drop for TerminalGuard {
    fn drop(&mut self) {
        // If the terminal is gone, there is nothing to restore.
        let _ = self.0.show_cursor();
        let _ = ratatui::try_restore();
    }
}
