//! `swim reload`: makes a running agent read its configuration again.

use swim_admin::routes::reload::ReloadBody;

use crate::client::Client;
use crate::output::failure::{Failure, print_stderr};
use crate::output::printable;

/// Make the agent read its configuration, keys and certificates again.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    client: Client,
}

/// Sends one request. The agent answers when it has applied the files, or has rejected them.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let response = args.client.post("/v1/reload", &serde_json::json!({}));
    let response = response.map_err(|failure| match failure {
        Failure::Failed(why) if why.starts_with("wrong token") => Failure::Failed(format!(
            "{why}; after you have replaced its file, wait 5 s or send SIGHUP"
        )),
        other => other,
    })?;
    response.print(to_text)?;
    let body = response.parse::<ReloadBody>()?;
    for warning in body.warnings {
        print_stderr(&format!("warning: {}", printable(&warning)));
    }
    body.refused.map_or(Ok(()), |why| Err(Failure::Failed(printable(&why).into_owned())))
}

fn to_text(body: &ReloadBody) -> String {
    let mut text = format!("reloaded {}", printable(&body.file));
    for (title, keys) in [("applied", &body.applied), ("needs a restart", &body.needs_restart)] {
        if !keys.is_empty() {
            text += &format!("\n{title}: {}", printable(&keys.join(", ")));
        }
    }
    text
}
