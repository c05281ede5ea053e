//! The parsers of single settings.

pub(crate) mod file_version;

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use swim_admin::Token;
use swim_admin::address::with_port;
use swim_cli::client::token_file;
use swim_cluster::swim_core::Mechanisms;
use swim_cluster::{Node, Seed, no_host, parse_socket_addr};

use self::file_version::{FileVersion, KnownVersion};
#[cfg(feature = "catalog")]
use crate::settings::kind::{self, Kind};

pub(crate) fn name(name: &str) -> Result<String, String> {
    Node::builder().name(name).check().map_err(|error| error.to_string())?;
    Ok(name.to_owned())
}

pub(crate) fn cluster(name: &str) -> Result<String, String> {
    Node::builder().name("n").cluster(name).check().map_err(|error| error.to_string())?;
    Ok(name.to_owned())
}

/// Returns the kind of an address to listen on: that of one host, or a wildcard.
#[cfg(feature = "catalog")]
pub(crate) fn listener(default_port: u16) -> Kind<SocketAddr> {
    kind::text("IP:PORT", move |text| listen_address(text, default_port))
}

pub(super) fn listen_address(text: &str, default_port: u16) -> Result<SocketAddr, String> {
    let address = ip_port(text, default_port)?;
    match no_host(address.ip()) {
        Some(why) if !address.ip().is_unspecified() => Err(why.to_owned()),
        _ => Ok(address),
    }
}

/// Parses the address of a DNS server. The resolver cannot use an interface.
pub(crate) fn dns_server(text: &str) -> Result<SocketAddr, String> {
    match ip_port(text, 53)? {
        SocketAddr::V6(address) if address.ip().is_unicast_link_local() => {
            Err("expected an IP:PORT that is not link-local".to_owned())
        }
        address => Ok(address),
    }
}

fn ip_port(text: &str, port: u16) -> Result<SocketAddr, String> {
    parse_socket_addr(&with_port(text, port)).map_err(|why| match text.contains('%') {
        true => why,
        false => format!("expected IP or IP:PORT, such as 127.0.0.1:{port} or [::1]:{port}"),
    })
}

/// Validates an advertised address. Hosts and interfaces are looked up when the agent starts.
pub(crate) fn advertise(given: &str) -> Result<String, String> {
    let (host, port) = given.rsplit_once(':').unwrap_or((given, "0"));
    let is_name =
        !host.is_empty() && !host.contains(char::is_control) && port.parse::<u16>().is_ok();
    match literal_ip(given).map(no_host) {
        Some(Some(why)) => Err(why.to_owned()),
        None if !is_name => {
            Err("expected IP, INTERFACE or HOST, each with or without :PORT".into())
        }
        _ => Ok(given.to_owned()),
    }
}

/// Parses an IP address with or without a port. Returns `None` for a host name.
pub(crate) fn literal_ip(text: &str) -> Option<IpAddr> {
    text.parse::<SocketAddr>().map(|address| address.ip()).ok().or_else(|| text.parse().ok())
}

pub(crate) fn host_name(text: &str) -> Result<String, String> {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if !(1..=253).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err("expected a host name such as consul, without a port or a wildcard".to_owned());
    }
    Ok(name.to_owned())
}

pub(crate) fn mdns_group(text: &str) -> Result<String, String> {
    match format!("mdns:{text}").parse::<Seed>() {
        Ok(_) => Ok(text.to_owned()),
        Err(_) => Err("expected 1 to 63 letters, digits, - and _".to_owned()),
    }
}

pub(crate) fn mechanisms(text: &str) -> Result<Mechanisms, String> {
    match text {
        "all" => Ok(Mechanisms::all()),
        "lifeguard" => Ok(Mechanisms::lifeguard()),
        "plain" => Ok(Mechanisms::plain()),
        _ => Err(r#"expected one of "all", "lifeguard", "plain""#.to_owned()),
    }
}

pub(crate) fn from_str<T: FromStr<Err: Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: T::Err| error.to_string())
}

/// Keeps the path of a file that is read together with others.
pub(crate) fn path(path: &Path) -> Result<PathBuf, String> {
    Ok(path.to_owned())
}

/// The tokens of one right, and their file for the commands of event handlers.
#[derive(Debug, Clone, PartialEq)]
pub struct TokenFile {
    pub(crate) tokens: Vec<Token>,
    pub path: PathBuf,
    /// False for a pipe, which is read only once.
    pub(crate) is_regular: bool,
    /// The last version that had these tokens.
    pub(crate) version: KnownVersion,
}

impl TokenFile {
    /// Reads the file of the operators. An empty one would lock them out.
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        Self::new(FileVersion::of(path), token_file::read(path)?, path)
    }

    /// Reads a file that revokes its right if it is empty.
    pub(crate) fn read_optional(path: &Path) -> Result<Self, String> {
        Self::new(FileVersion::of(path), token_file::read_optional(path)?, path)
    }

    fn new(version: FileVersion, tokens: Vec<Token>, path: &Path) -> Result<Self, String> {
        let path = std::path::absolute(path).map_err(|error| error.to_string())?;
        // A file that has just been deleted must not pass for a pipe.
        let is_regular = path.metadata().ok().is_none_or(|it| it.is_file());
        Ok(Self { tokens, path, is_regular, version: KnownVersion::new(version) })
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.tokens.iter().any(|token| other.tokens.contains(token))
    }
}
