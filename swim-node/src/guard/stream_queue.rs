//! Decides which inbound streams are served. The host with the fewest open streams comes first, and
//! the last slots are reserved for hosts of members. Other streams wait unread. When too many wait,
//! the host with the most streams loses one, so a flooding host delays only itself.

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{self, AbortHandle};
use tokio::time::Instant;

use crate::driver::ingress::member_hosts::Hosts;
use crate::driver::ingress::rate_limit::{Rate, SourceLimits, network, source};

/// Streams that are served at a time.
const MAX_SERVED: usize = 64;
/// Maximum served streams of all unknown peers. The other slots are reserved for hosts of members.
const MAX_UNKNOWN: usize = 48;
/// Most served streams of one unknown peer.
const MAX_PER_UNKNOWN: usize = 16;
/// Most served streams of one host of members, which may run many members.
const MAX_PER_HOST: usize = 32;
/// How long a stream is served before it may be closed for another one. Most take milliseconds.
const MIN_SERVICE: Duration = Duration::from_secs(1);
/// Most streams that wait. Each costs a file descriptor and nothing else.
const MAX_WAITING: usize = 192;
/// When the queue is full, new streams wait in the kernel if the first stream in the queue has
/// waited for less than this, and no source has more than `FEW_STREAMS` in the queue.
const SHORT_WAIT: Duration = Duration::from_secs(1);
const FEW_STREAMS: usize = 16;
/// Maximum time that a stream waits. A request times out at its other end after twice that time.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum burst of streams from an unknown peer, in seconds of its rate.
const BURST: Duration = Duration::from_secs(5);

/// The host that a stream comes from.
#[derive(Debug, Clone, Copy)]
struct StreamHost {
    source: IpAddr,
    /// The network that one unknown peer may have to itself, such as an IPv6 site. For a host of
    /// members, it is the same as `source`.
    network: IpAddr,
    is_member: bool,
}

impl StreamHost {
    /// Returns the key that its streams are counted under. The network of a member may have the
    /// same address as the site of an unknown peer.
    fn group(self) -> (IpAddr, bool) {
        (self.network, self.is_member)
    }
}

/// The streams of a host's whole network, and those of the host alone.
type Share = (usize, usize);

/// The number of streams by network and by host.
#[derive(Debug, Default)]
struct Shares {
    networks: HashMap<(IpAddr, bool), usize>,
    sources: HashMap<IpAddr, usize>,
}

impl Shares {
    fn count(hosts: impl Iterator<Item = StreamHost>) -> Self {
        let mut shares = Self::default();
        for host in hosts {
            *shares.networks.entry(host.group()).or_default() += 1;
            *shares.sources.entry(host.source).or_default() += 1;
        }
        shares
    }

    fn of(&self, host: StreamHost) -> Share {
        let network = self.networks.get(&host.group()).copied().unwrap_or_default();
        let source = self.sources.get(&host.source).copied().unwrap_or_default();
        (network, source)
    }

    /// Returns whether `heavy` would still have at least as many streams as `light` after it gave
    /// one to `light`.
    fn can_give(&self, heavy: StreamHost, light: StreamHost) -> bool {
        let (heavy_network, heavy_source) = self.of(heavy);
        let (light_network, light_source) = self.of(light);
        if heavy.group() == light.group() {
            heavy_source > light_source + 1
        } else {
            heavy_network > light_network + 1
        }
    }
}

/// A stream that waits to be served.
#[derive(Debug)]
struct WaitingStream<S> {
    stream: S,
    from: SocketAddr,
    host: StreamHost,
    since: Instant,
}

/// A stream that a task serves.
#[derive(Debug)]
struct ServedStream {
    task: AbortHandle,
    host: StreamHost,
    since: Instant,
}

/// All inbound streams.
#[derive(Debug)]
pub(crate) struct StreamQueue<S> {
    served: Vec<ServedStream>,
    waiting: VecDeque<WaitingStream<S>>,
    /// Limits how many streams unknown peers open.
    unknown_rate: SourceLimits,
    member_hosts: Arc<Hosts>,
    /// Streams closed since the last [`take_closed`](Self::take_closed).
    closed: usize,
}

impl<S> StreamQueue<S> {
    /// An unknown peer may open `rate` streams a second; 0 is no limit.
    pub(crate) fn new(member_hosts: Arc<Hosts>, rate: u32) -> Self {
        Self {
            served: Vec::new(),
            waiting: VecDeque::new(),
            unknown_rate: SourceLimits::new(Rate::new(rate, BURST)),
            member_hosts,
            closed: 0,
        }
    }

    /// Returns whether to accept the next stream. When the queue is full, the stream stays in the
    /// kernel, but only while many hosts are served quickly. Otherwise streams of members could
    /// wait there unseen, because the kernel does not show which streams belong to members.
    pub(crate) fn has_room(&self, now: Instant) -> bool {
        let is_fast = self.waiting.front().is_some_and(|first| now - first.since < SHORT_WAIT);
        if self.waiting.len() < MAX_WAITING || !is_fast {
            return true;
        }
        let shares = Shares::count(self.waiting.iter().map(|stream| stream.host));
        shares.sources.into_values().any(|waiting| waiting > FEW_STREAMS)
    }

    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns how many streams were closed since the last call, served or not.
    pub(crate) fn take_closed(&mut self) -> usize {
        std::mem::take(&mut self.closed)
    }

    /// Adds an accepted stream. Serve what [`next`](Self::next) returns and call
    /// [`trim`](Self::trim) before the next one.
    pub(crate) fn add(&mut self, stream: S, from: SocketAddr, now: Instant) {
        let host = self.host_of(from);
        if host.is_member || self.unknown_rate.take(from.ip(), now) {
            self.waiting.push_back(WaitingStream { stream, from, host, since: now });
        } else {
            self.closed += 1;
        }
    }

    fn host_of(&self, from: SocketAddr) -> StreamHost {
        let source = source(from.ip());
        let is_member = self.member_hosts.has_member_near(from.ip());
        let network = if is_member { source } else { network(source) };
        StreamHost { source, network, is_member }
    }

    /// Closes the latest streams of the hosts with the most waiting ones, while too many wait.
    pub(crate) fn trim(&mut self) {
        while self.waiting.len() > MAX_WAITING {
            let shares = Shares::count(self.waiting.iter().map(|stream| stream.host));
            let waiting = self.waiting.iter().enumerate();
            let heaviest = waiting.max_by_key(|(position, stream)| {
                (shares.of(stream.host), !stream.host.is_member, *position)
            });
            if let Some((position, _)) = heaviest {
                self.waiting.remove(position);
            }
            self.closed += 1;
        }
    }

    /// Returns the next stream to serve, if a slot is free. Pass its task to
    /// [`serve`](Self::serve).
    pub(crate) fn next(&mut self, now: Instant) -> Option<(S, SocketAddr)> {
        while self.waiting.front().is_some_and(|first| now - first.since >= WAIT_TIMEOUT) {
            self.waiting.pop_front();
            self.closed += 1;
        }
        let shares = Shares::count(self.served.iter().map(|stream| stream.host));
        let mut candidates = Vec::new();
        candidates.extend(self.first_waiting(true, &shares));
        candidates.extend(self.first_waiting(false, &shares));
        candidates.sort_by_key(|&(share, position, _)| (share, position));
        for &(_, position, host) in &candidates {
            if self.has_free_slot(host.is_member) {
                return self.take_waiting(position);
            }
        }
        for &(_, position, host) in &candidates {
            if self.close_served(host, &shares, now) {
                return self.take_waiting(position);
            }
        }
        None
    }

    /// Finds the waiting stream whose host has the fewest served ones, among members or unknown
    /// peers. Returns the host's share, the position in the queue and the host.
    fn first_waiting(
        &self,
        is_member: bool,
        shares: &Shares,
    ) -> Option<(Share, usize, StreamHost)> {
        let most = if is_member { MAX_PER_HOST } else { MAX_PER_UNKNOWN };
        let waiting = self.waiting.iter().enumerate();
        waiting
            .filter(|(_, stream)| stream.host.is_member == is_member)
            .map(|(position, stream)| (shares.of(stream.host), position, stream.host))
            .filter(|((_, of_host), ..)| *of_host < most)
            .min_by_key(|&(share, position, _)| (share, position))
    }

    fn take_waiting(&mut self, position: usize) -> Option<(S, SocketAddr)> {
        let next = self.waiting.remove(position)?;
        Some((next.stream, next.from))
    }

    fn has_free_slot(&self, is_member: bool) -> bool {
        self.served.len() < MAX_SERVED && (is_member || !self.has_many_unknown())
    }

    fn has_many_unknown(&self) -> bool {
        self.served.iter().filter(|stream| !stream.host.is_member).count() >= MAX_UNKNOWN
    }

    /// Closes the oldest stream of the host with the most served ones, unless `newcomer` would then
    /// have more than that host. Returns whether a stream was closed.
    fn close_served(&mut self, newcomer: StreamHost, shares: &Shares, now: Instant) -> bool {
        let only_unknown = !newcomer.is_member && self.has_many_unknown();
        let can_close = |stream: &ServedStream| {
            now - stream.since >= MIN_SERVICE && !(only_unknown && stream.host.is_member)
        };
        let served = self.served.iter().enumerate().filter(|(_, stream)| can_close(stream));
        let heaviest =
            served.max_by_key(|(_, stream)| (shares.of(stream.host), Reverse(stream.since)));
        let Some((position, stream)) = heaviest else { return false };
        if !shares.can_give(stream.host, newcomer) {
            return false;
        }
        self.served.swap_remove(position).task.abort();
        self.closed += 1;
        true
    }

    /// Adds the task that serves a stream.
    pub(crate) fn serve(&mut self, task: AbortHandle, from: SocketAddr, now: Instant) {
        let host = self.host_of(from);
        self.served.push(ServedStream { task, host, since: now });
    }

    /// Removes a task that has ended.
    pub(crate) fn finish(&mut self, task: task::Id) {
        self.served.retain(|served| served.task.id() != task);
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const MEMBER: u8 = 1;

    fn addr(host: u8, port: u16) -> SocketAddr {
        ([10, 0, 0, host], port).into()
    }

    /// Returns an address in an IPv6 site. Each `port` stands for a network of the site.
    fn site_addr(site: u16, port: u16) -> SocketAddr {
        ([0xfd00, 0, site, port, 0, 0, 0, 1], 1).into()
    }

    /// Creates a queue without a rate limit. A member has host 1, and streams are numbers.
    fn new_queue() -> StreamQueue<u16> {
        queue_with_rate(0)
    }

    fn queue_with_rate(a_second: u32) -> StreamQueue<u16> {
        let hosts = Arc::new(Hosts::default());
        hosts.move_member(None, Some(addr(MEMBER, 7946).ip()));
        StreamQueue::new(hosts, a_second)
    }

    /// Opens `count` streams from a host. Returns how many streams are closed.
    fn open_streams(queue: &mut StreamQueue<u16>, host: u8, count: u16) -> usize {
        open_from(queue, host.into(), (0..count).map(|port| addr(host, port)))
    }

    fn open_from(
        queue: &mut StreamQueue<u16>,
        stream: u16,
        from: impl Iterator<Item = SocketAddr>,
    ) -> usize {
        for from in from {
            queue.add(stream, from, Instant::now());
            queue.trim();
        }
        queue.take_closed()
    }

    /// Opens `count` streams from each host. None is closed.
    fn open_from_each(queue: &mut StreamQueue<u16>, hosts: Range<u8>, count: u16) {
        assert_eq!(hosts.map(|host| open_streams(queue, host, count)).sum::<usize>(), 0);
    }

    /// Serves streams until no slot is free. Returns their numbers.
    fn serve(queue: &mut StreamQueue<u16>) -> Vec<u16> {
        let mut served = Vec::new();
        while let Some((stream, from)) = queue.next(Instant::now()) {
            // This task never ends by itself.
            let task = tokio::spawn(std::future::pending::<()>());
            queue.serve(task.abort_handle(), from, Instant::now());
            served.push(stream);
        }
        served
    }

    fn waiting(queue: &StreamQueue<u16>) -> Vec<u16> {
        queue.waiting.iter().map(|waiting| waiting.stream).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn unknown_peer_gets_quarter_and_member_host_half() {
        let mut queue = new_queue();
        open_streams(&mut queue, 2, 60);
        open_streams(&mut queue, MEMBER, 60);
        let served = serve(&mut queue);
        let of = |host| served.iter().filter(|served| **served == host).count();
        assert_eq!((of(2), of(MEMBER.into())), (MAX_PER_UNKNOWN, MAX_PER_HOST));
    }

    #[tokio::test(start_paused = true)]
    async fn last_slots_are_reserved_for_members() {
        let mut queue = new_queue();
        open_from_each(&mut queue, 2..40, 4);
        assert_eq!(serve(&mut queue).len(), MAX_UNKNOWN);
        open_streams(&mut queue, MEMBER, 60);
        assert_eq!(serve(&mut queue), [u16::from(MEMBER); MAX_SERVED - MAX_UNKNOWN]);
        assert!(queue.next(Instant::now()).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn free_slot_goes_to_host_with_fewest_streams() {
        let mut queue = new_queue();
        open_from_each(&mut queue, 2..6, 30);
        assert_eq!(serve(&mut queue).len(), MAX_UNKNOWN);
        open_streams(&mut queue, 9, 1);
        let done = queue.served[0].task.id();
        queue.finish(done);
        assert_eq!(serve(&mut queue), [9]);
    }

    #[tokio::test(start_paused = true)]
    async fn host_that_fills_queue_loses_streams() {
        let mut queue = new_queue();
        assert_eq!(open_streams(&mut queue, 2, 1_000), 1_000 - MAX_WAITING);
        assert_eq!(open_streams(&mut queue, 3, 1) + open_streams(&mut queue, MEMBER, 1), 2);
        let waiting = waiting(&queue);
        assert_eq!(waiting.len(), MAX_WAITING);
        assert_eq!(waiting[MAX_WAITING - 2..], [3, MEMBER.into()]);
    }

    #[tokio::test(start_paused = true)]
    async fn flooding_member_host_delays_only_itself() {
        let mut queue = new_queue();
        open_streams(&mut queue, MEMBER, 1_000);
        assert_eq!(serve(&mut queue).len(), MAX_PER_HOST);
        open_streams(&mut queue, MEMBER, 1_000);
        assert_eq!(waiting(&queue).len(), MAX_WAITING);
        // No stream is closed before the search for a free slot.
        queue.add(2, addr(2, 1), Instant::now());
        assert_eq!(serve(&mut queue), [2]);
        queue.trim();
        assert_eq!(queue.take_closed(), 0);
        // Without a free slot, the flooding host loses waiting streams.
        for host in 40..71 {
            open_streams(&mut queue, host, 1);
            assert_eq!(serve(&mut queue), [u16::from(host)]);
        }
        assert_eq!(queue.served.len(), MAX_SERVED);
        open_streams(&mut queue, MEMBER, 1_000);
        assert_eq!(open_streams(&mut queue, 3, 1), 1);
        assert!(waiting(&queue).contains(&3));
    }

    #[tokio::test(start_paused = true)]
    async fn host_with_most_streams_yields_after_minimum() {
        let mut queue = new_queue();
        // Three hosts flood, and one of them has members.
        open_streams(&mut queue, MEMBER, 60);
        open_streams(&mut queue, 2, 60);
        open_streams(&mut queue, 3, 60);
        assert_eq!(serve(&mut queue).len(), MAX_SERVED);
        open_streams(&mut queue, 4, 60);
        assert!(serve(&mut queue).is_empty(), "each stream has a second");
        tokio::time::advance(MIN_SERVICE).await;
        let served = serve(&mut queue);
        assert_eq!(served, [4; MAX_PER_UNKNOWN]);
        assert_eq!(queue.take_closed(), served.len());
        let shares = Shares::count(queue.served.iter().map(|one| one.host));
        assert_eq!(shares.sources.values().sum::<usize>(), MAX_SERVED);
        assert!(shares.sources.values().all(|has| *has == MAX_PER_UNKNOWN), "{shares:?}");
        assert!(serve(&mut queue).is_empty(), "no host yields to one with as many streams");
    }

    #[tokio::test(start_paused = true)]
    async fn unknown_peers_cannot_take_reserved_slots() {
        let mut queue = new_queue();
        open_from_each(&mut queue, 2..50, 1);
        open_streams(&mut queue, MEMBER, 60);
        assert_eq!(serve(&mut queue).len(), MAX_SERVED);
        tokio::time::advance(MIN_SERVICE).await;
        open_from_each(&mut queue, 50..90, 1);
        assert!(serve(&mut queue).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn ipv6_site_counts_as_one_host() {
        let mut queue = new_queue();
        // Each host of the site has one slot, or waits.
        open_from(&mut queue, 6, (0..1_000).map(|host| site_addr(7, host)));
        assert_eq!(serve(&mut queue).len(), MAX_UNKNOWN);
        assert_eq!(open_streams(&mut queue, 2, 1), 0);
        open_from(&mut queue, 6, (1_000..2_000).map(|host| site_addr(7, host)));
        assert!(waiting(&queue).contains(&2));
        tokio::time::advance(MIN_SERVICE).await;
        assert_eq!(serve(&mut queue), [2]);
        // Three hosts of the site take all slots.
        let mut queue = queue_with_rate(0);
        for host in 0..3 {
            open_from(&mut queue, 6, (0..30).map(|_| site_addr(7, host)));
        }
        assert_eq!(serve(&mut queue).len(), MAX_UNKNOWN);
        open_from(&mut queue, 7, [site_addr(7, 9)].into_iter());
        tokio::time::advance(MIN_SERVICE).await;
        assert_eq!(serve(&mut queue), [7]);
    }

    #[tokio::test(start_paused = true)]
    async fn member_is_counted_apart_from_its_site() {
        let mut queue = new_queue();
        // The first network of a site has the same address as the site.
        let [member, other] = [site_addr(7, 0), addr(3, 1)];
        [member, other].iter().for_each(|at| queue.member_hosts.move_member(None, Some(at.ip())));
        open_from(&mut queue, 6, [member].into_iter());
        assert_eq!(serve(&mut queue), [6]);
        tokio::time::advance(Duration::from_millis(1)).await;
        open_from(&mut queue, 7, (1..=48).map(|host| site_addr(7, host)));
        open_streams(&mut queue, MEMBER, 15);
        assert_eq!(serve(&mut queue).len(), MAX_SERVED - 1);
        tokio::time::advance(MIN_SERVICE).await;
        open_from(&mut queue, 3, [other].into_iter());
        assert_eq!(serve(&mut queue), [3]);
        assert!(queue.served.iter().any(|one| one.host.source == source(member.ip())));
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_streams_time_out() {
        let mut queue = new_queue();
        open_from_each(&mut queue, 2..8, 10);
        assert_eq!(serve(&mut queue).len(), MAX_UNKNOWN);
        tokio::time::advance(WAIT_TIMEOUT).await;
        // The other ends have timed out.
        let done = queue.served[0].task.id();
        queue.finish(done);
        assert!(serve(&mut queue).is_empty());
        assert_eq!(queue.take_closed(), 12);
        assert!(!queue.has_waiting());
    }

    #[tokio::test(start_paused = true)]
    async fn fast_queue_leaves_streams_in_kernel() {
        let mut queue = new_queue();
        open_from_each(&mut queue, 2..100, 1);
        assert_eq!(serve(&mut queue).len(), MAX_UNKNOWN);
        assert!(queue.has_room(Instant::now()));
        let rest = (MAX_WAITING - queue.waiting.len()) as u16;
        assert_eq!(open_from(&mut queue, 6, (0..rest).map(|site| site_addr(site, 1))), 0);
        assert!(!queue.has_room(Instant::now()));
        tokio::time::advance(SHORT_WAIT).await;
        assert!(queue.has_room(Instant::now()), "a slow queue may hide members in the kernel");
        // A single host with many waiting streams does not stop the queue either.
        let mut queue = queue_with_rate(0);
        open_from_each(&mut queue, 2..152, 1);
        open_streams(&mut queue, 200, 60);
        assert_eq!(queue.waiting.len(), MAX_WAITING);
        assert!(queue.has_room(Instant::now()));
    }

    #[tokio::test(start_paused = true)]
    async fn only_unknown_peers_are_rate_limited() {
        let mut queue = queue_with_rate(20);
        assert_eq!(open_streams(&mut queue, 2, 150), 49);
        assert_eq!(serve(&mut queue).len(), MAX_PER_UNKNOWN);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(open_streams(&mut queue, 2, 150), 130);
        let mut queue = queue_with_rate(20);
        assert_eq!(open_streams(&mut queue, MEMBER, 150), 0);
        // Streams of members do not count against the rate of unknown peers.
        open_streams(&mut queue, MEMBER, 3_000);
        open_streams(&mut queue, 2, 1);
        assert!(waiting(&queue).contains(&2));
    }
}
