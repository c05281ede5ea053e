//! Notices when the host loses the address of the node, and finds a new one if the node may choose.
//!
//! An address that the node has chosen is provisional until a member on another host has reached it
//! there. Until then the node follows the route to its seeds, and afterwards only a loss moves it.
//!
//! Only an address that the host had at the start is watched. An advertised address may belong to a
//! NAT gateway. While the process is short of sockets, the last result holds.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use swim_transport::Shortage;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::Members;
use crate::access::Subnet;
use crate::address::advertised;
use crate::address::choice::{self, Facts, Occasion, Provisional, may_be_elsewhere};
use crate::address::host::{Host, has_address};
use crate::address::network_changes::NetworkChanges;
use crate::discovery::announcement::Discovery;
use crate::discovery::{Announcement, Lookup, Resolver};
use crate::driver::input::{AddressChange, Input};
use crate::driver::rebind::Rebind;

const LOG_TARGET: &str = "swim_cluster::driver::address_watch";
/// Pause between two checks. A member must be back within the tolerated pause.
const INTERVAL: Duration = Duration::from_millis(500);
/// Pause between two checks while the kernel reports no change. They show a shortage of sockets
/// before other work fails.
const QUIET_INTERVAL: Duration = Duration::from_secs(5);
/// Pause between two lookups of the seeds, while no member has a route.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(3);
/// Number of members whose routes show the new address.
const ROUTED_MEMBERS: usize = 8;

/// The addresses of a node, and the settings from which it has chosen them.
pub(crate) struct AddressWatch {
    pub(crate) bound: SocketAddr,
    pub(crate) advertised: SocketAddr,
    pub(crate) is_bind_given: bool,
    pub(crate) advertise: Option<String>,
    pub(crate) seeds: watch::Receiver<Vec<String>>,
    /// The lookups from which the first address was chosen.
    pub(crate) found_seeds: Vec<Lookup>,
    pub(crate) allow: Vec<Subnet>,
    pub(crate) resolver: Resolver,
    pub(crate) discovery: Discovery,
    pub(crate) rebind: Rebind,
    /// Without the I/O of the runtime, the node cannot wait for reports of the kernel.
    pub(crate) has_io: bool,
}

/// The results of the checks of an address so far.
struct Findings {
    /// The addresses of the seeds, while the address of the node is provisional.
    followed_seeds: Option<watch::Receiver<Vec<Lookup>>>,
    first_ip: IpAddr,
    /// Whether a check has ever found the address on this host.
    was_local: bool,
    is_lost: bool,
    /// Set from the first loss on. The node then follows the route to these peers, because the
    /// first new address may be that of another interface.
    peers: Option<Vec<SocketAddr>>,
    last_lookup: Instant,
    /// Why the node could not move the last time.
    last_error: String,
}

impl Findings {
    /// Returns whether only a change of the host's network can give a check another result.
    fn is_settled(&self) -> bool {
        !self.is_lost && self.followed_seeds.is_none() && self.peers.is_none()
    }
}

/// Waits for the next check, and skips those before a `change`. A check at the moment of a change
/// would move the node whenever its address is removed and added again.
async fn skip_checks_until(change: impl Future<Output = ()>) {
    let start = Instant::now();
    if timeout(QUIET_INTERVAL, change).await.is_ok() {
        let since_skipped_check = start.elapsed().as_millis() % INTERVAL.as_millis();
        sleep(INTERVAL - Duration::from_millis(since_skipped_check as u64)).await;
    }
}

impl AddressWatch {
    /// Returns the address that the host must have.
    fn watched(&self) -> SocketAddr {
        if self.bound.ip().is_unspecified() { self.advertised } else { self.bound }
    }

    /// Returns false if the address is fixed, or is none of the host's.
    pub(crate) fn is_needed(&self) -> bool {
        let ip = self.watched().ip();
        self.starts_provisional()
            || (!ip.to_canonical().is_loopback() && has_address(ip) != Ok(false))
    }

    /// Returns whether the node has chosen the watched address itself.
    pub(crate) fn starts_provisional(&self) -> bool {
        self.can_move() && !(self.bound.ip().is_unspecified() && self.advertise.is_some())
    }

    /// Returns false if the user has named the watched address.
    fn can_move(&self) -> bool {
        let literal = self.advertise.as_deref().and_then(advertised::literal);
        let is_advertised = literal.is_some_and(|it| it.ip() == self.watched().ip());
        !is_advertised && (!self.is_bind_given || self.bound.ip().is_unspecified())
    }

    /// Reports the changes of the address to the driver. Runs as long as the driver.
    pub(crate) async fn run(
        mut self,
        followed_seeds: Option<watch::Receiver<Vec<Lookup>>>,
        members: watch::Receiver<Members>,
        to: mpsc::Sender<Input>,
    ) {
        let mut found = Findings {
            followed_seeds,
            first_ip: self.watched().ip(),
            was_local: has_address(self.watched().ip()) == Ok(true),
            is_lost: false,
            peers: None,
            last_lookup: Instant::now(),
            last_error: String::new(),
        };
        let mut changes = NetworkChanges::default();
        let mut is_settled = false;
        loop {
            // No check can move a node from loopback before it has a remote seed.
            if self.bound.ip().is_loopback()
                && let Some(seeds) = &mut found.followed_seeds
                && seeds.wait_for(|seeds| seeds.iter().any(may_be_elsewhere)).await.is_err()
            {
                return;
            }
            if is_settled && self.has_io {
                skip_checks_until(changes.next()).await;
            } else {
                sleep(INTERVAL).await;
            }
            let checked = self.check(&mut found, &members, &to).await;
            is_settled = checked.is_ok() && found.is_settled();
            if let Err(shortage) = checked {
                self.resolver.shortages.note(shortage);
            }
        }
    }

    async fn check(
        &mut self,
        found: &mut Findings,
        members: &watch::Receiver<Members>,
        to: &mpsc::Sender<Input>,
    ) -> Result<(), Shortage> {
        let watched = self.watched();
        let is_local = has_address(watched.ip())?;
        found.was_local |= is_local;
        if found.was_local && found.is_lost == is_local {
            found.is_lost = !is_local;
            self.log_turn(found.is_lost);
            let change = AddressChange::Lost(found.is_lost.then_some(watched));
            // An error means that the driver has ended, and this task ends with it.
            let _ = to.send(Input::Address(change.into())).await;
            if found.is_lost {
                found.peers = None;
            }
        }
        if found.is_lost && found.peers.is_none() && self.can_move() {
            let members = members.borrow().clone();
            found.peers = Some(self.peers(&members).await?);
        }
        let routed = match self.choose_provisional(found, members, to).await? {
            Some(ip) => Some(ip),
            None if found.peers.is_some() => self.route_after_loss(found).await?,
            None => return Ok(()),
        };
        match self.follow(routed, found.is_lost).await {
            Ok(Some(change)) => {
                found.is_lost = false;
                let _ = to.send(Input::Address(change.into())).await;
            }
            Err(why) if why != found.last_error => {
                tracing::warn!(target: LOG_TARGET, "cannot move to the new address of this host: {why}");
                found.last_error = why;
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns the best address while that of the node is provisional, and ends that state.
    async fn choose_provisional(
        &self,
        found: &mut Findings,
        members: &watch::Receiver<Members>,
        to: &mpsc::Sender<Input>,
    ) -> Result<Option<IpAddr>, Shortage> {
        let Some(seeds) = &found.followed_seeds else { return Ok(None) };
        let seeds = seeds.borrow().clone();
        let is_final = !self.can_move() || self.ask_if_reached(to).await?;
        let members = members.borrow().clone();
        if is_final {
            tracing::debug!(target: LOG_TARGET, "the address {} is no longer provisional", self.watched());
            if found.peers.is_some() {
                // The peers from the time of a loss could lead back to a former address.
                found.peers = Some(self.peers(&members).await?).filter(|_| self.can_move());
            }
            found.followed_seeds = None;
            return Ok(None);
        }
        let others = members.views().live().filter(|it| it.name() != members.local().name);
        let others: Vec<_> = others.map(|member| member.address()).collect();
        // Other members check only the advertised address.
        let allow = if self.advertise.is_some() { &[][..] } else { &self.allow };
        let (current, first) = (self.watched().ip(), found.first_ip);
        self.choose(
            &seeds,
            Occasion::Provisional(Provisional { current, first, allow, live: &others }),
        )
    }

    fn choose(&self, seeds: &[Lookup], occasion: Occasion<'_>) -> Result<Option<IpAddr>, Shortage> {
        choice::choose(&Facts { bound: Some(self.bound.ip()), seeds, occasion }, &Host::read()?)
    }

    /// Returns whether a member on another host has reached the node since the last call.
    async fn ask_if_reached(&self, to: &mpsc::Sender<Input>) -> Result<bool, Shortage> {
        let (reply, member) = oneshot::channel();
        let _ = to.send(Input::ReachedBy(reply)).await;
        let Ok(Some(member)) = member.await else { return Ok(false) };
        // A member that reaches a loopback address is on this host, whatever it advertises.
        Ok(!self.advertised.ip().is_loopback() && !has_address(member.ip())?)
    }

    /// Returns the source address of the route to the peers from the time of the last loss.
    async fn route_after_loss(&self, found: &mut Findings) -> Result<Option<IpAddr>, Shortage> {
        let Some(peers) = &mut found.peers else { return Ok(None) };
        let mut routed = self.choose(&[], Occasion::Loss(peers))?;
        if found.is_lost && routed.is_none() && found.last_lookup.elapsed() >= LOOKUP_INTERVAL {
            // The members may have moved to another network too.
            found.last_lookup = Instant::now();
            let seeds = self.seed_addresses().await?;
            routed = self.choose(&[], Occasion::Loss(&seeds))?;
            if routed.is_some() {
                *peers = seeds;
            }
        }
        Ok(routed)
    }

    fn log_turn(&self, is_lost: bool) {
        let ip = self.watched().ip();
        if !is_lost {
            tracing::info!(target: LOG_TARGET, "this host has the address {ip} again");
        } else if self.can_move() {
            tracing::warn!(target: LOG_TARGET, "this host has lost the address {ip}: looking for a new one");
        } else {
            tracing::warn!(target: LOG_TARGET,
                setting = "bind,advertise",
                "this host has lost the bound address {ip}: this agent sends nothing until it \
                 returns"
            );
        }
    }

    /// Returns addresses of some other members, or else those of the seeds. Names may not resolve
    /// while the host has no address.
    async fn peers(&self, members: &Members) -> Result<Vec<SocketAddr>, Shortage> {
        let others = members.views().iter().filter(|member| member.name() != members.local().name);
        let peers: Vec<_> = others.map(|member| member.address()).take(ROUTED_MEMBERS).collect();
        if peers.is_empty() { self.seed_addresses().await } else { Ok(peers) }
    }

    async fn seed_addresses(&self) -> Result<Vec<SocketAddr>, Shortage> {
        let seeds = self.seeds.borrow().clone();
        let seeds = advertised::look_up_seeds(&seeds, &self.resolver).await;
        Ok(choice::known_addresses(&seeds, &Host::read()?))
    }

    /// Moves to the address that the node would choose now, if that is another one. `routed` is the
    /// source address of the route to the peers.
    async fn follow(
        &mut self,
        routed: Option<IpAddr>,
        is_lost: bool,
    ) -> Result<Option<AddressChange>, String> {
        let mut bound = self.bound;
        if !bound.ip().is_unspecified() {
            let Some(ip) = routed else { return Ok(None) };
            bound.set_ip(ip);
        }
        let ip = match &self.advertise {
            Some(_) if !is_lost && bound == self.bound => return Ok(None),
            Some(given) => Some(self.resolve(given, bound).await?),
            None => routed,
        };
        let Some(ip) = ip else { return Ok(None) };
        let advertised = SocketAddr::new(ip, self.advertised.port());
        if (bound, advertised) == (self.bound, self.advertised) {
            return Ok(None);
        }
        let mut transport = None;
        if bound != self.bound {
            transport = Some((self.rebind)(bound).await.map_err(|error| error.to_string())?);
        }
        if advertised == self.advertised {
            tracing::warn!(target: LOG_TARGET, "this agent has moved from {} to {bound}", self.bound);
        } else {
            tracing::warn!(target: LOG_TARGET, "this agent has moved from {} to {advertised}", self.advertised);
        }
        (self.bound, self.advertised) = (bound, advertised);
        Ok(Some(AddressChange::Moved { advertised, transport, announcement: self.announce() }))
    }

    async fn resolve(&self, given: &str, bound: SocketAddr) -> Result<IpAddr, String> {
        let ip = advertised::resolve_address(given, bound, &self.resolver).await?.ip();
        if bound.ip().is_unspecified() && !has_address(ip).map_err(|it| it.to_string())? {
            return Err(format!("{given} still leads to {ip}"));
        }
        Ok(ip)
    }

    fn announce(&self) -> Option<Announcement> {
        let started = self.discovery.start(self.bound, self.advertised, &self.resolver);
        started.inspect_err(|error| tracing::warn!(target: LOG_TARGET, "{error}")).ok().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn skipped_checks_delay_no_change() {
        for (change, check) in [(0, 500), (499, 500), (501, 1_000), (4_900, 5_000), (9_000, 5_000)]
        {
            let start = Instant::now();
            skip_checks_until(sleep(Duration::from_millis(change))).await;
            assert_eq!(start.elapsed(), Duration::from_millis(check), "change at {change} ms");
        }
    }
}
