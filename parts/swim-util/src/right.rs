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
    Other,
    /// The client has hung up, or the kernel cannot be asked.
    Unknown,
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
            User::Other => {
                "only root and the agent's user may do this: use sudo, or give the agent and its \
                 clients tokens (http_token_file)"
            }
            User::Unknown => {
                "the kernel does not name the user of this connection, so not even sudo allows \
                 this: give the agent and its clients tokens (http_token_file), or use a Unix socket"
            }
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
        if self.is_restricted() && is_of_check { "output left out: use sudo" } else { reason }
    }
}
