//! Binds the transport of a node again, when the node moves to another address.

use std::net::SocketAddr;
use std::sync::Arc;

use swim_transport::internal::BoxFuture;
use swim_transport::{BindError, Transport};

use super::BoundTransport;

pub(crate) type Rebind =
    Arc<dyn Fn(SocketAddr) -> BoxFuture<'static, Result<BoundTransport, BindError>> + Send + Sync>;

pub(crate) fn rebind<T: Transport, F>(
    bind: impl Fn(SocketAddr) -> F + Send + Sync + 'static,
) -> Rebind
where
    F: Future<Output = Result<T, BindError>> + Send + 'static,
{
    Arc::new(move |address| {
        let bound = bind(address);
        Box::pin(async move { bound.await.map(BoundTransport::new) })
    })
}
