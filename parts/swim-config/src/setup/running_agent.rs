//! Finds the running agent that belongs to a configuration, through its HTTP API.

use std::env;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use swim_admin::address::{HTTP_PORT, HttpAddr};
use swim_admin::routes::info::InfoBody;
use swim_cli::client::agent_view::AgentView;
use swim_cli::output::failure::Failure;
use swim_cluster::internal::DEFAULT_PORT;

use crate::settings::{self, Bind, Flags, Scope, Settings};
use crate::setup::folders::Folders;

/// Returns the view of the agent that runs with the files of `swim init`, if it answers.
pub(super) fn of(folders: &Folders) -> Option<AgentView> {
    let mut flags = Flags::default();
    flags.set_all("config", folders.all_config().map(Into::into).collect());
    find(&flags).ok().flatten()
}

/// Returns the view of the agent, or `None` if no agent runs.
///
/// # Errors
/// An agent may run, but cannot be asked. Or the agent that answers has other settings.
pub(super) fn find(flags: &Flags) -> Result<Option<AgentView>, Failure> {
    let is_read = |key: &str| {
        key.starts_with("http_") || ["cluster", "name", "bind", "keyring_file"].contains(&key)
    };
    let settings = settings::load(flags, Scope::Only(is_read))?.settings;
    // The token with the fewest rights will do, and it goes only to the agent's own addresses.
    let token_files = [
        &settings.http_read_token_file,
        &settings.http_service_token_file,
        &settings.http_token_file,
    ];
    let token = token_files.into_iter().flatten().find_map(|file| file.tokens.first());
    let own = Vec::from_iter(settings.http_addr.iter().filter_map(client_address));
    let mut addresses = own.clone();
    // As for other commands, the variable replaces the default address.
    if let Ok(selected) = env::var("SWIM_HTTP_ADDR") {
        addresses.retain(|it| *it != format!("127.0.0.1:{HTTP_PORT}") && *it != selected);
        addresses.push(selected);
    }

    let mut result = Ok(None);
    for address in addresses {
        match AgentView::read(&address, token.filter(|_| own.contains(&address)).cloned()) {
            Ok(view) if has_settings(&view.info, &settings) => return Ok(Some(view)),
            Ok(_) => {
                let why = format!("the agent at {address} has another cluster, name or `bind`");
                result = Err(Failure::Failed(why));
            }
            Err(Failure::Unreachable { .. }) => {}
            Err(failure) => result = Err(failure),
        }
    }
    result
}

fn client_address(listener: &HttpAddr) -> Option<String> {
    match listener {
        HttpAddr::None => None,
        HttpAddr::Tcp(address) if address.port() == 0 => None,
        HttpAddr::Tcp(SocketAddr::V4(any)) if any.ip().is_unspecified() => {
            Some(SocketAddr::from((Ipv4Addr::LOCALHOST, any.port())).to_string())
        }
        HttpAddr::Tcp(SocketAddr::V6(any)) if any.ip().is_unspecified() => {
            Some(SocketAddr::from((Ipv6Addr::LOCALHOST, any.port())).to_string())
        }
        listener => Some(listener.to_string()),
    }
}

/// A host can run several agents, and a trial may have the default address of the API.
fn has_settings(info: &InfoBody, settings: &Settings) -> bool {
    let Ok(bound) = info.bind_address.parse::<SocketAddr>() else { return false };
    let port = settings.bind.as_ref().map_or(DEFAULT_PORT, Bind::port);
    let address = settings.bind.as_ref().and_then(Bind::address);
    info.cluster == settings.cluster
        && info.sealing != "off"
        && settings.name.as_ref().is_none_or(|name| *name == info.name)
        && (port == 0 || port == bound.port())
        && address.is_none_or(|it| it.ip().is_unspecified() || it.ip() == bound.ip())
}
