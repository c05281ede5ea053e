//! Announces the jobs and shards in which the program of this node takes part.
//!
//! These *calls* follow the list of extensions and a mark, as in `9c1f03aa,2,3,g,l,s1024`. No such
//! entry is hexadecimal, so 0.12.0 skips them. A member without the mark may make any call.

use swim_core::{Member, Options};

use crate::env::Env;
use crate::members::member_view::CALLS_MARK;

/// A node with less room than this for its calls sets no mark.
const LEAST_ROOM: usize = 20;

/// Returns the most bytes of the whole value that fit into a datagram beside the largest metadata.
fn max_len(options: &Options) -> usize {
    let largest = Options { metadata_limit: usize::MAX, ..options.clone() }.clamped();
    // The entry, its key and its value each have a tag and a length.
    let taken = options.metadata_limit + 8 + Member::EXTENSIONS.len();
    largest.metadata_limit.saturating_sub(taken)
}

/// Appends the mark to a list of extensions, if there is room for calls.
pub(crate) fn with_mark(list: String, options: &Options) -> String {
    match list.len() {
        len if len + 2 + LEAST_ROOM > max_len(options) => list,
        0 => CALLS_MARK.into(),
        _ => format!("{list},{CALLS_MARK}"),
    }
}

/// Returns this node's list before the mark, and its calls. `None` if it has no mark.
fn own(env: &Env) -> Option<(&str, &str)> {
    env.protocol.local_record().metadata.get(Member::EXTENSIONS)?.split_once(CALLS_MARK)
}

/// Returns the most bytes that the calls of this node may have.
pub(crate) fn room(env: &Env, options: &Options) -> usize {
    own(env).map_or(0, |(extensions, _)| max_len(options).saturating_sub(extensions.len() + 1))
}

/// Replaces the calls. The members in `first` get them at once.
pub(crate) fn announce(env: &mut Env, calls: &str, first: &[&str]) {
    if let Some((extensions, before)) = own(env)
        && before != calls
    {
        let list = format!("{extensions}{CALLS_MARK}{calls}");
        env.actions.extend(env.protocol.set_extensions(list, first));
    }
}
