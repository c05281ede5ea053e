//! Finds a name in the hosts file, by the rules of hosts(5).
//!
//! The file may be a block list of several megabytes, so it is read line by line. The library would
//! load all names, and reject the file for one byte that is not UTF-8.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::IpAddr;
use std::path::PathBuf;

/// Returns the addresses of a host, those of IPv4 first. The name may have a final dot.
pub(crate) fn addresses(name: &str) -> Vec<IpAddr> {
    File::open(path()).map_or_else(|_| Vec::new(), |file| find(name, BufReader::new(file)))
}

fn path() -> PathBuf {
    if cfg!(windows) {
        let root = PathBuf::from(std::env::var_os("SystemRoot").unwrap_or_default());
        root.join(r"System32\drivers\etc\hosts")
    } else {
        PathBuf::from("/etc/hosts")
    }
}

fn find(name: &str, file: impl BufRead) -> Vec<IpAddr> {
    let name = name.trim_end_matches('.');
    let mut found = Vec::<IpAddr>::new();
    for line in file.split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        let entry = line.trim_start_matches('\u{feff}').split('#').next().unwrap_or_default();
        let mut words = entry.split_ascii_whitespace();
        if let Some(address) = words.next()
            && words.any(|word| word.trim_end_matches('.').eq_ignore_ascii_case(name))
            && let Ok(ip) = address.parse()
            && !found.contains(&ip)
        {
            found.push(ip);
        }
    }
    found.sort_by_key(IpAddr::is_ipv6);
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_lines_hide_no_other_entry() {
        let file = b"\xef\xbb\xbffd00::1 db\r\n# Z\xfcrich db\nnonsense db\n10.0.0.9 web # db\n\
                     \t10.0.0.1\tdb.test DB. #\xff\n10.0.0.1 db\n10.0.0.8 db2\n10.0.0.2 db";
        for name in ["db", "Db."] {
            let found = Vec::from_iter(find(name, &file[..]).iter().map(IpAddr::to_string));
            assert_eq!(found, ["10.0.0.1", "10.0.0.2", "fd00::1"]);
        }
        assert!(find("10.0.0.9", &file[..]).is_empty());
    }
}
