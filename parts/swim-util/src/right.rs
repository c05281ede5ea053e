//! The rights of clients, which the routes of both HTTP listeners declare.

/// The requests that a client may send. Each right includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Right {
    /// Health checks, metrics and the files of the web page, which need no token.
    Open,
    /// Reads that show no secret.
    Read,
    /// Changes to the services that were added at run time, and reports to TTL checks.
    Services,
    /// All requests.
    Full,
}

impl Right {
    /// Says which tokens have this right.
    pub fn requirement(self) -> &'static str {
        match self {
            Self::Open => "this request needs no token",
            Self::Read => "this request needs a token",
            Self::Services => {
                "this request needs the token of http_service_token_file or http_token_file"
            }
            Self::Full => "this request needs the token of http_token_file",
        }
    }
}

/// The reason of an instance on a dead member. It comes from no check.
pub const MEMBER_IS_DEAD: &str = "its member is dead";

/// A header of each HTTP check. Others may have defined the check, so its request must not get the
/// rights of the agent's user.
pub const CHECK_HEADER: &str = "swim-check";

/// The user of a connection, as the kernel reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum User {
    /// Root or the agent's user. Also any client whose user does not matter, as with a token.
    Trusted,
    /// Another user, with its ID.
    Other(u32),
    /// It has the rights of another user.
    Unknown(Obstacle),
}

impl User {
    /// Returns true for a user with an ID that is not trusted. All users outside of a user
    /// namespace share one ID, and so count as one user.
    pub fn can_own_checks(self) -> bool {
        matches!(self, Self::Other(_) | Self::Unknown(Obstacle::Outside))
    }
}

/// The reason why the user of a client is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// The request has the [`CHECK_HEADER`].
    Check,
    /// The client has closed its socket, which then has no owner.
    HungUp,
    /// No socket of this host has the address from which the connection comes.
    Translated,
    /// The kernel does not describe its sockets.
    NoLookup,
    /// The agent has the ID that the kernel gives for all users outside of its user namespace.
    Unmapped,
    /// The client has that ID. It may be the host's root.
    Outside,
}

impl Obstacle {
    /// Says why the client is refused, and what to do.
    pub fn refusal(self) -> &'static str {
        macro_rules! with_remedies {
            ($cause:literal) => {
                concat!(
                    "the user of this client is unknown, because ",
                    $cause,
                    " use a Unix socket (http_addr) or tokens (http_token_file), or give all users \
                     all rights (trust_local_users)"
                )
            };
        }
        match self {
            Self::Check => "a health check has only the rights of other users: give it a token",
            Self::HungUp => with_remedies!("it has closed its connection: wait for the answer,"),
            Self::Translated => with_remedies!(
                "NAT has changed its address: exclude the interface lo from masquerading,"
            ),
            Self::NoLookup => with_remedies!("the agent has neither sock_diag nor /proc/net/tcp:"),
            Self::Unmapped => with_remedies!(
                "the agent runs as nobody, like all users outside of a user namespace: run it as \
                 another user,"
            ),
            Self::Outside => with_remedies!(
                "the agent's user namespace shows all outside users as nobody, even root: run the \
                 command as the agent's user or in its container,"
            ),
        }
    }
}

/// All that one client may do. Both listeners add it to each request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grant {
    pub right: Right,
    pub user: User,
}

impl Grant {
    /// All requests, and whole answers.
    pub const FULL: Self = Self { right: Right::Full, user: User::Trusted };

    /// Returns true if the client gets no keys, payloads or output of checks, whatever its right.
    pub fn is_restricted(self) -> bool {
        self.user != User::Trusted
    }

    /// Says why the client cannot send a request that needs this right, and what to do.
    pub fn refusal(self, needed: Right) -> &'static str {
        match self.user {
            User::Trusted => needed.requirement(),
            User::Other(_) => {
                "only root and the agent's user may do this: use sudo, or give the agent and its \
                 clients tokens (http_token_file)"
            }
            User::Unknown(obstacle) => obstacle.refusal(),
        }
    }

    /// Returns the right by which the client sees the output of this agent's own checks.
    pub fn right_to_output(self) -> Right {
        if self.is_restricted() { Right::Open } else { self.right }
    }

    /// Returns the reason for the status of an instance as the client sees it. Any member may
    /// publish the output of its checks there, so a restricted client gets no reason of a check.
    pub fn shown_reason<'a>(self, status: &str, reason: &'a str) -> &'a str {
        let is_of_check = status != "maintenance" && !["", MEMBER_IS_DEAD].contains(&reason);
        match self.user {
            User::Other(_) if is_of_check => "output left out: use sudo",
            User::Unknown(_) if is_of_check => "output left out: your user is unknown",
            _ => reason,
        }
    }
}
