//! Methods that have a newer form. They are not `#[deprecated]`, because programs for earlier
//! releases must compile without warnings. Rustdoc lists them last, because this module comes
//! after all others with methods of [`Node`].

use std::collections::BTreeMap;

use swim_core::Decline;
use tokio::task::JoinHandle;

use crate::error::UpdateMetadataError;
use crate::handler_call::{Handler, OnLeave};
use crate::node::Node;
use crate::queries::received::ReceivedQuery;
use crate::requests::Request;

/// # Older forms
///
/// These methods keep working, but a new program needs none of them.
impl Node {
    /// Prefer [`handle_queries`](Self::handle_queries).
    ///
    /// This form takes a function that is not cloned and fails only with a [`Decline`]. Its futures
    /// cannot borrow from it.
    pub fn on_query<F, Fut>(&self, name: impl Into<String>, handler: F) -> JoinHandle<()>
    where
        F: FnMut(ReceivedQuery) -> Fut + Send + 'static,
        Fut: Future<Output = Result<Vec<u8>, Decline>> + Send + 'static,
    {
        self.add_query_handler(name.into(), Handler::new(&self.context, OnLeave::Wait, handler))
    }

    /// Prefer [`handle_requests`](Self::handle_requests).
    ///
    /// This form takes a function that is not cloned and fails only with a [`Decline`]. Its futures
    /// cannot borrow from it.
    pub fn on_request<F, Fut>(&self, name: impl Into<String>, handler: F) -> JoinHandle<()>
    where
        F: FnMut(Request) -> Fut + Send + 'static,
        Fut: Future<Output = Result<Vec<u8>, Decline>> + Send + 'static,
    {
        self.add_request_handler(name.into(), Handler::new(&self.context, OnLeave::Wait, handler))
    }

    /// Prefer [`abort`](Self::abort), which does the same.
    pub async fn shutdown(&self) {
        self.abort().await;
    }

    /// Prefer [`patch_metadata`](Self::patch_metadata), which has the same effect and errors.
    pub async fn change_metadata(
        &self,
        set: BTreeMap<String, String>,
        remove: Vec<String>,
    ) -> Result<(), UpdateMetadataError> {
        self.write_metadata(set, remove).await
    }
}
