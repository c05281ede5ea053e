//! Makes the first choice of a node's address, and explains a start on loopback.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use swim_node::Config;

use crate::context::stored_members;
use crate::discovery::{Resolver, Seed};
use crate::driver::address::advertised::{self, look_up_seeds};
use crate::driver::address::choice::{Choice, choose_here};
use crate::driver::address::facts::{Bind, Facts, Scope};
use crate::driver::address::host::Host;
use crate::driver::address::status::{Awaited, Rule, Status};
use crate::error::SpawnError;

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// The first choice, in two steps: the address to bind, and the one to advertise.
pub(crate) struct FirstChoice {
    pub(super) facts: Facts,
    pub(super) advertise: Option<String>,
    pub(super) is_bind_given: bool,
    /// Whether the transport can be bound again.
    can_move: bool,
    pub(super) rule: Rule,
    pub(super) awaited: Option<Awaited>,
}

impl FirstChoice {
    pub(crate) fn new(
        bind: &Bind,
        advertise: Option<String>,
        can_move: bool,
        config: &Config,
    ) -> Self {
        let stored = stored_members(config.stored.as_ref());
        let remembered = stored.into_iter().map(|(_, address)| address).collect();
        let mut facts = Facts { remembered, ..Facts::default() };
        if let Bind::Chosen(scope, _) = bind {
            facts.scope = scope.clone();
        }
        // Members check only the advertised address, whose family follows that of the bound one.
        if advertise.is_none() {
            (facts.allow, facts.can_wait_for_ipv4) = (config.allow.clone(), can_move);
        }
        let is_bind_given = matches!(bind, Bind::Given(_));
        Self { facts, advertise, is_bind_given, can_move, rule: Rule::Given, awaited: None }
    }

    /// Returns the address to bind. The caller rejects one that is not allowed.
    pub(crate) async fn bound(
        &mut self,
        bind: &Bind,
        seeds: &[String],
        resolver: &Resolver,
    ) -> Result<SocketAddr, SpawnError> {
        let is_fixed =
            |address: &SocketAddr| !address.ip().is_unspecified() || self.advertise.is_some();
        if !matches!(bind, Bind::Given(address) if is_fixed(address)) {
            self.facts.seeds = look_up_seeds(seeds, resolver).await;
        }
        let (scope, port) = match bind {
            Bind::Given(address) => return Ok(*address),
            Bind::Chosen(scope, port) => (scope, *port),
        };
        let ip;
        (ip, self.rule) = match choose_here(&self.facts)? {
            Choice::Take(ip, rule) => (ip, rule),
            Choice::Stay => (LOOPBACK, Rule::NoRemoteSeed),
            Choice::Wait(Awaited::NamedScope) => {
                let found = Host::read()?.describe();
                return Err(SpawnError::NoSuchAddress { wanted: scope.to_string(), found });
            }
            Choice::Wait(Awaited::Allowed(ip)) if scope.is_named() || !self.can_move => {
                (ip, Rule::Any)
            }
            Choice::Wait(awaited) => {
                let given = self.advertise.as_deref().and_then(advertised::literal);
                let wants_loopback = given.is_some_and(|it| it.ip() == LOOPBACK);
                self.awaited = (self.can_move && !wants_loopback).then_some(awaited);
                (LOOPBACK, Rule::NothingElse)
            }
        };
        Ok((ip, port).into())
    }

    /// Returns the address to advertise for the one that the transport has bound.
    pub(crate) async fn advertised(
        &mut self,
        bound: SocketAddr,
        resolver: &Resolver,
    ) -> Result<SocketAddr, SpawnError> {
        if bound.ip().is_unspecified() {
            (self.facts.scope, self.awaited) = (Scope::Wildcard(bound.ip()), None);
        }
        let mut address = bound;
        if let Some(given) = &self.advertise {
            let resolved = advertised::resolve_address(given, bound, resolver).await;
            address =
                resolved.map_err(|why| SpawnError::AdvertiseName { given: given.clone(), why })?;
        } else if bound.ip().is_unspecified() {
            let ip;
            (ip, self.rule) = match choose_here(&self.facts)? {
                Choice::Take(ip, rule) => (ip, rule),
                Choice::Wait(Awaited::Allowed(ip)) => (ip, Rule::Any),
                Choice::Stay | Choice::Wait(_) => {
                    return Err(SpawnError::NoAddress { bound, family: advertised::family(bound) });
                }
            };
            address.set_ip(ip);
        }
        advertised::complete(address, bound)
    }

    /// Returns whether the node is bound to loopback only until the host has a better address.
    pub(crate) fn is_waiting(&self) -> bool {
        self.awaited.is_some()
    }

    /// Returns whether the advertised address is loopback only until the host has a better one.
    pub(crate) fn is_placeholder(&self) -> bool {
        self.is_waiting() && self.advertise.is_none()
    }

    pub(crate) fn status(&self) -> Status {
        let status = Status::new(self.rule, &self.facts.scope, self.advertise.is_some());
        Status { awaited: self.awaited, ..status }
    }

    /// Warns if the node is on loopback unasked, although it seems meant for a network.
    pub(crate) fn warn_about_loopback(&self, config: &Config) {
        match self.awaited {
            Some(Awaited::Allowed(ip)) => {
                let address = SocketAddr::new(ip, config.address.port());
                let outside = config.check_allowed(address).err().unwrap_or_default();
                tracing::warn!(
                    setting = "bind,allow",
                    "waiting for another address: cannot advertise {address}: it is {outside}"
                );
            }
            Some(awaited) => {
                tracing::warn!(setting = "bind", "this agent waits on loopback for {awaited}");
            }
            None if self.rule == Rule::NoRemoteSeed => {
                let Some(although) = self.sign_of_network(config) else { return };
                tracing::warn!(
                    setting = "bind",
                    "no other host can reach this agent without `bind`: {although}; set `bind` to \
                     an interface, a network or an address of this host"
                );
            }
            None => {}
        }
    }

    fn sign_of_network(&self, config: &Config) -> Option<String> {
        let is_name = |seed: &&String| matches!(seed.parse(), Ok(Seed::Host(name, _)) if !name.contains("localhost"));
        if let Some(seed) = config.seeds.iter().find(is_name) {
            Some(format!("its seed {seed} leads to a loopback address"))
        } else if config.seeds.iter().any(|seed| seed.starts_with("mdns:")) {
            Some("multicast DNS does not choose an address".to_owned())
        } else if self.facts.remembered.iter().any(|it| !it.ip().to_canonical().is_loopback()) {
            Some("it remembers members on other hosts, but has no seed there".to_owned())
        } else {
            None
        }
    }
}
