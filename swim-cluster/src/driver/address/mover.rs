//! Moves a node to another address: binds it, resolves the advertised name, and announces it.

use std::net::{IpAddr, SocketAddr};

use crate::discovery::announcement::Discovery;
use crate::discovery::{Announcement, Resolver};
use crate::driver::address::advertised;
use crate::driver::address::host::has_address;
use crate::driver::address::status::Awaited;
use crate::driver::input::AddressChange;
use crate::driver::rebind::Rebind;

/// The addresses of a node, and the means to change them.
pub(crate) struct Mover {
    pub(crate) bound: SocketAddr,
    pub(crate) advertised: SocketAddr,
    pub(crate) resolver: Resolver,
    pub(crate) discovery: Discovery,
    pub(crate) rebind: Rebind,
}

impl Mover {
    /// Returns the address that the host must have.
    pub(super) fn watched(&self) -> SocketAddr {
        if self.bound.ip().is_unspecified() { self.advertised } else { self.bound }
    }

    /// Returns the bound address after a move to `ip`. A wildcard stays.
    pub(super) fn bound_at(&self, ip: IpAddr) -> SocketAddr {
        if self.bound.ip().is_unspecified() { self.bound } else { (ip, self.bound.port()).into() }
    }

    /// Returns the IP address of the setting `advertise`, for a node that is bound to `bound`.
    pub(super) async fn resolve(
        &self,
        given: &str,
        bound: SocketAddr,
    ) -> Result<IpAddr, (Awaited, String)> {
        let failed = |why| (Awaited::AdvertisedName, why);
        let resolved = advertised::resolve_address(given, bound, &self.resolver).await;
        let ip = resolved.map_err(failed)?.ip();
        let is_outdated = match bound.ip().is_unspecified() {
            true => !has_address(ip).map_err(|it| failed(it.to_string()))?,
            // Any other address may be that of a NAT gateway.
            false => ip == self.bound.ip() && bound != self.bound,
        };
        if is_outdated {
            return Err(failed(format!("{given} still leads to {ip}")));
        }
        Ok(ip)
    }

    /// Returns the change for the driver, if there is one.
    pub(super) async fn move_to(
        &mut self,
        bound: SocketAddr,
        advertised: IpAddr,
    ) -> Result<Option<AddressChange>, (Awaited, String)> {
        let advertised = SocketAddr::new(advertised, self.advertised.port());
        if (bound, advertised) == (self.bound, self.advertised) {
            return Ok(None);
        }
        let mut transport = None;
        if bound != self.bound {
            let bound = (self.rebind)(bound).await;
            transport = Some(bound.map_err(|error| (Awaited::Socket, error.to_string()))?);
        }
        let (from, to) = match advertised == self.advertised {
            true => (self.bound, bound),
            false => (self.advertised, advertised),
        };
        tracing::warn!("this agent has moved from {from} to {to}");
        (self.bound, self.advertised) = (bound, advertised);
        Ok(Some(AddressChange::Moved { advertised, transport, announcement: self.announce() }))
    }

    fn announce(&self) -> Option<Announcement> {
        let started = self.discovery.start(self.bound, self.advertised, &self.resolver);
        started.inspect_err(|error| tracing::warn!("{error}")).ok().flatten()
    }
}
