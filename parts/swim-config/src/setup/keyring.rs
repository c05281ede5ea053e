//! Decides which keys of an invitation `swim init` writes.
//!
//! **No run brings back an old key.** It may have leaked, and the cluster no longer accepts it.

use std::path::Path;

use swim_cli::output::failure::{Failure, print_stderr};
use swim_cli::output::printable;
use swim_cluster::internal::{InstallOrder, KeyHistory, invitation_mark};
use swim_cluster::keys::{Key, KeyId, Keyring};

use crate::settings::Declared;
use crate::setup::folders::{self, Folders, cannot_write};
use crate::setup::invitation::Invitation;
use crate::setup::running_agent;

/// Returns the keys that replace the `held` ones at `path`, or `None` if those stay.
pub(super) fn invited_keys(
    invitation: &Invitation,
    held: Option<&Keyring>,
    path: &Path,
    folders: &Folders,
) -> Result<Option<Keyring>, Failure> {
    // The keys of another cluster are not newer. A host may move there, and come back.
    let cluster = Declared::read(&[folders.config()]).ok().and_then(|it| it.cluster);
    let is_moving = cluster.is_some_and(|it| it != invitation.cluster);
    let history = if is_moving { KeyHistory::default() } else { read_history(path)? };
    // A cluster can return to a former key. So only a key that no member has accepted is in doubt.
    let former = if invitation_mark(path).exists() { &invitation.former_keys[..] } else { &[] };
    if let Some(keys) = merge(&invitation.keys, former, held, &history) {
        // The history may lack old keys, and a cluster may have returned to a former one.
        let primary = keys.primary().id();
        let is_unknown_change = held.is_some_and(|it| it.primary().id() != primary)
            && history.latest() != Some(primary);
        if is_unknown_change && !is_moving && runs_with_seeds(folders, invitation) {
            return Err(Failure::Usage(format!(
                "this host is a member of the invitation's cluster already, so the key {primary} \
                 may be older than a rotation: get a new invitation with `swim invite`, or stop \
                 the agent to take that key"
            )));
        }
        return Ok(held.is_none_or(|it| it.to_text() != keys.to_text()).then_some(keys));
    }
    let why = format!(
        "the invitation is older than a rotation, which has replaced its key {}: get \
         a new one with `swim invite`, or delete {} to return to that key",
        invitation.keys.primary().id(),
        printable(&KeyHistory::path(path).to_string_lossy())
    );
    if held.is_none() {
        return Err(Failure::Usage(why));
    }
    print_stderr(&format!("warning: the keyring stays, because {why}"));
    Ok(None)
}

/// Returns whether this host's agent exchanges packets with all seeds of an invitation. One seed
/// would not do, because it may have missed the same rotation as this host.
fn runs_with_seeds(folders: &Folders, invitation: &Invitation) -> bool {
    let Some(agent) = running_agent::of(folders) else { return false };
    let alive = Vec::from_iter(agent.members.iter().filter(|it| it.state == "alive"));
    let is_alive = |seed: &String| alive.iter().any(|it| it.address == *seed);
    alive.len() > 1 && invitation.seeds.iter().all(is_alive)
}

/// Returns the keys of a host that accepts the `invited` ones, or `None` if those are outdated.
/// `former` has the keys that the inviter has replaced.
fn merge(
    invited: &Keyring,
    former: &[KeyId],
    held: Option<&Keyring>,
    history: &KeyHistory,
) -> Option<Keyring> {
    let primary = invited.primary();
    let is_current = held.is_some_and(|it| it.primary().id() == primary.id());
    // The latest key may repair a keyring that is lost, or was overwritten by mistake.
    let is_replaced = history.contains(primary.id()) && history.latest() != Some(primary.id());
    // This host may have gone back to an old key that it did not recognize.
    let own = held.map(Keyring::primary).map(Key::id).or(history.latest());
    let is_newer = own.is_some_and(|id| former.contains(&id));
    if is_replaced && !is_current && !is_newer {
        return None;
    }
    // The host may have got the next key of a rotation since the invitation.
    let mut keys = held.filter(|_| is_current).cloned().unwrap_or(Keyring::new(primary.clone()));
    for key in invited.keys() {
        let is_held = held.is_some_and(|it| it.get(key.id()).is_some());
        if is_held || !history.contains(key.id()) {
            // A full keyring keeps its own keys.
            let _ = keys.install(key.clone());
        }
    }
    Some(keys)
}

fn read_history(keyring: &Path) -> Result<KeyHistory, Failure> {
    KeyHistory::read(keyring).map_err(|error| {
        let path = KeyHistory::path(keyring);
        Failure::Failed(format!("cannot read {}: {error}", printable(&path.to_string_lossy())))
    })
}

/// Writes the `new` keys, and adds them to the history. The agent would miss them if an operator
/// replaced the file while it is down. Marks a host as invited if the primary key is new to it.
pub(super) fn write(
    path: &Path,
    held: Option<&Keyring>,
    new: &Keyring,
    invitation: Option<&Invitation>,
) -> Result<(), Failure> {
    // A generated key replaces none. If it was a mistake, an invitation must undo it.
    let history = if invitation.is_some() { read_history(path)? } else { KeyHistory::default() };
    // The mark comes first, because the next run takes a keyring for complete.
    let mark = invitation_mark(path);
    if invitation.is_none() {
        // Usually there is none.
        let _ = std::fs::remove_file(&mark);
    } else if held.is_none_or(|it| it.get(new.primary().id()).is_none()) {
        folders::write_secret(&mark, "").map_err(cannot_write(path))?;
    }
    if let Some(Invitation { next_keys, .. }) = invitation.filter(|it| !it.next_keys.is_empty()) {
        let (order, file) =
            (InstallOrder::read(path).after(new, next_keys), InstallOrder::path(path));
        folders::write_secret(&file, &order.to_text()).map_err(cannot_write(&file))?;
    }
    folders::write_secret(path, &new.to_text()).map_err(cannot_write(path))?;
    let former = invitation.map_or(&[][..], |it| &it.former_keys);
    write_history(path, former, &history.after(held, new))
}

/// Adds the inviter's former keys to the history of a keyring that stays, if both hosts have the
/// same primary key. This host may have got that key by file, or from an older release.
pub(super) fn add_former_keys(path: &Path, held: &Keyring, invitation: &Invitation) {
    let former = &invitation.former_keys;
    if held.primary().id() == invitation.keys.primary().id()
        && let Ok(history) = KeyHistory::read(path)
        && !former.iter().all(|id| history.contains(*id))
    {
        // The set-up is complete without it, as beside a mounted secret.
        let _ = write_history(path, former, &history.after(None, held));
    }
}

/// Writes a history, after the `former` keys that it lacks.
fn write_history(keyring: &Path, former: &[KeyId], history: &KeyHistory) -> Result<(), Failure> {
    let earlier = former.iter().filter(|id| !history.contains(**id));
    let text = String::from_iter(earlier.map(|id| format!("{id}\n"))) + &history.to_text();
    let path = KeyHistory::path(keyring);
    folders::write_secret(&path, &text).map_err(cannot_write(&path))
}

/// Returns the line that says how a running agent gets the changed files, if the command to start
/// it does not.
pub(super) fn advice(folders: &Folders, has_new_keys: bool, has_new_config: bool) -> &'static str {
    match folders {
        Folders::User(_) if has_new_config => "If the agent runs already, restart it.\n",
        Folders::User(_) if has_new_keys => "If the agent runs already, run `swim reload`.\n",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use swim_cluster::keys::Algorithm;

    use super::*;

    #[test]
    fn invitation_brings_back_no_former_key() {
        let keys = [(); 3].map(|()| Key::generate(Algorithm::default()).unwrap());
        // Each digit is a key, and the primary one is first.
        let ring = |digits: &str| {
            let lines = digits.bytes().map(|it| keys[usize::from(it - b'0')].to_text().to_string());
            Keyring::parse(Vec::from_iter(lines).join("\n").as_bytes()).ok()
        };
        // The host had these keyrings in turn. An empty one is lost, and an empty result refused.
        for (life, invited, expected) in [
            (&["0", "01", "10", "1"][..], "0", ""),
            (&["0", "01", "10", "1"], "01", ""),
            (&["0", "01", "10", "1"], "10", "1"),
            (&["0", "01", "10"], "0", ""),
            (&["0", "01"], "0", "01"),
            (&["0", "01"], "1", "1"),
            (&["0", "02", "0"], "02", "0"),
            (&["0"], "01", "01"),
            (&["0"], "10", "10"),
            (&["0", "1", "0"], "0", "0"),
            (&["0", "1", ""], "0", ""),
            (&["0", "1", ""], "1", "1"),
        ] {
            let (mut history, mut held) = (KeyHistory::default(), None);
            for next in life.iter().map(|it| ring(it)) {
                if let Some(next) = &next {
                    history = history.after(held.as_ref(), next);
                }
                held = next;
            }
            let merged = merge(&ring(invited).unwrap(), &[], held.as_ref(), &history);
            let [merged, expected] = [merged, ring(expected)].map(|it| format!("{it:?}"));
            assert_eq!(merged, expected, "{life:?} gets {invited}");
        }
    }
}
