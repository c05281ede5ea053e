//! Notices when the host loses the address of the node, and finds a new one if the node may choose.
//!
//! Only an address that the host had at the start is watched. An advertised address may belong to a
//! NAT gateway.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use swim_transport::BindError;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

use crate::Members;
use crate::discovery::advertised_address::{self, has_address};
use crate::discovery::announcement::Discovery;
use crate::discovery::{Announcement, Resolver};
use crate::driver::BoundTransport;
use crate::driver::dyn_transport::BoxFuture;
use crate::driver::input::{AddressChange, Input};

/// Pause between two checks. A member must be back within the tolerated pause.
const INTERVAL: Duration = Duration::from_millis(500);
/// Pause between two lookups of the seeds, while no member has a route.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(3);
/// Number of members whose routes show the new address.
const ROUTED_MEMBERS: usize = 8;

/// Binds a transport again, at another address.
pub(crate) type Rebind =
    Arc<dyn Fn(SocketAddr) -> BoxFuture<'static, Result<BoundTransport, BindError>> + Send + Sync>;

/// The addresses of a node, and the settings from which it has chosen them.
pub(crate) struct AddressWatch {
    pub(crate) bound: SocketAddr,
    pub(crate) advertised: SocketAddr,
    pub(crate) is_bind_given: bool,
    pub(crate) advertise: Option<String>,
    pub(crate) seeds: Vec<String>,
    pub(crate) resolver: Resolver,
    pub(crate) discovery: Discovery,
    pub(crate) rebind: Rebind,
}

impl AddressWatch {
    /// Returns the address that the host must have.
    fn watched(&self) -> SocketAddr {
        if self.bound.ip().is_unspecified() { self.advertised } else { self.bound }
    }

    /// Returns false if the address is fixed, or is none of the host's.
    pub(crate) fn is_needed(&self) -> bool {
        let ip = self.watched().ip();
        !ip.to_canonical().is_loopback() && has_address(ip)
    }

    /// Returns false if the user has named the watched address.
    fn can_move(&self) -> bool {
        let literal = self.advertise.as_deref().and_then(advertised_address::literal);
        let is_advertised = literal.is_some_and(|it| it.ip() == self.watched().ip());
        !is_advertised && (!self.is_bind_given || self.bound.ip().is_unspecified())
    }

    /// Reports the changes of the address to the driver. Never returns.
    pub(crate) async fn run(mut self, members: watch::Receiver<Members>, to: mpsc::Sender<Input>) {
        // Set from the first loss on. The node then follows the route to these peers, because the
        // first new address may be that of another interface.
        let mut peers: Option<Vec<SocketAddr>> = None;
        let (mut is_lost, mut last_error) = (false, String::new());
        let mut last_lookup = Instant::now();
        loop {
            sleep(INTERVAL).await;
            let watched = self.watched();
            if is_lost == has_address(watched.ip()) {
                is_lost = !is_lost;
                self.log_turn(is_lost);
                let change = AddressChange::Lost(is_lost.then_some(watched));
                // An error means that the driver has ended, and this task ends with it.
                let _ = to.send(Input::Address(change)).await;
                if is_lost && self.can_move() {
                    let members = members.borrow().clone();
                    peers = Some(self.peers(&members).await);
                }
            }
            let Some(peers) = &mut peers else { continue };
            let has_route = advertised_address::routed_ip(self.bound.ip(), peers).is_some();
            if is_lost && !has_route && last_lookup.elapsed() >= LOOKUP_INTERVAL {
                // The members may have moved to another network too.
                last_lookup = Instant::now();
                let seeds = self.seed_addresses().await;
                if advertised_address::routed_ip(self.bound.ip(), &seeds).is_some() {
                    *peers = seeds;
                }
            }
            match self.follow(peers, is_lost).await {
                Ok(Some(change)) => {
                    is_lost = false;
                    let _ = to.send(Input::Address(change)).await;
                }
                Err(why) if why != last_error => {
                    tracing::warn!("cannot move to the new address of this host: {why}");
                    last_error = why;
                }
                _ => {}
            }
        }
    }

    fn log_turn(&self, is_lost: bool) {
        let ip = self.watched().ip();
        if !is_lost {
            tracing::info!("this host has the address {ip} again");
        } else if self.can_move() {
            tracing::warn!("this host has lost the address {ip}: looking for a new one");
        } else {
            tracing::warn!(
                setting = "bind,advertise",
                "this host has lost the bound address {ip}: this agent sends nothing until it \
                 returns"
            );
        }
    }

    /// Returns addresses of some other members, or else those of the seeds. Names may not resolve
    /// while the host has no address.
    async fn peers(&self, members: &Members) -> Vec<SocketAddr> {
        let others = members.iter().filter(|member| member.name != members.local().name);
        let peers: Vec<_> = others.map(|member| member.address).take(ROUTED_MEMBERS).collect();
        if peers.is_empty() { self.seed_addresses().await } else { peers }
    }

    async fn seed_addresses(&self) -> Vec<SocketAddr> {
        let seeds = advertised_address::look_up_seeds(&self.seeds, &self.resolver).await;
        advertised_address::known_addresses(&seeds)
    }

    /// Moves to the address that the node would choose now, if that is another one.
    async fn follow(
        &mut self,
        peers: &[SocketAddr],
        is_lost: bool,
    ) -> Result<Option<AddressChange>, String> {
        let mut bound = self.bound;
        let routed = advertised_address::routed_ip(bound.ip(), peers);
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
        tracing::warn!("this agent has moved from {} to {advertised}", self.advertised);
        (self.bound, self.advertised) = (bound, advertised);
        Ok(Some(AddressChange::Moved { advertised, transport, announcement: self.announce() }))
    }

    async fn resolve(&self, given: &str, bound: SocketAddr) -> Result<IpAddr, String> {
        let ip = advertised_address::resolve_address(given, bound, &self.resolver).await?.ip();
        if bound.ip().is_unspecified() && !has_address(ip) {
            return Err(format!("{given} still leads to {ip}"));
        }
        Ok(ip)
    }

    fn announce(&self) -> Option<Announcement> {
        let started = self.discovery.start((self.bound, self.advertised), &self.resolver);
        started.inspect_err(|error| tracing::warn!("{error}")).ok().flatten()
    }
}
