//! A driver that adds as little as it can to foca: one task, one timer of Tokio, and no channel.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use foca::{Config, Foca, Notification, PostcardCodec, Runtime, Timer};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep_until};

use crate::Outcome;

/// After a timer that is this late, the next ones count from the present. Otherwise a probe would
/// have no time left for its ack.
const LATE: Duration = Duration::from_millis(200);

struct Driver {
    socket: UdpSocket,
    timers: BinaryHeap<Reverse<(Instant, Timer<SocketAddr>)>>,
    /// The time of the present input. For a timer it is the deadline, so that periodic timers do
    /// not drift apart, and share their wake-ups.
    now: Instant,
    members: usize,
}

impl Runtime<SocketAddr> for Driver {
    fn notify(&mut self, notification: Notification<'_, SocketAddr>) {
        match notification {
            Notification::MemberUp(_) => self.members += 1,
            Notification::MemberDown(_) => self.members -= 1,
            _ => return,
        }
        println!("{}", self.members);
    }

    fn send_to(&mut self, to: SocketAddr, data: &[u8]) {
        // An error is a lost datagram.
        let _ = self.socket.try_send_to(data, to);
    }

    fn submit_after(&mut self, timer: Timer<SocketAddr>, after: Duration) {
        self.timers.push(Reverse((self.now + after, timer)));
    }
}

pub(crate) async fn run(bind: SocketAddr, seed: SocketAddr, config: Config) -> Outcome {
    let socket = UdpSocket::bind(bind).await?;
    socket.writable().await?;
    let mut datagram = vec![0; config.max_packet_size.get()];
    let mut driver = Driver { socket, timers: BinaryHeap::new(), now: Instant::now(), members: 1 };
    let random = SmallRng::seed_from_u64(std::process::id().into());
    let mut foca = Foca::new(bind, config, random, PostcardCodec);
    println!("{}", driver.members);
    if bind != seed {
        foca.announce(seed, &mut driver)?;
    }
    let mut sleep = pin!(sleep_until(driver.now));
    loop {
        let due = driver.timers.peek().map(|Reverse((due, _))| *due);
        if let Some(due) = due.filter(|due| *due != sleep.deadline()) {
            sleep.as_mut().reset(due);
        }
        tokio::select! {
            biased;
            received = driver.socket.recv(&mut datagram) => {
                driver.now = Instant::now();
                foca.handle_data(&datagram[..received?], &mut driver)?;
            }
            () = &mut sleep, if due.is_some() => {
                let Reverse((due, timer)) = driver.timers.pop().expect("a timer is due");
                driver.now = if due.elapsed() < LATE { due } else { Instant::now() };
                foca.handle_timer(timer, &mut driver)?;
            }
        }
    }
}
