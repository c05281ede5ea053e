//! The system's settings for DNS. On Linux, they are those of resolv.conf(5) as glibc reads them.
//!
//! No content of that file is an error or worth a log line, because the C libraries skip what they
//! do not understand.

use std::net::SocketAddr;
use std::time::Duration;

use hickory_resolver::proto::rr::Name;

const DNS_PORT: u16 = 53;

#[derive(Debug, Clone, PartialEq)]
pub(super) struct SystemConf {
    /// The address of each server, or the reason why it has none.
    pub(super) servers: Vec<Result<SocketAddr, String>>,
    pub(super) domains: Vec<Name>,
    pub(super) options: Options,
}

/// The options of resolv.conf that can change the result of a lookup.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Options {
    pub(super) ndots: usize,
    /// How long one server gets for a question, with all attempts.
    pub(super) timeout: Duration,
    pub(super) edns0: bool,
    pub(super) use_vc: bool,
    pub(super) no_aaaa: bool,
    pub(super) no_tld_query: bool,
    pub(super) single_request: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            ndots: 1,
            timeout: Duration::from_secs(10),
            edns0: true,
            use_vc: false,
            no_aaaa: false,
            no_tld_query: false,
            single_request: false,
        }
    }
}

#[cfg(not(target_os = "linux"))]
impl SystemConf {
    pub(super) fn read() -> Self {
        match hickory_resolver::system_conf::read_system_conf() {
            Ok((config, options)) => Self {
                servers: config
                    .name_servers
                    .iter()
                    .map(|it| Ok((it.ip, DNS_PORT).into()))
                    .collect(),
                domains: config.search().iter().chain(config.domain()).cloned().collect(),
                options: Options { ndots: options.ndots, ..Options::default() },
            },
            Err(error) => Self {
                servers: vec![Err(format!("the system's DNS settings: {error}"))],
                domains: Vec::new(),
                options: Options::default(),
            },
        }
    }
}

#[cfg(target_os = "linux")]
impl SystemConf {
    const MAX_SERVERS: usize = 3;
    const MAX_NDOTS: u32 = 15;

    /// Reads the file and the variables that amend it. An unreadable file counts as empty.
    pub(super) fn read() -> Self {
        let file = std::fs::read("/etc/resolv.conf").unwrap_or_default();
        let variable = |name| std::env::var(name).ok();
        let host_name = gethostname::gethostname();
        Self::parse(
            &String::from_utf8_lossy(&file),
            variable("LOCALDOMAIN").as_deref(),
            &variable("RES_OPTIONS").unwrap_or_default(),
            &host_name.to_string_lossy(),
        )
    }

    fn parse(file: &str, search: Option<&str>, more_options: &str, host_name: &str) -> Self {
        // A keyword counts only at the start of a line, and with a value.
        let is_setting = |line: &&str| {
            !line.starts_with(char::is_whitespace) && line.split_whitespace().nth(1).is_some()
        };
        let lines = Vec::from_iter(file.lines().filter(is_setting));
        let text = format!("{}\noptions {more_options}", lines.join("\n"));
        let (parsed, _skipped) = resolv_conf::Config::parse_with_errors(text.as_bytes());

        // The library rejects the names of many interfaces, such as `br-lan`.
        let mut servers = Vec::from_iter(lines.into_iter().filter_map(name_server));
        servers.truncate(Self::MAX_SERVERS);
        if servers.is_empty() {
            servers.push(Ok(([127, 0, 0, 1], DNS_PORT).into()));
        }
        let domains: Vec<&str> = match search {
            Some(search) => search.split_whitespace().collect(),
            None if parsed.get_search().is_none() && parsed.get_domain().is_none() => {
                host_name.split_once('.').map(|(_, domain)| domain).into_iter().collect()
            }
            None => parsed.get_last_search_or_domain().map(String::as_str).collect(),
        };
        let seconds = parsed.timeout.max(1).saturating_mul(parsed.attempts.max(1));
        Self {
            servers,
            domains: domains.into_iter().filter_map(|it| Name::from_ascii(it).ok()).collect(),
            options: Options {
                ndots: parsed.ndots.min(Self::MAX_NDOTS) as usize,
                timeout: Duration::from_secs(seconds.into()),
                edns0: parsed.edns0,
                use_vc: parsed.use_vc,
                no_aaaa: parsed.no_aaaa,
                no_tld_query: parsed.no_tld_query,
                single_request: parsed.single_request,
            },
        }
    }
}

/// Returns the server of a line `nameserver IP[%INTERFACE]`, or `None` for any other line.
#[cfg(target_os = "linux")]
fn name_server(line: &str) -> Option<Result<SocketAddr, String>> {
    let mut words = line.split([';', '#']).next()?.split_whitespace();
    let ("nameserver", given) = (words.next()?, words.next()?) else { return None };
    let (ip, interface) = given.split_once('%').unwrap_or((given, ""));
    let mut address = SocketAddr::new(ip.parse().ok().or_else(|| inet_aton(ip))?, DNS_PORT);
    if let SocketAddr::V6(address) = &mut address
        && address.ip().is_unicast_link_local()
    {
        let Some(index) = interface_index(interface) else {
            return Some(Err(format!("the DNS server {given:?} names no interface of this host")));
        };
        address.set_scope_id(index);
    }
    Some(Ok(address))
}

/// Reads the further forms of IPv4 that inet_aton(3) has, such as `0`, `127.1` and `0x7f.0.0.01`.
#[cfg(target_os = "linux")]
fn inet_aton(text: &str) -> Option<std::net::IpAddr> {
    let number = |part: &str| {
        let (digits, radix) = match part.strip_prefix("0x").or_else(|| part.strip_prefix("0X")) {
            Some(digits) => (digits, 16),
            None => (part, if part.starts_with('0') { 8 } else { 10 }),
        };
        u32::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))
    };
    let numbers: Vec<u32> = text.split('.').map(number).collect::<Option<_>>()?;
    // The last number fills all remaining bytes.
    let (last, first) = numbers.split_last().filter(|_| numbers.len() <= 4)?;
    let mut bytes = last.to_be_bytes();
    for (byte, number) in bytes.iter_mut().zip(first) {
        if *byte != 0 {
            return None;
        }
        *byte = u8::try_from(*number).ok()?;
    }
    Some(bytes.into())
}

/// Also finds an interface that has only a link-local address, which `if_addrs` may leave out.
#[cfg(target_os = "linux")]
fn interface_index(name: &str) -> Option<u32> {
    let socket = std::net::UdpSocket::bind("[::]:0").ok()?;
    rustix::net::netdevice::name_to_index(socket, name).ok().or_else(|| name.parse().ok())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    fn parse(file: &str) -> SystemConf {
        SystemConf::parse(file, None, "", "web")
    }

    fn domains(conf: &SystemConf) -> String {
        Vec::from_iter(conf.domains.iter().map(Name::to_ascii)).join(" ")
    }

    #[test]
    fn host_domain_is_only_the_default() {
        for (file, search, expected) in [
            ("", None, "corp.test"),
            ("search\n search a.test", None, "corp.test"),
            ("search a.test b.test", None, "a.test b.test"),
            ("domain a.test\nsearch b.test", None, "b.test"),
            ("search a.test\ndomain b.test", None, "b.test"),
            ("search .", None, "."),
            ("search a.test", Some("b.test c.test"), "b.test c.test"),
            ("search a.test", Some(""), ""),
        ] {
            let conf = SystemConf::parse(file, search, "", "web.corp.test");
            assert_eq!(domains(&conf), expected, "{file:?} {search:?}");
        }
    }

    #[test]
    fn odd_words_are_skipped() {
        let file = "search a..b ~. lan\r\noptions strict-error ndots:2\nnonsense \u{fffd}\n\
                    nameserver dns.test\nnameserver 10.0.0.1 # \u{fffd}";
        let conf = parse(file);
        assert_eq!(conf.servers, [Ok(([10, 0, 0, 1], 53).into())]);
        assert!(domains(&conf).ends_with("lan") && conf.options.ndots == 2, "{conf:?}");
    }

    #[test]
    fn one_to_three_servers_are_asked() {
        let server = |host| Ok(([127, 0, 0, host], 53).into());
        assert_eq!(parse("search a.test").servers, [server(1)]);
        let file = String::from_iter((2..7).map(|host| format!("nameserver 127.0.0.{host}\n")));
        assert_eq!(parse(&file).servers, [2, 3, 4].map(server));
    }

    #[test]
    fn short_forms_of_ipv4_are_read() {
        let server = |text: &str| name_server(&format!("nameserver {text}"));
        for (text, ip) in [("0", [0; 4]), ("127.1", [127, 0, 0, 1]), ("0xa.010.258", [10, 8, 1, 2])]
        {
            assert_eq!(server(text), Some(Ok((ip, 53).into())), "{text}");
        }
        for text in ["1.2.3.4.5", "1.2.3.256", "256.1", "1..2", "+1", "08", "dns"] {
            assert_eq!(server(text), None, "{text}");
        }
    }

    #[test]
    fn unknown_interface_spoils_only_its_server() {
        let servers = parse("nameserver fe80::1%no-such.7\nnameserver fd00::1%no-such.7").servers;
        assert!(servers[0].as_ref().is_err_and(|why| why.contains("%no-such.7")), "{servers:?}");
        assert_eq!(servers[1], Ok("[fd00::1]:53".parse().unwrap()));
    }

    #[test]
    fn options_are_amended_and_kept_in_range() {
        let file = "options ndots:2 timeout:0 attempts:0 use-vc\n# options no-aaaa";
        let expected = Options {
            ndots: 15,
            timeout: Duration::from_secs(1),
            edns0: false,
            use_vc: true,
            no_tld_query: true,
            ..Options::default()
        };
        assert_eq!(SystemConf::parse(file, None, "ndots:99 no-tld-query", "").options, expected);
    }
}
