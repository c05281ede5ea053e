//! The user's function that resolves host names.

use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::{fmt, io};

use crate::util::panics::catch_future;

type HostLookup = Pin<Box<dyn Future<Output = io::Result<Vec<IpAddr>>> + Send>>;

#[derive(Clone)]
pub(crate) struct CustomResolver(Arc<dyn Fn(String) -> HostLookup + Send + Sync>);

impl CustomResolver {
    pub(crate) fn new<F>(resolve: impl Fn(String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Vec<IpAddr>>> + Send + 'static,
    {
        Self(Arc::new(move |host| Box::pin(resolve(host))))
    }

    /// Returns at least one address, or the reason why there is none.
    pub(super) async fn find(&self, host: &str, port: u16) -> Result<Vec<SocketAddr>, String> {
        let found = catch_future(async { self.0(host.to_owned()).await }).await;
        let ips = found.ok_or("the resolver panicked")?.map_err(|error| error.to_string())?;
        if ips.is_empty() {
            return Err("the resolver returned no address".to_owned());
        }
        Ok(ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
    }
}

impl fmt::Debug for CustomResolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CustomResolver")
    }
}
