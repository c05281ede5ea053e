//! Names the sender of a request, for the log lines of its changes.

use std::fs;
use std::net::IpAddr;
use std::sync::Arc;

/// The sender of a request. Both HTTP listeners add it to each request. It gives no right.
#[derive(Debug, Clone, Copy, Default)]
pub struct Client {
    /// Its user, if it runs on this host and the kernel says so.
    pub uid: Option<u32>,
    pub address: Option<IpAddr>,
    /// Whether it says that it is a health check, which any client may have defined.
    pub is_check: bool,
}

impl Client {
    /// Returns `root (uid 0)`, or else an address. Call it only for a change, because it reads
    /// `/etc/passwd`. The static program knows no other source of names.
    pub fn name(self) -> Arc<str> {
        let users = self.uid.and_then(|_| fs::read("/etc/passwd").ok()).unwrap_or_default();
        self.name_among(&String::from_utf8_lossy(&users)).into()
    }

    fn name_among(self, users: &str) -> String {
        let name = match (self.uid, self.address) {
            (Some(uid), _) => match user_name(users, uid) {
                Some(name) => format!("{name} (uid {uid})"),
                None => format!("uid {uid}"),
            },
            (None, Some(address)) => address.to_canonical().to_string(),
            (None, None) => "unknown".to_owned(),
        };
        if self.is_check { name + ", as a health check" } else { name }
    }
}

/// Returns the name of this process's user, if the system shows it.
pub fn own_user_name() -> Option<String> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let uid =
        status.lines().find_map(|line| line.strip_prefix("Uid:")?.split_whitespace().next())?;
    let users = fs::read("/etc/passwd").ok()?;
    user_name(&String::from_utf8_lossy(&users), uid.parse().ok()?).map(str::to_owned)
}

/// Finds a user in lines of the form `NAME:PASSWORD:UID:...`.
fn user_name(users: &str, uid: u32) -> Option<&str> {
    users.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
        let mut fields = line.split(':');
        let (name, id) = (fields.next()?, fields.nth(1)?);
        (id.parse() == Ok(uid)).then_some(name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_comes_before_the_address() {
        let users = "#old:x:7:7::/:\n\nroot:x:0:0::/root:/bin/sh\ndeploy:x:1000:7::/:\n";
        let address = "::ffff:10.0.0.5".parse().ok();
        for (uid, address, is_check, expected) in [
            (Some(0), address, false, "root (uid 0)"),
            (Some(1000), None, true, "deploy (uid 1000), as a health check"),
            (Some(7), address, false, "uid 7"),
            (None, address, false, "10.0.0.5"),
            (None, None, false, "unknown"),
        ] {
            assert_eq!(Client { uid, address, is_check }.name_among(users), expected);
        }
    }
}
