//! [`Access`]: the settings that decide the right of a client.

use std::net::IpAddr;

use swim_cluster::access::Subnet;
use swim_util::right::{Grant, Right, User};

use super::refusals::Refusals;
use super::rereading::Rereading;
use super::token::Token;

/// The clients of both HTTP listeners, and what they may do. A reload updates it.
#[derive(Debug, Clone, Default)]
pub struct Access {
    /// With `None`, only this host can reach the listeners, and the user of a client decides. An
    /// empty list accepts no token.
    pub tokens: Option<Vec<(Token, Right)>>,
    /// Whether all users have all rights while there are no tokens.
    pub trust_local_users: bool,
    /// The networks whose clients need no token on Consul's port.
    pub consul_networks: Vec<(Subnet, Right)>,
    /// The names that `Host` may have in a request without a token.
    pub hosts: Vec<String>,
    /// Whether it may be any name, because a service authenticates all requests.
    pub any_host: bool,
    /// The requests that these rules, and those before them, have refused.
    pub refusals: Refusals,
    /// Each token file that the last reading could not use, with the reason and the effect.
    pub token_problems: Vec<String>,
    /// Set if the tokens are in files that can be read again.
    pub rereading: Option<Rereading>,
}

/// The proofs that a request has.
pub(crate) struct Credentials {
    pub(crate) token: Option<Token>,
    /// The address of the client, if it has connected to Consul's port.
    pub(crate) consul_client: Option<IpAddr>,
    pub(crate) user: User,
}

impl Access {
    /// Takes the rules of `next`, and keeps the record of refusals and the reader.
    pub fn update(&mut self, next: Self) {
        *self = Self { refusals: self.refusals.clone(), rereading: self.rereading.take(), ..next };
    }

    pub(super) fn grant(&self, client: &Credentials) -> Grant {
        // With tokens, root needs one too, because a proxy may run as root.
        if self.tokens.is_some() {
            let right = self.right_of_token(client).max(self.right_of_network(client));
            return Grant { right: right.unwrap_or(Right::Open), user: User::Trusted };
        }
        if self.trust_local_users || client.user == User::Trusted {
            return Grant::FULL;
        }
        // Consul's port has routes that write only with `consul_writes`, which opens them to all users.
        let right = if client.consul_client.is_some() { Right::Full } else { Right::Read };
        Grant { right, user: client.user }
    }

    /// Returns whether a client gets a right only for where it is. A web page in a browser at that
    /// place would get it too.
    pub(super) fn trusts_place(&self, client: &Credentials) -> bool {
        self.right_of_token(client).is_none() && self.grant(client).right > Right::Open
    }

    fn right_of_token(&self, client: &Credentials) -> Option<Right> {
        let sent = client.token.as_ref()?;
        // All tokens are compared, so that the time does not show which one has matched.
        self.tokens
            .iter()
            .flatten()
            .filter(|(token, _)| token == sent)
            .map(|(_, right)| *right)
            .max()
    }

    fn right_of_network(&self, client: &Credentials) -> Option<Right> {
        let ip = client.consul_client?.to_canonical();
        let networks = self.consul_networks.iter().filter(|(network, _)| network.contains(ip));
        networks.map(|(_, right)| *right).max()
    }
}
