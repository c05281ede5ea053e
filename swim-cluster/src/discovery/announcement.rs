//! The settings for multicast DNS, with or without the feature `mdns`.

use std::net::SocketAddr;

use crate::discovery::{ANNOUNCED_NAME_FORMAT, Announcement, Resolver, is_announced_name};
use crate::error::SpawnError;

/// The name to announce to the network segment, and the interface to use.
#[derive(Debug, Default)]
#[cfg_attr(not(feature = "mdns"), expect(dead_code, reason = "nothing can be announced"))]
pub(crate) struct Discovery {
    pub(crate) name: Option<String>,
    pub(crate) interface: Option<String>,
}

impl Discovery {
    /// Checks that the name can be announced.
    pub(crate) fn check(&self) -> Result<(), SpawnError> {
        if let Some(name) = &self.name
            && !is_announced_name(name)
        {
            let why = format!("expected {ANNOUNCED_NAME_FORMAT}");
            return Err(SpawnError::Discover { name: name.clone(), why });
        }
        Ok(())
    }

    /// Returns the seed that finds the nodes with the same name.
    pub(crate) fn seed(&self) -> Option<String> {
        self.name.as_ref().map(|name| format!("mdns:{name}"))
    }

    /// Sets the segment of the resolver, and announces the node if a name is set.
    #[cfg(feature = "mdns")]
    pub(crate) fn start(
        &self,
        bound: SocketAddr,
        own: SocketAddr,
        resolver: &Resolver,
    ) -> Result<Option<Announcement>, SpawnError> {
        let segment = super::mdns::Segment { interface: self.interface.clone(), bound, own };
        resolver.segment.send_replace(Some(segment.clone()));
        let Some(name) = &self.name else { return Ok(None) };
        let failed = |why| SpawnError::Discover { name: name.clone(), why };
        segment.announce(name).map(Some).map_err(failed)
    }

    #[cfg(not(feature = "mdns"))]
    pub(crate) fn start(
        &self,
        _bound: SocketAddr,
        _own: SocketAddr,
        _: &Resolver,
    ) -> Result<Option<Announcement>, SpawnError> {
        Ok(None)
    }
}
