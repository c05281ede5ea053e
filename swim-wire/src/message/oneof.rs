//! Decodes a protobuf `oneof`.

use crate::error::DecodeError;
use crate::protobuf::reader::{Field, Fields};
use crate::tally::Tally;

/// Returns the field of a `oneof` that is set in `body`, with its kind. `kind_of` returns the kind
/// of a field number, if it belongs to the `oneof`.
///
/// If no known field is set, a newer sender has set an unknown one. The message is then counted as
/// one of an unknown kind.
///
/// # Errors
/// [`DecodeError::Repeated`] if several are set. Protobuf would use the last one, but a valid
/// sender never writes two.
#[inline]
pub(crate) fn one_of<'a, K>(
    name: &'static str,
    kind_of: impl Fn(u32) -> Option<K>,
    body: &'a [u8],
    tally: &mut Tally<'_>,
) -> Result<Option<(K, Field<'a>)>, DecodeError> {
    let mut found = None;
    let mut unknown = 0;
    for field in Fields::of(name, body) {
        let field = field?;
        let Some(kind) = kind_of(field.number) else {
            unknown += 1;
            continue;
        };
        if found.replace((kind, field)).is_some() {
            return Err(DecodeError::Repeated { field: name });
        }
    }
    match found {
        Some(_) => tally.decoded.skipped_fields += unknown,
        None => tally.decoded.skipped_kinds += 1,
    }
    Ok(found)
}
