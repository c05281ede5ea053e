//! Waits for the next input of the driver.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::BytesMut;
use swim_transport::Transport;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::calls::command::Command;
use crate::driver::dyn_transport::Erased;
use crate::driver::input::Input;
use crate::driver::timer::Timer;

/// First and longest pause after an error of the transport itself.
const ERROR_PAUSES: [Duration; 2] = [Duration::from_millis(20), Duration::from_secs(1)];

/// Receives datagrams, with pauses while the transport fails.
pub(crate) struct DatagramReceiver<T> {
    transport: Arc<Erased<T>>,
    pause: Duration,
    resume_at: Option<Instant>,
}

impl<T: Transport> DatagramReceiver<T> {
    pub(crate) fn new(transport: Arc<Erased<T>>) -> Self {
        Self { transport, pause: ERROR_PAUSES[0], resume_at: None }
    }

    /// Waits for the next datagram. Cancel safe.
    pub(crate) async fn next(&mut self, datagram: &mut BytesMut) -> io::Result<SocketAddr> {
        if let Some(resume_at) = self.resume_at {
            sleep_until(resume_at).await;
        }
        let received = self.transport.0.recv_from(datagram).await;
        if received.is_ok() {
            self.pause = ERROR_PAUSES[0];
            self.resume_at = None;
        } else {
            self.resume_at = Some(Instant::now() + self.pause);
            self.pause = (self.pause * 2).min(ERROR_PAUSES[1]);
        }
        received
    }

    /// Returns the next datagram if it is there already.
    pub(crate) async fn try_next(
        &mut self,
        datagram: &mut BytesMut,
    ) -> Option<io::Result<SocketAddr>> {
        let mut next = pin!(self.next(datagram));
        poll_fn(|cx| match next.as_mut().poll(cx) {
            Poll::Ready(received) => Poll::Ready(Some(received)),
            Poll::Pending => Poll::Ready(None),
        })
        .await
    }
}

/// The reason why the driver wakes up.
pub(crate) enum Wake {
    Datagram(io::Result<SocketAddr>),
    Input(Input),
    /// `None` means that the last handle was dropped.
    Command(Option<Command>),
    Timeout,
}

/// The inputs that other tasks send, and the task that accepts streams.
pub(crate) struct Channels {
    pub(crate) inputs: mpsc::Receiver<Input>,
    pub(crate) commands: mpsc::Receiver<Command>,
    pub(crate) accepting: JoinHandle<()>,
    /// The source that was polled last.
    turn: u8,
}

impl Channels {
    pub(crate) fn new(
        inputs: mpsc::Receiver<Input>,
        commands: mpsc::Receiver<Command>,
        accepting: JoinHandle<()>,
    ) -> Self {
        Self { inputs, commands, accepting, turn: 0 }
    }

    /// Polls the sources in turn, so that none can starve another. `select!` would begin at a
    /// random one, and equal seeds would not give equal runs.
    fn poll(
        &mut self,
        cx: &mut Context<'_>,
        mut datagram: Pin<&mut dyn Future<Output = io::Result<SocketAddr>>>,
        timer: &mut Timer,
        deadline: Instant,
    ) -> Poll<Wake> {
        for _ in 0..4 {
            self.turn = (self.turn + 1) % 4;
            let wake = match self.turn {
                0 => datagram.as_mut().poll(cx).map(Wake::Datagram),
                // The driver itself has a sender, so the channel does not end.
                1 => {
                    self.inputs.poll_recv(cx).map(|it| it.map_or(Wake::Command(None), Wake::Input))
                }
                2 => self.commands.poll_recv(cx).map(Wake::Command),
                _ => timer.poll(cx, deadline).map(|()| Wake::Timeout),
            };
            if wake.is_ready() {
                return wake;
            }
        }
        Poll::Pending
    }
}

/// Where the driver's inputs come from.
pub(crate) struct Sources<T> {
    pub(crate) receiver: DatagramReceiver<T>,
    pub(crate) channels: Channels,
}

impl<T: Transport> Sources<T> {
    pub(super) async fn next(
        &mut self,
        datagram: &mut BytesMut,
        timer: &mut Timer,
        deadline: Instant,
    ) -> Wake {
        let mut received = pin!(self.receiver.next(datagram));
        poll_fn(|cx| self.channels.poll(cx, received.as_mut(), timer, deadline)).await
    }
}
