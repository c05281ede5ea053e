//! Passes the settings to the libraries.

use swim_admin::routes::query;
use swim_cluster::access::RateLimits;
use swim_cluster::kv::Limits;
use swim_cluster::{Node, NodeBuilder, Options};
use swim_handlers::filter::Handler;

use crate::settings::choices::Transport;
use crate::settings::table::Settings;
use crate::settings::values::literal_ip;

impl Settings {
    /// Returns the builder of the node, without its transport.
    pub fn node(&self) -> NodeBuilder {
        let mut builder = Node::builder()
            .join(&self.join)
            .metadata(&self.metadata)
            .cluster(&self.cluster)
            .options(self.options().clone())
            .allow(self.allow.iter().copied())
            .rate_limits(self.rate_limits())
            .max_members(self.max_members)
            .kv(self.kv_limits())
            .crash_evidence(self.crash_evidence)
            .failed_retention(self.failed_retention)
            .allow_plaintext(self.allow_plaintext)
            .requests(false)
            .patterns_with_budget(query::pattern);
        if let Some(name) = &self.name {
            builder = builder.name(name);
        }
        if let Some(bind) = &self.bind {
            builder = bind.apply(builder);
        }
        if let Some(name) = &self.advertise {
            builder = builder.advertise_name(name);
        }
        if let Some(address) = self.dns_server {
            builder = builder.dns_server(address);
        }
        if let Some(name) = &self.discover {
            builder = builder.discover(name);
        }
        if let Some(interface) = &self.discover_interface {
            builder = builder.discover_interface(interface);
        }
        if let Some(keyring) = &self.keyring_file {
            builder = builder.seal(keyring.keys().clone(), self.sealing.into());
        }
        if self.transport != Transport::Quic {
            let hint = "; for a wrong key, get a new invitation (`swim invite`)";
            builder = builder.wrong_key_hint(hint);
        }
        if let Some(pause) = self.tolerate_pause {
            builder = builder.tolerate_pause(pause);
        }
        if let Some(directory) = &self.data_dir {
            builder = builder.data_dir(directory);
        }
        builder
    }

    /// Wipes this copy of the encryption keys. [`node`](Self::node) panics from then on.
    pub fn drop_keys(&mut self) {
        if let Some(keyring) = &mut self.keyring_file {
            keyring.drop_keys();
        }
    }

    /// Returns whether the node stays on loopback by default, as far as that is known without DNS.
    pub fn starts_on_loopback(&self) -> bool {
        let is_local = |seed: &String| {
            let is_loopback = literal_ip(seed).is_some_and(|ip| ip.is_loopback());
            is_loopback || seed.starts_with("localhost:") || seed.starts_with("mdns:")
        };
        self.bind.is_none() && self.join.iter().all(is_local)
    }

    pub fn options(&self) -> &Options {
        self.protocol.options(self.profile)
    }

    pub(crate) fn rate_limits(&self) -> RateLimits {
        RateLimits {
            unknown_peer_datagrams: self.unknown_peer_datagrams,
            unknown_peer_streams: self.unknown_peer_streams,
            member_datagrams: self.member_datagrams,
        }
    }

    pub(crate) fn kv_limits(&self) -> Limits {
        Limits::default().per_member(self.kv_member_limit).in_all(self.kv_total_limit)
    }

    /// Returns the value of `SWIM_TOKEN_FILE` for the commands of handlers.
    pub fn token_path(&self) -> std::ffi::OsString {
        self.http_token_file.as_ref().map(|file| file.path.clone().into()).unwrap_or_default()
    }

    pub fn handlers(&self) -> Vec<Handler> {
        self.handlers_after(self)
    }

    /// Returns the handlers for an agent that keeps the `dns_ttl` of its `start`.
    #[cfg_attr(not(feature = "catalog"), expect(unused_variables, reason = "it has no DNS"))]
    pub fn handlers_after(&self, start: &Self) -> Vec<Handler> {
        let handlers = self.event_handlers.iter().map(|it| it.handler(self.event_handler_timeout));
        #[cfg(feature = "catalog")]
        let handlers = handlers.map(|mut handler| {
            handler.drain.iter_mut().for_each(|it| it.dns_ttl = start.dns_ttl);
            handler
        });
        handlers.collect()
    }
}
