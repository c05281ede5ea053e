//! The listener for the clients of Consul, with the access rules and the server of our own API.

use std::future::pending;
use std::io;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::Method;
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::{Extension, Router};
use swim_catalog::consul;
use swim_cluster::internal::ShortageLog;
use swim_util::right::{Grant, Right};
use tokio::sync::watch;

use crate::Token;
use crate::auth::access::{Access, Credentials};
use crate::auth::{self, PathKind, Peer};
use crate::body::{self, LargeBodies};
use crate::error::ApiError;
use crate::http;
use crate::http::sockets::{BoundSocket, Sockets};

/// Bytes of a body that each connection may have. There are thousands, so this is less than in our
/// own API.
const SMALL_BODY: usize = 4 << 10;
const MAX_LARGE_BODIES: usize = 64;

/// Answers requests with a router of [`consul`], until it is dropped.
pub async fn serve(
    bound: Vec<BoundSocket>,
    router: Router,
    access: watch::Sender<Access>,
    max_connections: usize,
    shortages: ShortageLog,
) -> io::Result<()> {
    let sockets = Sockets::new(bound, &access.borrow(), shortages)?;
    let large_bodies = Arc::new(LargeBodies::new(SMALL_BODY, MAX_LARGE_BODIES, Arc::default()));
    let router = router
        .layer(middleware::from_fn_with_state(large_bodies, read_body))
        .layer(middleware::from_fn_with_state(access, authenticate));
    http::serve(sockets, router, max_connections, Arc::default(), pending()).await;
    Ok(())
}

/// Reads the body before the route runs. Its time limit then does not end a request that waits for
/// the disk.
async fn read_body(
    State(large_bodies): State<Arc<LargeBodies>>,
    Extension(grant): Extension<Grant>,
    mut request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    if request.method() != Method::PUT || grant.right < Right::Services {
        body::skip(&mut request).await;
        return Ok(next.run(request).await);
    }
    let (bytes, _permit) = body::read(&mut request, body::USUAL_LIMIT, Some(&large_bodies)).await?;
    *request.body_mut() = Body::from(bytes);
    Ok(next.run(request).await)
}

async fn authenticate(
    State(access): State<watch::Sender<Access>>,
    Extension(Peer { address: consul_client, user, .. }): Extension<Peer>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let sent = consul::token(request.headers(), request.uri()).map(|text| Token::new(&text));
    let client =
        Credentials { token: sent.or_else(|| Token::of(request.headers())), consul_client, user };
    let unauthorized = || {
        let why = "send a line of the agent's token file as the token of Consul";
        ApiError::no_token().with_message(why)
    };
    auth::admit(&access, client, PathKind::Protected, unauthorized, request, next).await
}
