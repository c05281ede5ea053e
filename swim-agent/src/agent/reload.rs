//! SIGHUP: applies a changed configuration file without a restart.
//!
//! Log level, metadata, event handlers, services, sealing and its keys apply at once. Flags still
//! override the file, and changes at run time override both. An invalid file changes nothing.

use swim_cli::signals::Hangups;
use swim_cluster::Node;
use swim_handlers::filter::Handler;
#[cfg(feature = "quic")]
use swim_quic::renewal::IdentityFiles as _;
use tokio::sync::watch;
use tokio::task;
use tracing::{error, info, warn};

use crate::agent::config::keyring;
use crate::agent::config::settings::Settings;
use crate::agent::logging::LevelHandle;
use crate::agent::transport::Certificates;
use crate::agent::{Args, systemd};

/// Reads the configuration again at each SIGHUP.
pub(crate) struct Reload {
    /// The flags.
    args: Args,
    /// Settings at the start, to find changes that need a restart.
    start: Settings,
    level: LevelHandle,
    #[cfg(feature = "catalog")]
    catalog: Option<swim_catalog::Catalog>,
}

impl Reload {
    pub(crate) fn new(args: Args, start: Settings, level: LevelHandle) -> Self {
        Self {
            args,
            start,
            level,
            #[cfg(feature = "catalog")]
            catalog: None,
        }
    }

    #[cfg(feature = "catalog")]
    pub(crate) fn with_catalog(self, catalog: swim_catalog::Catalog) -> Self {
        Self { catalog: Some(catalog), ..self }
    }

    /// Reloads the configuration at each signal. Never returns.
    pub(crate) async fn run(
        self,
        handle: Node,
        handlers: watch::Sender<Vec<Handler>>,
        certificates: Certificates,
        mut hangups: Hangups,
    ) {
        loop {
            hangups.next().await;
            let keyring = keyring::path(self.start.sealing.as_ref());
            let certificate = self.start.tls.as_ref().map(|tls| tls.cert());
            let file = self.args.config.as_deref().or(keyring.as_deref()).or(certificate);
            let Some(file) = file else {
                warn!("SIGHUP: no configuration file to reload (set one with --config)");
                continue;
            };
            let file = file.display();
            match self.reload(&handle, &handlers, &certificates).await {
                Ok(for_restart) => {
                    let sealing = if handle.sealing().is_some() { ", sealing" } else { "" };
                    let tls = if self.start.tls.is_some() { ", certificates" } else { "" };
                    let services = if cfg!(feature = "catalog") { ", services" } else { "" };
                    let rest = format!("{sealing}{tls}{services}");
                    info!("SIGHUP: reloaded {file}: log level, metadata, event handlers{rest}");
                    systemd::report_reload(Ok(&for_restart));
                }
                Err(why) => {
                    error!("SIGHUP: nothing was changed: {why}");
                    systemd::report_reload(Err(&why));
                }
            }
        }
    }

    /// Replaces the services of the file, and returns the former ones.
    #[cfg(feature = "catalog")]
    async fn configure_services(
        &self,
        services: Vec<swim_catalog::Service>,
    ) -> Result<Vec<swim_catalog::Service>, String> {
        let Some(catalog) = &self.catalog else { return Ok(Vec::new()) };
        catalog.configure(services).await.map_err(|error| format!("services: {error}"))
    }

    /// Applies all changes, and returns the names of those that need a restart. An error means that
    /// nothing has changed.
    async fn reload(
        &self,
        handle: &Node,
        handlers: &watch::Sender<Vec<Handler>>,
        certificates: &Certificates,
    ) -> Result<String, String> {
        let (args, name) = (self.args.clone(), handle.name().to_owned());
        // A disk that hangs must not stop the agent.
        let read = task::spawn_blocking(move || {
            let settings = Settings::new(args).map_err(|why| why.to_string())?;
            keyring::validate_file(settings.sealing.as_ref())?;
            if let Some(tls) = &settings.tls {
                tls.read_again(&name)?;
            }
            Ok::<_, String>(settings)
        });
        let settings = read.await.map_err(|error| error.to_string())??;
        let for_restart = settings.changes_for_restart(&self.start).join(", ");
        settings.log_warnings();
        // Both can be too large, together with what was set at run time.
        #[cfg(feature = "catalog")]
        let former = self.configure_services(settings.services).await?;
        if let Err(error) = handle.configure_metadata(settings.metadata).await {
            #[cfg(feature = "catalog")]
            self.configure_services(former).await?;
            return Err(error.to_string());
        }
        if let (Some((_, mode)), Some(_)) = (&settings.sealing, handle.sealing()) {
            // The file was valid a moment ago, so this fails only if it has changed since.
            handle.reload_keys(*mode).await.map_err(|error| error.to_string())?;
        }
        // Nothing below can fail.
        if settings.tls.is_some_and(|tls| !certificates.apply(tls)) {
            warn!("this change needs a restart: tls_mode");
        }
        handlers.send_replace(settings.handlers);
        self.level.set(settings.log_level);
        if !for_restart.is_empty() {
            warn!("these changes need a restart: {for_restart}");
        }
        Ok(for_restart)
    }
}
