//! The server for the clients of Consul, with the access rules and time limits of our own API.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use swim_catalog::{Catalog, consul};
use tokio::net::{TcpListener, TcpSocket};

use crate::connection::{self, Progress};
use crate::error::ApiError;
use crate::listener::LimitedListener;
use crate::{Token, auth, body, host};

/// Connections that may wait to be accepted. Prometheus opens one for each service.
const BACKLOG: u32 = 4_096;

/// Binds the port, with a queue for clients that all connect at once.
pub fn bind(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind(address)?;
    socket.listen(BACKLOG)?.into_std()
}

/// Answers requests until it is dropped. Clients may change services only if it `has_writes`.
pub async fn serve(
    listener: std::net::TcpListener,
    catalog: Catalog,
    token: Option<Token>,
    has_writes: bool,
    max_connections: usize,
) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let router = if has_writes { consul::router_with_writes } else { consul::router };
    let router = router(catalog)
        .layer(middleware::from_fn(read_body))
        .layer(middleware::from_fn_with_state(token, authenticate))
        .layer(middleware::from_fn(host::require_host))
        .layer(middleware::from_fn(connection::record_progress))
        .into_make_service_with_connect_info::<Progress>();
    axum::serve(LimitedListener::new(listener, max_connections, Arc::default()), router).await
}

/// Reads the body within the limits of our own API. Its time limit then does not end a request that
/// waits for the disk.
async fn read_body(request: Request, next: Next) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let bytes = body::bytes(Request::from_parts(head.clone(), body)).await?;
    Ok(next.run(Request::from_parts(head, Body::from(bytes))).await)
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
