//! The server for the clients of Consul, with the access rules and time limits of our own API.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderValue, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use swim_catalog::{Catalog, consul};
use tokio::net::{TcpListener, TcpSocket};

use crate::connection::{self, Progress};
use crate::error::ApiError;
use crate::listener::LimitedListener;
use crate::{Token, auth, host};

/// Maximum number of connections. Prometheus holds one for each service.
const MAX_CONNECTIONS: usize = 4_096;
/// File descriptors that are left to the rest of the agent.
const RESERVED_FILES: usize = 768;

/// Binds the port, with a queue for clients that all connect at once.
pub fn bind(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind(address)?;
    socket.listen(MAX_CONNECTIONS as u32)?.into_std()
}

/// Answers requests until it is dropped.
pub async fn serve(
    listener: std::net::TcpListener,
    catalog: Catalog,
    token: Option<Token>,
) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let router = consul::router(catalog)
        .layer(middleware::from_fn_with_state(token, authenticate))
        .layer(middleware::from_fn(host::require_host))
        .layer(middleware::from_fn(connection::record_progress))
        .into_make_service_with_connect_info::<Progress>();
    axum::serve(LimitedListener::new(listener, make_room(), Arc::default()), router).await
}

/// Raises the limit of open files, which is often 1,024. Returns the connections that it allows.
fn make_room() -> usize {
    let files = crate::open_files::allow(MAX_CONNECTIONS + RESERVED_FILES);
    let connections = files.saturating_sub(RESERVED_FILES).max(16);
    if connections < MAX_CONNECTIONS {
        tracing::info!("Consul's clients get {connections} connections: {files} files may be open");
    }
    connections
}

async fn authenticate(
    State(token): State<Option<Token>>,
    mut request: Request,
    next: Next,
) -> Response {
    let sent = consul::token(request.headers(), request.uri());
    if let Some(bearer) = sent.and_then(|it| HeaderValue::try_from(format!("Bearer {it}")).ok()) {
        request.headers_mut().insert(header::AUTHORIZATION, bearer);
    }
    if let Some(error) = auth::refuse_foreign_page(&request, token.is_some(), false) {
        return error.into_response();
    }
    if token.is_some_and(|token| !token.is_in(request.headers())) {
        let why = "send the text of the agent's token file as the token of Consul";
        return ApiError::no_token().with_message(why).into_response();
    }
    next.run(request).await
}
