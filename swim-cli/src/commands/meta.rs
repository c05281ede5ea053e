//! `swim meta`: changes a running agent's metadata.

use std::collections::BTreeMap;

use clap::Subcommand;
use swim_admin::routes::metadata::{MetadataBody, MetadataRequest};

use crate::client::{Client, Endpoint};
use crate::output;
use crate::output::failure::{self, Failure};

/// Change the metadata of the agent, which all members receive.
#[derive(clap::Args)]
#[command(after_help = "Example: swim meta set role=db zone=eu")]
pub struct Args {
    #[command(subcommand)]
    change: Change,
    #[command(flatten)]
    endpoint: Endpoint,
}

#[derive(Subcommand)]
enum Change {
    /// Add pairs or replace their values.
    Set {
        /// The pairs to set.
        #[arg(required = true, value_name = "K=V", value_parser = pair)]
        pairs: Vec<(String, String)>,
    },
    /// Remove pairs.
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

/// Sends one request and prints the new metadata. Standard error names keys that come back later,
/// and says if the change is not stored.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let request = match &args.change {
        Change::Set { pairs } => {
            let set: BTreeMap<_, _> = pairs.iter().cloned().collect();
            MetadataRequest { set, remove: Vec::new() }
        }
        Change::Rm { keys } => MetadataRequest { set: BTreeMap::new(), remove: keys.clone() },
    };
    let response = Client::new(&args.endpoint).put("/v1/metadata", &request)?;
    response.print(args.endpoint.format(), |body: &MetadataBody| match body.metadata.len() {
        0 => "no metadata".to_owned(),
        _ => output::pairs(&body.metadata),
    })?;
    let body: MetadataBody = response.parse()?;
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
