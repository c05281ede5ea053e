//! `swim meta`: shows and changes a running agent's metadata.

use std::collections::BTreeMap;

use clap::Subcommand;
use swim_admin::routes::info::InfoBody;
use swim_admin::routes::members::MemberDetailBody;
use swim_admin::routes::metadata::{MetadataBody, MetadataRequest};

use crate::client::{Client, Format};
use crate::commands::info;
use crate::output;
use crate::output::failure::{self, Failure};

/// List or change the metadata of the agent, which all members receive.
#[derive(clap::Args)]
#[command(after_help = "Example: swim meta set role=db zone=eu")]
pub struct Args {
    #[command(subcommand)]
    command: MetaCommand,
    #[command(flatten)]
    client: Client,
}

#[derive(Subcommand)]
enum MetaCommand {
    /// List the agent's metadata. `swim members` shows that of all members.
    #[command(alias = "ls")]
    List,
    /// Add pairs or replace their values.
    Set {
        /// The pairs to set.
        #[arg(required = true, value_name = "K=V", value_parser = pair)]
        pairs: Vec<(String, String)>,
    },
    /// Remove pairs.
    #[command(aliases = ["remove", "delete", "del"])]
    Rm {
        /// The keys to remove.
        #[arg(required = true, value_name = "K")]
        keys: Vec<String>,
    },
}

/// Parses `K=V`.
pub fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

/// Prints the metadata after the change. Standard error names keys that are absent or come back
/// later, and says if the change is not stored.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let client = &args.client;
    let mut request = MetadataRequest::default();
    let mut absent = Vec::new();
    match &args.command {
        MetaCommand::List => {
            let metadata = current(client)?;
            let body = MetadataBody { metadata, not_stored: None, returns: BTreeMap::new() };
            return match client.format {
                Format::Json => output::print_json(&body),
                Format::Table => output::print(&to_text(&body)),
            };
        }
        MetaCommand::Set { pairs } => request.set.extend(pairs.iter().cloned()),
        MetaCommand::Rm { keys } => {
            let metadata = current(client)?;
            absent.extend(keys.iter().filter(|key| !metadata.contains_key(*key)));
            request.remove.clone_from(keys);
        }
    }
    let response = client.put("/v1/metadata", &request)?;
    response.print(to_text)?;
    let body: MetadataBody = response.parse()?;
    for key in absent {
        failure::print_stderr(&format!("this agent has no metadata key {key:?}"));
    }
    for (key, event) in &body.returns {
        let event = match event.as_str() {
            "restart" => "when the agent restarts",
            _ => "when its value in the configuration changes",
        };
        let key = output::printable(key);
        failure::print_stderr(&format!("{key} is also configured, and returns {event}"));
    }
    if let Some(why) = body.not_stored {
        let why = output::printable(&why);
        failure::print_stderr(&format!(
            "warning: changed, but not stored: {why}. The agent tries again, and loses the change \
             if it restarts before that succeeds"
        ));
    }
    Ok(())
}

/// Requests the metadata of the agent.
fn current(client: &Client) -> Result<BTreeMap<String, String>, Failure> {
    let agent: InfoBody = client.get("/v1/info", &[])?.parse()?;
    let details: MemberDetailBody = client.get(&info::path(&agent.name), &[])?.parse()?;
    Ok(details.member.map(|member| member.metadata).unwrap_or_default())
}

fn to_text(body: &MetadataBody) -> String {
    if body.metadata.is_empty() { "no metadata".to_owned() } else { output::pairs(&body.metadata) }
}

#[cfg(test)]
mod tests {
    use super::pair;

    #[test]
    fn value_may_be_empty_or_contain_equals_signs() {
        assert_eq!(pair("k=").unwrap(), ("k".to_owned(), String::new()));
        assert_eq!(pair("k=a=b").unwrap(), ("k".to_owned(), "a=b".to_owned()));
        assert!(pair("k").is_err() && pair("=v").is_err());
    }
}
