//! Operations of whole nodes over a transport: a join and a request.

use std::time::{Duration, Instant};

use swim_cluster::Node;
use swim_cluster::access::RateLimits;
use swim_transport::Transport;
use swim_wire::seal::{Keyring, Mode};

use super::workload::{Outcome, Workload, in_time, repeat};

/// Returns the name of a node, as in `swim_cluster::conformance`.
pub(super) fn name(number: u8) -> String {
    format!("n{number}")
}

/// Two nodes that run until they are dropped.
struct Pair {
    seed: Node,
    newcomer: Node,
}

impl Pair {
    async fn spawn<T: Transport>([one, other]: [T; 2], keys: Option<Keyring>) -> Outcome<Self> {
        // Requests in a loop are above the default limit of a member's datagrams.
        let builder = |number| {
            let builder = Node::builder().name(name(number)).rate_limits(RateLimits::NONE);
            match keys.clone() {
                Some(keys) => builder.seal(keys, Mode::Require),
                None => builder,
            }
        };
        let seed = builder(1).transport(one).spawn().await?;
        let newcomer = builder(2).transport(other).spawn().await?;
        Ok(Self { seed, newcomer })
    }

    async fn join(&self) -> Outcome<()> {
        self.newcomer.join(vec![self.seed.advertise_addr().to_string()]).await?;
        Ok(())
    }
}

/// Lets a new node join another new one, so the time includes the handshake of the transport. It
/// has the function that binds their transports.
pub(super) struct Join<B>(pub(super) B);

impl<T: Transport, B: AsyncFnMut() -> Outcome<[T; 2]>> Workload for Join<B> {
    /// A transport may keep its sockets for a moment after it was dropped.
    const PACE: Duration = Duration::from_millis(10);

    async fn run(&mut self, times: u64) -> Outcome<Duration> {
        let mut took = Duration::ZERO;
        for _ in 0..times {
            let join = async {
                let pair = Pair::spawn(self.0().await?, None).await?;
                let start = Instant::now();
                pair.join().await?;
                took += start.elapsed();
                pair.newcomer.abort().await;
                pair.seed.abort().await;
                Ok(())
            };
            in_time(join).await?;
        }
        Ok(took)
    }
}

/// Sends a request to another member, whose handler returns the payload.
pub(super) struct Request {
    pair: Pair,
    payload: Vec<u8>,
}

impl Request {
    pub(super) async fn new<T: Transport>(
        transports: [T; 2],
        keys: Option<Keyring>,
        len: usize,
    ) -> Outcome<Self> {
        let pair = Pair::spawn(transports, keys).await?;
        pair.seed.handle_requests("echo", async |request| Ok(request.payload().to_vec()));
        pair.join().await?;
        // The seed answers only once it has admitted the newcomer.
        let mut members = pair.seed.watch();
        members.wait_for(|members| members.get(pair.newcomer.name()).is_some()).await?;
        Ok(Self { pair, payload: vec![7; len] })
    }
}

impl Workload for Request {
    async fn run(&mut self, times: u64) -> Outcome<Duration> {
        let Self { pair: Pair { seed, newcomer }, payload } = &*self;
        let request = async || {
            let answer = newcomer.request(seed.name(), "echo", payload.clone()).await?;
            assert_eq!(answer.len(), payload.len());
            Ok(())
        };
        repeat(times, request).await
    }
}
