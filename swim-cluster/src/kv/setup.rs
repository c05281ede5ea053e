//! Adds keys and values to a node that starts.

use std::collections::BTreeMap;
use std::time::Instant;

use swim_kv::{Batch, Copies, Limits, Replicator};
use swim_node::{Config, NodeCore};
use tokio::sync::watch;

use crate::error::SpawnError;

/// The settings of keys and values.
pub(crate) struct KvSetup {
    /// `None` if the node neither has keys and values nor holds those of others.
    pub(crate) limits: Option<Limits>,
    pub(crate) initial_keys: BTreeMap<String, Vec<u8>>,
}

impl Default for KvSetup {
    fn default() -> Self {
        Self { limits: Some(Limits::default()), initial_keys: BTreeMap::new() }
    }
}

fn refused(why: impl ToString) -> SpawnError {
    SpawnError::InitialKeys { why: why.to_string() }
}

impl KvSetup {
    /// Checks the initial keys and adds the extension. Returns the channel of its copies.
    pub(crate) fn install(
        &self,
        config: &mut Config,
    ) -> Result<watch::Receiver<Copies>, SpawnError> {
        let (sender, copies) = watch::channel(Copies::default());
        if let Some(limits) = self.limits {
            limits.check(self.initial_keys.clone().into_iter()).map_err(refused)?;
            let publish = move |copies: &Copies| drop(sender.send_replace(copies.clone()));
            config.optional_extensions.push(Box::new(Replicator::new(limits).on_change(publish)));
        } else if !self.initial_keys.is_empty() {
            return Err(refused("`kv` turns keys and values off"));
        }
        Ok(copies)
    }

    /// Writes the initial keys, before the node has received any packet.
    pub(crate) fn write_initial_keys(
        self,
        mut core: NodeCore,
        now: Instant,
    ) -> Result<NodeCore, SpawnError> {
        if self.initial_keys.is_empty() {
            return Ok(core);
        }
        let mut batch = Batch::default();
        self.initial_keys.into_iter().for_each(|(key, value)| batch.set(key, value));
        let written = core.with_extension(now, |kv: &mut Replicator, cx| kv.write(cx, batch));
        let why = "the codec has no frames, or `metadata_limit` leaves no room to announce keys";
        written.ok_or_else(|| refused(why))?.map_err(refused)?;
        Ok(core)
    }
}
