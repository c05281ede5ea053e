//! Lists and changes the keys of all members.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use swim_core::{Decline, MemberState};
use swim_wire::seal::{Key, KeyId, KeyringError, Mode};

use crate::calls::queries::{Query, Reply};
use crate::keys::local_keys::{Keyholder, ReadKeys};
use crate::keys::messages::{MemberKeys, Request};
use crate::keys::reboots::reason_to_wait;
use crate::keys::{KeyReport, KeysError};
use crate::node::Node;
use crate::util::lock;

/// Time limit for answers, which may have to wait for a disk.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Relays of each answer, because a lost answer would block the next step.
const RELAYS: u8 = 2;

/// # Encryption keys
///
/// [`keys`](crate::keys) describes a rotation. Each query ends when all live members have answered,
/// or after ten seconds. Without `force`, `use_key` and `remove_key` send two queries. A step fails
/// at once if it would change this node's keys, and the node has [no store](KeysError::NoStore).
impl Node {
    /// Lists the keys of all members.
    ///
    /// # Errors
    /// The node has no keys, or the query cannot be sent.
    pub async fn keys(&self) -> Result<KeyReport, KeysError> {
        self.query_keys(&Request::List).await
    }

    /// Adds a key on all members, for decryption only. The key is sent encrypted.
    ///
    /// # Errors
    /// As [`keys`](Self::keys). Also if this node's own keyring is full.
    pub async fn install_key(&self, key: &Key) -> Result<KeyReport, KeysError> {
        let holder = self.holder()?;
        let is_first = holder.check(|ring| ring.install(key.clone()))?;
        let wrapped = holder.seal().wrap(key)?;
        let report = self.query_keys(&Request::Install(wrapped)).await?;
        if is_first {
            // A member whose leave has arrived during the query may lack the key too.
            lock(&holder.install_times).renew(key.id());
        }
        Ok(report)
    }

    /// Makes all members encrypt with this key.
    ///
    /// # Errors
    /// As [`keys`](Self::keys). Also if this node does not have the key. Without `force`, also if
    /// any member has not confirmed that it has the key. Dead members count too, because they may
    /// come back. So does a member that left before the key was first installed, until
    /// [`tombstone_retention`](crate::Options::tombstone_retention) after its leave, or an hour.
    pub async fn use_key(&self, id: KeyId, force: bool) -> Result<KeyReport, KeysError> {
        self.holder()?.check(|ring| ring.use_key(id))?;
        if !force {
            self.check_ready("using", id, id, |keys| keys.holds(id)).await?;
        }
        self.query_keys(&Request::Use(id)).await
    }

    /// Removes a key on all members.
    ///
    /// # Errors
    /// As [`keys`](Self::keys). Also if this node encrypts with the key. Without `force`, also if
    /// any member has not confirmed that it encrypts with another key. The same members count as
    /// for [`use_key`](Self::use_key) with this node's primary key.
    pub async fn remove_key(&self, id: KeyId, force: bool) -> Result<KeyReport, KeysError> {
        self.holder()?.check(|ring| ring.remove(id))?;
        if !force {
            let primary = self.holder()?.seal().keyring().primary().id();
            self.check_ready("removing", id, primary, |keys| !keys.uses(id)).await?;
        }
        self.query_keys(&Request::Remove(id)).await
    }

    /// Reads the keyring file again, if there is one, and sets the mode.
    ///
    /// # Errors
    /// The node has no keys, or the file is invalid or accessible to all users. Nothing has
    /// changed.
    pub async fn reload_keys(&self, mode: Mode) -> Result<(), KeysError> {
        self.read_keys().await?.apply(mode).map(drop)
    }

    /// The first half of [`reload_keys`](Self::reload_keys), for a reload of several settings.
    #[doc(hidden)]
    pub async fn read_keys(&self) -> Result<ReadKeys, KeysError> {
        let holder = Arc::clone(self.holder()?);
        crate::context::tasks::run_on(&self.context.runtime, holder.read()).await?
    }

    /// Returns the mode of encryption; `None` without keys.
    pub fn sealing(&self) -> Option<Mode> {
        self.context.keys.as_ref().map(|keys| keys.seal().mode())
    }

    fn holder(&self) -> Result<&Arc<Keyholder>, KeysError> {
        self.context.keys.as_ref().ok_or(KeysError::NoKeyring)
    }

    /// Checks that a step with the key `id` locks no member out. Members need the key `primary`
    /// after it.
    async fn check_ready(
        &self,
        step: &'static str,
        id: KeyId,
        primary: KeyId,
        is_ready: impl Fn(&MemberKeys) -> bool,
    ) -> Result<(), KeysError> {
        let report = self.query_keys(&Request::List).await?;
        if report.holding(id) == 0 && step == "removing" {
            return Err(KeyringError::Unknown { id }.into());
        }
        let mut who = report.unconfirmed(is_ready);
        who.extend(self.rebooting(primary).await?);
        if who.is_empty() {
            return Ok(());
        }
        let who = who.into_iter().map(|(name, why)| format!("{name} ({why})")).collect();
        Err(KeysError::Unconfirmed { step, id, who })
    }

    /// Returns the members that may soon return without this key, each with the reason.
    async fn rebooting(&self, id: KeyId) -> Result<Vec<(String, String)>, KeysError> {
        let key_age = lock(&self.holder()?.install_times).age(id);
        let members = self.call(move |core, now| {
            let retention = core.tombstone_retention();
            let with_reason = |name: &str| {
                let leave_age = now - core.left_at(name)?;
                Some((name.to_owned(), reason_to_wait(leave_age, key_age, retention)?))
            };
            core.recently_left().filter_map(with_reason).collect()
        });
        Ok(members.await?)
    }

    async fn query_keys(&self, request: &Request) -> Result<KeyReport, KeysError> {
        if self.holder()?.seal().mode() == Mode::Accept {
            return Err(KeysError::Plain);
        }
        let mut query = Query::new(Query::KEYS);
        (query.payload, query.timeout) = (request.to_payload(), TIMEOUT);
        (query.ack, query.relays) = (false, RELAYS);
        let holder = self.holder()?;
        let _noted = self.client.clone().map(|client| holder.note_client(&query.payload, client));
        let mut answers = self.send_query(query).await?;
        let (mut members, mut silent) = (BTreeMap::new(), BTreeMap::new());
        while let Some(reply) = answers.next().await {
            match reply {
                Reply::Answer { from, payload } => match MemberKeys::parse(&payload) {
                    Some(keys) => drop(members.insert(from, keys)),
                    None => drop(silent.insert(from, "invalid answer".to_owned())),
                },
                Reply::Declined { from, why } => {
                    silent.insert(from, declined(why).to_owned());
                }
                _ => {}
            }
        }
        for (name, why) in self.call(|core, _| core.absent()).await? {
            silent.entry(name).or_insert_with(|| why.to_owned());
        }
        for member in self.members().views().iter().filter(|it| it.state() != MemberState::Left) {
            let why = match member.state() {
                MemberState::Alive => "no answer".to_owned(),
                state => state.to_string(),
            };
            silent.entry(member.name().to_owned()).or_insert(why);
        }
        silent.retain(|name, _| !members.contains_key(name));
        let left = self.call(|core, _| core.recently_left().map(str::to_owned).collect()).await?;
        Ok(KeyReport { members, silent, left })
    }
}

/// Describes why a member did not report its keys.
fn declined(why: Decline) -> &'static str {
    match why {
        Decline::NoHandler => "has no keyring",
        Decline::Busy => "is too busy",
        // Includes reasons of newer versions.
        _ => "failed",
    }
}
