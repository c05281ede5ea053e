//! The settings of service discovery: the services of this agent, and the ports for clients.

use std::net::SocketAddr;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use swim_catalog::dns::Domain;
use swim_catalog::{Catalog, Service};
use swim_cli::client::address;

use crate::agent::config::value;

/// The flags. The file has keys with the same names.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Listeners {
    /// Address of a DNS server for the services, by UDP and TCP [default: none].
    #[arg(long, value_name = "IP:PORT", value_parser = address::bind)]
    pub(crate) dns_listen: Option<SocketAddr>,
    /// Domain of the DNS server, as in web.service.swim [default: swim].
    #[arg(long, value_name = "NAME", value_parser = Domain::from_str)]
    pub(crate) dns_domain: Option<Domain>,
    /// Address of a read-only API for the clients of Consul; needs --http-token-file if other
    /// machines can reach it [default: none].
    #[arg(long, value_name = "IP:PORT", value_parser = address::bind)]
    pub(crate) consul_listen: Option<SocketAddr>,
}

impl Listeners {
    /// Adds the keys of the file for which there is no flag.
    pub(crate) fn or(self, file: Self) -> Self {
        Self {
            dns_listen: self.dns_listen.or(file.dns_listen),
            dns_domain: self.dns_domain.or(file.dns_domain),
            consul_listen: self.consul_listen.or(file.consul_listen),
        }
    }

    /// Rejects an API for Consul's clients that other machines can reach without a token.
    pub(crate) fn check_access(&self, has_token: bool) -> Result<(), String> {
        match self.consul_listen {
            Some(address) if !address.ip().is_loopback() && !has_token => Err(format!(
                "{address} is open to other machines: set a token (http_token_file, \
                 --http-token-file), or use a loopback address"
            )),
            _ => Ok(()),
        }
    }
}

pub(crate) fn domain<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Domain>, D::Error> {
    value::parsed(from, |text| text.parse().map_err(|error| format!("{error}")))
}

/// A valid service. An error has the position of its table.
#[derive(Deserialize)]
#[serde(try_from = "Service")]
struct Valid(Service);

impl TryFrom<Service> for Valid {
    type Error = String;

    fn try_from(service: Service) -> Result<Self, String> {
        match service.validate() {
            Ok(()) => Ok(Self(service)),
            Err(error) => {
                Err(format!("service {:.64}: {error}", service.id().escape_debug().to_string()))
            }
        }
    }
}

pub(crate) fn services<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Service>, D::Error> {
    let services = value::tables(from, "[[services]]")?;
    let services: Vec<Service> = services.into_iter().map(|Valid(service)| service).collect();
    Catalog::validate(&services).map_err(D::Error::custom)?;
    Ok(services)
}
