//! Finds the right of each request, for both HTTP listeners.
//!
//! [`admit`] adds the client's [`Grant`] to the request, and each route compares it with the
//! [`Needs`] that it has declared.

pub(crate) mod access;
mod foreign_pages;
mod refusals;
pub(crate) mod rereading;
pub(crate) mod token;

use std::future::pending;
use std::net::IpAddr;

use axum::Extension;
use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use futures_util::StreamExt as _;
use swim_util::client::Client;
use swim_util::right::{CHECK_HEADER, Grant, Obstacle, Right, User};
use tokio::sync::watch;

use crate::error::ApiError;
use access::{Access, Credentials};
use foreign_pages::Hosts;

/// The other end of a connection. The program's server adds it to each request.
#[derive(Clone, Copy)]
pub(crate) struct Peer {
    pub(crate) address: Option<IpAddr>,
    pub(crate) user: User,
    /// The ID of its user, for the log. Only `user` decides the rights.
    pub(crate) uid: Option<u32>,
}

impl Peer {
    /// A client that the mode of a Unix socket or a service's own server has let in.
    pub(crate) const ADMITTED: Self = Self { address: None, user: User::Trusted, uid: None };

    pub(crate) fn of(request: &Request) -> Self {
        request.extensions().get().copied().unwrap_or(Self::ADMITTED)
    }
}

/// The clients that may use a route.
#[derive(Clone, Copy)]
pub(crate) struct Needs {
    pub(crate) right: Right,
    /// Whether a [restricted](Grant::is_restricted) client may use it. Its right does not count.
    pub(crate) allows_other_users: bool,
}

impl From<Right> for Needs {
    /// Other users may read, and change nothing.
    fn from(right: Right) -> Self {
        Self { right, allows_other_users: right <= Right::Read }
    }
}

impl Needs {
    pub(crate) fn check(self, grant: Grant) -> Result<(), ApiError> {
        let is_allowed =
            if grant.is_restricted() { self.allows_other_users } else { grant.right >= self.right };
        if is_allowed { Ok(()) } else { Err(ApiError::lacks_right(grant.refusal(self.right))) }
    }
}

/// The kind of path that a request has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PathKind {
    /// It needs no token, and foreign pages may link to it.
    PageFile,
    /// It needs no token.
    Open,
    /// Any other path, also an unknown one.
    Protected,
}

/// Runs a request, unless a foreign web page has sent it or it lacks a token. A stream or a
/// blocking query ends when its client loses its right. `unauthorized` makes the error for both.
pub(crate) async fn admit(
    access: &watch::Sender<Access>,
    mut client: Credentials,
    path: PathKind,
    unauthorized: fn() -> ApiError,
    mut request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let Peer { address, uid, .. } = Peer::of(&request);
    let is_check = request.headers().contains_key(CHECK_HEADER);
    if is_check {
        client.user = User::Unknown(Obstacle::Check);
    }
    renew_tokens(access, &client, request.uri().path() == "/v1/reload").await;
    let grant = {
        let access = access.borrow();
        let is_checked = !access.any_host && access.trusts_place(&client);
        let hosts = if is_checked { Hosts::Listed(&access.hosts) } else { Hosts::Any };
        foreign_pages::refuse(&request, hosts, path == PathKind::PageFile)?;
        access.grant(&client)
    };
    if grant.right == Right::Open && path == PathKind::Protected {
        if client.token.is_some() {
            access.borrow().refusals.record(address);
        }
        return Err(unauthorized());
    }
    request.extensions_mut().insert(grant);
    request.extensions_mut().insert(Client { uid, address, is_check });
    let mut changes = access.subscribe();
    let mut revoked = Box::pin(async move {
        let is_less =
            |now: Grant| now.right < grant.right || now.is_restricted() && !grant.is_restricted();
        if changes.wait_for(|access| is_less(access.grant(&client))).await.is_err() {
            pending::<()>().await;
        }
    });
    // A change gets its answer in any case. It may be the reload that replaces its own token.
    let is_read = request.method().is_safe() && path == PathKind::Protected;
    let response = tokio::select! {
        biased;
        () = &mut revoked, if is_read => return Err(unauthorized()),
        response = next.run(request) => response,
    };
    if let (User::Unknown(obstacle), StatusCode::FORBIDDEN) = (grant.user, response.status()) {
        access.borrow().refusals.record_unknown_user(obstacle);
    }
    if response.body().size_hint().exact().is_some() {
        return Ok(response);
    }
    Ok(response.map(|body| Body::from_stream(body.into_data_stream().take_until(revoked))))
}

/// Has the token files read again, if that is due. A probe without a token does not wait for that,
/// but so ends the streams of a replaced one.
async fn renew_tokens(access: &watch::Sender<Access>, client: &Credentials, is_reload: bool) {
    let rereading = {
        let access = access.borrow();
        // Scripts replace the file, and then reload with the old token. The reload reads the files.
        let reads_itself = is_reload && access.grant(client).right == Right::Full;
        access.rereading.clone().filter(|_| access.tokens.is_some() && !reads_itself)
    };
    let Some(rereading) = rereading else { return };
    rereading.request();
    if client.token.is_some() {
        rereading.wait().await;
    }
}

/// Middleware that refuses a client that may not use the route.
pub(crate) async fn require(
    State(needs): State<Needs>,
    Extension(grant): Extension<Grant>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    needs.check(grant)?;
    Ok(next.run(request).await)
}
