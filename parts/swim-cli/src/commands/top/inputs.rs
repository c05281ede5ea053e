//! Reads the inputs of `swim top`: answers, events, keys and signals. Each source has a thread, and
//! all share one bounded queue. The threads end with the process.

use std::sync::mpsc::{
    Receiver, RecvTimeoutError, SendError, Sender, SyncSender, channel, sync_channel,
};
use std::thread;
use std::time::{Duration, Instant};

use ratatui::crossterm::event::{self, Event, KeyEvent};
use ratatui::crossterm::terminal::disable_raw_mode;
use swim_admin::archive::completeness::CompletenessBody;
use swim_admin::routes::events::MAX_SINCE_MS;
use swim_admin::routes::info::InfoBody;
use swim_admin::routes::members::MembersBody;
use swim_cluster::EventStream;

use crate::client::{Client, Lines};
use crate::commands::event_line::{EventLine, history_end};
use crate::commands::info;
use crate::commands::top::state::MemberDetails;
use crate::output::failure::{Failure, cannot};
use crate::output::instance::InstanceText;
use crate::signals::{Hangups, Signals};

/// Time between two requests to the agent.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a request, as a multiple of its duration. Requests take longer in a huge cluster.
const PAUSE_FACTOR: u32 = 4;
/// A longer pause would let the data become old.
const MAX_PAUSE: Duration = Duration::from_secs(3);
/// Number of past events of each type to request.
const BACKLOG: u16 = EventStream::KEPT as u16;
/// Time limit for restoring the terminal after a signal.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of waiting inputs. When the queue is full, the agent's stream is delayed and
/// later reports the number of missed events.
const QUEUE_SIZE: usize = 1024;

/// An input of the screen.
pub(crate) enum Input {
    /// The agent answered.
    Answer(Box<(InfoBody, MembersBody)>),
    /// The instances of all services.
    #[cfg_attr(not(feature = "catalog"), expect(dead_code, reason = "none are requested"))]
    Instances(Vec<InstanceText>),
    /// The agent did not answer.
    Error(String),
    /// The details of the member with this name, or the error.
    Details(String, MemberDetails),
    Event(Box<EventLine>),
    /// From when the events are complete, or `None` if that is no longer known.
    Completeness(Option<CompletenessBody>),
    /// The stream of events has opened or ended.
    Stream {
        is_open: bool,
    },
    Key(KeyEvent),
    /// The size of the terminal has changed.
    Resized,
    /// A signal arrived, or no more keys can be read.
    End,
}

/// The inputs of the screen, and the member whose details are requested.
pub(crate) struct Inputs {
    pub(crate) queue: Receiver<Input>,
    /// Takes the name of the member whose details are shown, or `None`.
    pub(crate) open_member: Sender<Option<String>>,
}

/// Starts the threads that read the inputs.
pub(crate) fn start(client: Client) -> Result<Inputs, Failure> {
    let (sender, queue) = sync_channel(QUEUE_SIZE);
    let (open_member, open_members) = channel();

    let state_client = client.clone();
    let inputs = sender.clone();
    spawn("state", move || while forward_state(&state_client, &inputs).is_ok() {})?;

    #[cfg(feature = "catalog")]
    {
        let (client, inputs) = (client.clone(), sender.clone());
        spawn("services", move || while forward_instances(&client, &inputs).is_ok() {})?;
    }

    let details_client = client.clone();
    let inputs = sender.clone();
    spawn("details", move || poll_details(&details_client, &open_members, &inputs))?;

    let inputs = sender.clone();
    spawn("events", move || {
        let mut last_id = None;
        while forward_events(&client, &mut last_id, &inputs).is_ok() {
            thread::sleep(POLL_INTERVAL);
        }
    })?;

    let inputs = sender.clone();
    spawn("keys", move || while inputs.send(read_terminal()).is_ok() {})?;

    handle_signals(sender)?;
    Ok(Inputs { queue, open_member })
}

fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> Result<(), Failure> {
    let thread = thread::Builder::new().name(name.to_owned()).spawn(run);
    thread.map(drop).map_err(cannot("start a thread"))
}

/// Forwards the state of the agent, then pauses.
fn forward_state(client: &Client, inputs: &SyncSender<Input>) -> Result<(), SendError<Input>> {
    let start = Instant::now();
    inputs.send(match request_state(client) {
        Ok(answer) => Input::Answer(answer),
        Err(failure) => Input::Error(error_text(failure)),
    })?;
    pause_after(start);
    Ok(())
}

fn pause_after(start: Instant) {
    thread::sleep((start.elapsed() * PAUSE_FACTOR).clamp(POLL_INTERVAL, MAX_PAUSE));
}

/// Forwards the instances of all services, then pauses.
#[cfg(feature = "catalog")]
fn forward_instances(client: &Client, inputs: &SyncSender<Input>) -> Result<(), SendError<Input>> {
    let start = Instant::now();
    // The agent may have no catalog. If it stops answering, the screen marks the instances as old.
    if let Ok(body) = client.get("/v1/services", &[]).and_then(|body| body.parse()) {
        inputs.send(Input::Instances(InstanceText::of_services(
            &body,
            crate::output::cause::Reader::Person,
        )))?;
    }
    pause_after(start);
    Ok(())
}

/// Requests the state of the agent and its members.
pub(crate) fn request_state(client: &Client) -> Result<Box<(InfoBody, MembersBody)>, Failure> {
    let info = client.get("/v1/info", &[])?.parse()?;
    let members = client.get("/v1/members", &[])?.parse()?;
    Ok(Box::new((info, members)))
}

/// Requests the details of the shown member, immediately and then every second, until the receiver
/// is dropped.
fn poll_details(
    client: &Client,
    open_members: &Receiver<Option<String>>,
    inputs: &SyncSender<Input>,
) {
    let mut open_member: Option<String> = None;
    loop {
        match open_members.recv_timeout(POLL_INTERVAL) {
            Ok(name) => open_member = name,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        let Some(name) = &open_member else { continue };
        let answer = client.get(&info::path(name), &[]);
        let details = answer.and_then(|body| body.parse().map(Box::new)).map_err(error_text);
        if inputs.send(Input::Details(name.clone(), details)).is_err() {
            return;
        }
    }
}

/// Returns the error without the address, because the header shows the address.
fn error_text(failure: Failure) -> String {
    match failure {
        Failure::Unreachable { why, .. } => why,
        other => other.to_string(),
    }
}

/// Forwards events until the stream ends. The stream starts after the event with the ID `last_id`.
///
/// # Errors
/// The receiver was dropped.
fn forward_events(
    client: &Client,
    last_id: &mut Option<String>,
    inputs: &SyncSender<Input>,
) -> Result<(), SendError<Input>> {
    let query = [
        ("backlog", BACKLOG.to_string()),
        ("services", true.to_string()),
        ("since_ms", MAX_SINCE_MS.to_string()),
    ];
    let open = |query| client.get_lines("/v1/events", query, last_id.as_deref());
    let lines = match open(&query) {
        // An older agent refuses `since_ms`.
        Err(Failure::Failed(_)) => open(&query[..2]),
        other => other,
    };
    let Ok(lines) = lines else { return Ok(()) };
    inputs.send(Input::Completeness(None))?;
    inputs.send(Input::Stream { is_open: true })?;
    forward_lines(lines, last_id, inputs)?;
    inputs.send(Input::Stream { is_open: false })
}

fn forward_lines(
    lines: impl Lines,
    last_id: &mut Option<String>,
    inputs: &SyncSender<Input>,
) -> Result<(), SendError<Input>> {
    let mut data = None;
    let mut id = None;
    for line in lines.map_while(Result::ok) {
        match line.split_once(':') {
            Some(("data", text)) => data = Some(text.trim_start().to_owned()),
            Some(("id", text)) => id = Some(text.trim_start().to_owned()),
            Some(_) => {}
            // An empty line ends an event. An event that was cut off is sent again.
            None => {
                let data = data.take();
                if let Some(end) = data.as_deref().and_then(history_end) {
                    inputs.send(Input::Completeness(Some(end.complete)))?;
                } else if let Some(data) = data {
                    let line = EventLine::parse(&data).unwrap_or_else(|why| {
                        EventLine::new(
                            None,
                            "error",
                            crate::output::printable(&why.to_string()).into(),
                        )
                    });
                    inputs.send(Input::Event(Box::new(line)))?;
                }
                if id.is_some() {
                    *last_id = id.take();
                }
            }
        }
    }
    Ok(())
}

/// Waits for a key, or for another event of the terminal that changes the screen.
fn read_terminal() -> Input {
    loop {
        match event::read() {
            Ok(Event::Key(key)) => return Input::Key(key),
            Ok(Event::Resize(..)) => return Input::Resized,
            Ok(_) => {}
            Err(_) => return Input::End,
        }
    }
}

/// Handles the signals that end the process, so that the terminal is restored first.
fn handle_signals(inputs: SyncSender<Input>) -> Result<(), Failure> {
    let failed = cannot("handle signals");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(failed)?;
    let context = runtime.enter();
    let mut signals = Signals::new().map_err(failed)?;
    let mut hangups = Hangups::new().map_err(failed)?;
    drop(context);
    spawn("signals", move || {
        runtime.block_on(async {
            tokio::select! {
                _ = signals.next() => {}
                () = hangups.next() => {}
            }
        });
        // An error means that the screen has ended already, or that the queue is full.
        let _ = inputs.try_send(Input::End);
        thread::sleep(RESTORE_TIMEOUT);
        // A blocked terminal prevents the screen from being restored, but must not keep the process
        // running.
        let _ = disable_raw_mode();
        std::process::exit(0);
    })
}
