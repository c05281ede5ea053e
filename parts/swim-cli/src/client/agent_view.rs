//! Reads the state of an agent for a command that finds the agent by its configuration.

use std::env;
use std::time::Duration;

use swim_admin::Token;
use swim_admin::routes::info::InfoBody;
use swim_admin::routes::members::{MemberBody, MembersBody};

use super::{Client, Format, address, token_file};
use crate::output::failure::Failure;

/// Time limit of each request. The commands also work without an answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// An agent and the members that it lists.
pub struct AgentView {
    pub info: InfoBody,
    pub members: Vec<MemberBody>,
}

impl AgentView {
    /// Asks the agent at an address of `--http-addr`. The default token is that of
    /// `SWIM_TOKEN_FILE`.
    pub fn read(address: &str, token: Option<Token>) -> Result<Self, Failure> {
        let usual_token = || token_file::parse(&env::var("SWIM_TOKEN_FILE").ok()?).ok();
        let client = Client {
            http_addr: address::admin(address).map_err(Failure::Usage)?,
            token_file: token.or_else(usual_token),
            ca_file: None,
            format: Format::Json,
            time_limit: Some(TIMEOUT),
            is_confidential: false,
        };
        let info = client.get("/v1/info", &[])?.parse()?;
        let MembersBody { members, .. } = client.get("/v1/members", &[])?.parse()?;
        Ok(Self { info, members })
    }
}
