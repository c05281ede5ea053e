//! Reads the fields of a protobuf message in place, without copies and without recursion.

use std::borrow::Cow;
use std::ops::Deref;

use super::varint::{decode_varint, encode_varint};
use super::wire_type;
use crate::error::DecodeError;

/// Maximum nesting of groups, as in prost.
const MAX_GROUP_DEPTH: usize = 100;

/// Reads a field's number and wire type.
#[inline]
fn key(rest: &mut &[u8]) -> Option<(u32, u8)> {
    let key = u32::try_from(decode_varint(rest)?).ok()?;
    // No field has the number 0.
    (key >= 8).then_some((key >> 3, key as u8 & 7))
}

/// Iterates over the fields of one message.
#[derive(Clone)]
pub(crate) struct Fields<'a> {
    message: &'static str,
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    /// Reads the fields in `bytes`. Errors contain the name `message`.
    #[inline]
    pub(crate) fn of(message: &'static str, bytes: &'a [u8]) -> Self {
        Self { message, rest: bytes }
    }

    /// Returns what was not read so far.
    pub(crate) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Skips to the next field with this number and returns its content.
    ///
    /// # Errors
    /// The errors of the iterator, and [`DecodeError::WireType`] for that field.
    pub(crate) fn next_bytes(
        &mut self,
        number: u32,
        name: &'static str,
    ) -> Result<Option<&'a [u8]>, DecodeError> {
        for field in self {
            let field = field?;
            if field.number == number {
                return field.bytes(name).map(Some);
            }
        }
        Ok(None)
    }

    /// Returns `None` for invalid protobuf. Most fields are numbers, short strings or messages.
    #[inline(always)]
    fn read(&mut self) -> Option<Field<'a>> {
        match *self.rest {
            [key @ 8..0x80, len @ 0..0x80, ref rest @ ..] if key & 7 == wire_type::DELIMITED => {
                let (bytes, rest) = rest.split_at_checked(len.into())?;
                self.rest = rest;
                Some(Field { number: u32::from(key >> 3), value: Value::Bytes(bytes) })
            }
            [key @ 8..0x80, ref rest @ ..] if key & 7 == wire_type::VARINT => {
                self.rest = rest;
                Some(Field {
                    number: u32::from(key >> 3),
                    value: Value::Varint(decode_varint(&mut self.rest)?),
                })
            }
            _ => self.read_any(),
        }
    }

    fn read_any(&mut self) -> Option<Field<'a>> {
        let (number, kind) = key(&mut self.rest)?;
        if kind == wire_type::START_GROUP {
            self.skip_group(number)?;
            return Some(Field { number, value: Value::Other });
        }
        Some(Field { number, value: self.read_value(kind)? })
    }

    #[inline(always)]
    fn read_value(&mut self, kind: u8) -> Option<Value<'a>> {
        match kind {
            wire_type::VARINT => decode_varint(&mut self.rest).map(Value::Varint),
            wire_type::FIXED64 => {
                let (raw, rest) = self.rest.split_first_chunk()?;
                self.rest = rest;
                Some(Value::Fixed64(u64::from_le_bytes(*raw)))
            }
            wire_type::FIXED32 => {
                let (raw, rest) = self.rest.split_first_chunk()?;
                self.rest = rest;
                Some(Value::Fixed32(raw))
            }
            wire_type::DELIMITED => {
                let len = usize::try_from(decode_varint(&mut self.rest)?).ok()?;
                let (bytes, rest) = self.rest.split_at_checked(len)?;
                self.rest = rest;
                Some(Value::Bytes(bytes))
            }
            _ => None,
        }
    }

    /// Skips to the end of a group. The schema has none, but an unknown field may have any type.
    #[cold]
    #[inline(never)]
    fn skip_group(&mut self, number: u32) -> Option<()> {
        let mut open = [number; MAX_GROUP_DEPTH];
        let mut depth = 1;
        while depth > 0 {
            match key(&mut self.rest)? {
                (number, wire_type::START_GROUP) => {
                    *open.get_mut(depth)? = number;
                    depth += 1;
                }
                (number, wire_type::END_GROUP) if number == open[depth - 1] => depth -= 1,
                (_, kind) => {
                    self.read_value(kind)?;
                }
            }
        }
        Some(())
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<Field<'a>, DecodeError>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let (message, left) = (self.message, self.rest.len());
        if let Some(field) = self.read() {
            return Some(Ok(field));
        }
        // The iterator ends after an error.
        self.rest = &[];
        Some(Err(DecodeError::Malformed { message, left }))
    }
}

/// Returns the texts at the start of a message, as long as they have this field number and 1 to
/// 127 bytes. Also returns the rest of the message.
///
/// Their headers are ASCII characters, so all of them are checked as one text. That is several
/// times faster than to read field by field.
pub(crate) fn leading_texts(
    number: u32,
    message: &[u8],
) -> (impl ExactSizeIterator<Item = &str>, &[u8]) {
    let key = (number << 3) as u8 | wire_type::DELIMITED;
    let (mut count, mut rest) = (0, message);
    while let [found @ 0..0x80, len @ 1..0x80, ref tail @ ..] = *rest
        && found == key
        && let Some(tail) = tail.get(usize::from(len)..)
    {
        (count, rest) = (count + 1, tail);
    }
    let (mut fields, count, rest) = match str::from_utf8(&message[..message.len() - rest.len()]) {
        Ok(fields) => (fields, count, rest),
        Err(_) => ("", 0_usize, message),
    };
    let texts = (0..count).map(move |_| {
        // No character is split, because ASCII headers surround each text.
        let (text, others) = fields[2..].split_at(fields.as_bytes()[1].into());
        fields = others;
        text
    });
    (texts, rest)
}

/// One field of a message.
pub(crate) struct Field<'a> {
    /// Its number in the schema.
    pub(crate) number: u32,
    value: Value<'a>,
}

enum Value<'a> {
    Varint(u64),
    Fixed64(u64),
    /// A reference, so that all contents have the same place. Mixed sizes stall each copy.
    Fixed32(&'a [u8; 4]),
    Bytes(&'a [u8]),
    /// A wire type that no field of the schema has.
    Other,
}

impl<'a> Field<'a> {
    /// The value of a varint. Errors contain `name`, here and below.
    #[inline]
    pub(crate) fn uint64(&self, name: &'static str) -> Result<u64, DecodeError> {
        match self.value {
            Value::Varint(value) => Ok(value),
            _ => Err(DecodeError::WireType { field: name }),
        }
    }

    /// The value of a varint of at most 32 bits.
    pub(crate) fn uint32(&self, name: &'static str) -> Result<u32, DecodeError> {
        narrow(name, self.uint64(name)?)
    }

    /// The value of a 64-bit number.
    pub(crate) fn fixed64(&self, name: &'static str) -> Result<u64, DecodeError> {
        match self.value {
            Value::Fixed64(value) => Ok(value),
            _ => Err(DecodeError::WireType { field: name }),
        }
    }

    /// The content of a string, bytes or a message.
    #[inline]
    pub(crate) fn bytes(&self, name: &'static str) -> Result<&'a [u8], DecodeError> {
        match self.value {
            Value::Bytes(bytes) => Ok(bytes),
            _ => Err(DecodeError::WireType { field: name }),
        }
    }

    /// Stores the content in `slot`. It is an error if the slot is already filled.
    pub(crate) fn bytes_once(
        &self,
        name: &'static str,
        slot: &mut Option<&'a [u8]>,
    ) -> Result<(), DecodeError> {
        match slot.replace(self.bytes(name)?) {
            None => Ok(()),
            Some(_) => Err(DecodeError::Repeated { field: name }),
        }
    }
}

/// The type of the numbers in a column.
#[derive(Clone, Copy)]
pub(crate) enum Number {
    Varint,
    Fixed32,
    Fixed64,
}

/// A column of numbers, as one packed run.
///
/// Nearly all senders write one run, which is borrowed. Parsers must also accept several runs, and
/// numbers outside of runs. These are copied, and never take more bytes than in the packet.
#[derive(Default)]
pub(crate) struct Column<'a>(Cow<'a, [u8]>);

impl<'a> Column<'a> {
    /// Adds the numbers of one field.
    #[inline]
    pub(crate) fn add(
        &mut self,
        name: &'static str,
        of: Number,
        field: &Field<'a>,
    ) -> Result<(), DecodeError> {
        if let Value::Bytes(run) = field.value
            && self.0.is_empty()
        {
            self.0 = Cow::Borrowed(run);
            return Ok(());
        }
        self.append(name, of, &field.value)
    }

    #[cold]
    fn append(
        &mut self,
        name: &'static str,
        of: Number,
        value: &Value<'a>,
    ) -> Result<(), DecodeError> {
        // A number does not continue in the next run.
        match of {
            Number::Varint => check_last_varint(name, &self.0)?,
            Number::Fixed32 => drop(fixed::<4>(name, &self.0)?),
            Number::Fixed64 => drop(fixed::<8>(name, &self.0)?),
        }
        let numbers = self.0.to_mut();
        match (of, value) {
            (_, Value::Bytes(run)) => numbers.extend_from_slice(run),
            (Number::Varint, Value::Varint(number)) => encode_varint(*number, numbers),
            (Number::Fixed32, Value::Fixed32(number)) => numbers.extend_from_slice(*number),
            (Number::Fixed64, Value::Fixed64(number)) => numbers.extend(number.to_le_bytes()),
            _ => return Err(DecodeError::WireType { field: name }),
        }
        Ok(())
    }
}

impl Deref for Column<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

/// Checks that the last number is complete: only the last byte of a varint is below 0x80.
#[inline]
fn check_last_varint(column: &'static str, numbers: &[u8]) -> Result<(), DecodeError> {
    match numbers.last() {
        Some(0x80..) => Err(DecodeError::Malformed { message: column, left: 1 }),
        _ => Ok(()),
    }
}

/// Iterates over a packed column of varints.
pub(crate) struct Varints<'a> {
    column: &'static str,
    rest: &'a [u8],
}

impl<'a> Varints<'a> {
    /// Reads the numbers in `bytes`. Errors contain the name `column`.
    #[inline]
    pub(crate) fn of(column: &'static str, bytes: &'a [u8]) -> Self {
        Self { column, rest: bytes }
    }

    /// Counts the remaining numbers.
    ///
    /// # Errors
    /// [`DecodeError::Malformed`] if the last number is truncated.
    #[inline]
    pub(crate) fn count_left(&self) -> Result<usize, DecodeError> {
        check_last_varint(self.column, self.rest)?;
        Ok(self.rest.iter().filter(|byte| **byte < 0x80).count())
    }
}

impl Varints<'_> {
    /// Returns the next number, or 0 after the last one.
    #[inline]
    pub(crate) fn next_or_zero(&mut self) -> Result<u64, DecodeError> {
        if self.rest.is_empty() {
            return Ok(0);
        }
        let (message, left) = (self.column, self.rest.len());
        if let Some(number) = decode_varint(&mut self.rest) {
            return Ok(number);
        }
        // The column ends after an error.
        self.rest = &[];
        Err(DecodeError::Malformed { message, left })
    }
}

impl Iterator for Varints<'_> {
    type Item = Result<u64, DecodeError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() { None } else { Some(self.next_or_zero()) }
    }
}

/// Returns the numbers of a packed column, of `N` bytes each.
///
/// # Errors
/// [`DecodeError::UnevenColumn`].
pub(crate) fn fixed<'a, const N: usize>(
    column: &'static str,
    bytes: &'a [u8],
) -> Result<&'a [[u8; N]], DecodeError> {
    match bytes.as_chunks() {
        (numbers, []) => Ok(numbers),
        _ => Err(DecodeError::UnevenColumn { column, len: bytes.len(), size: N }),
    }
}

/// Converts bytes to a string.
#[inline]
pub(crate) fn text<'a>(field: &'static str, bytes: &'a [u8]) -> Result<&'a str, DecodeError> {
    str::from_utf8(bytes).map_err(|_| DecodeError::NotUtf8 { field, len: bytes.len() })
}

/// Converts `value` to a smaller type.
///
/// # Errors
/// [`DecodeError::NumberTooLarge`].
pub(crate) fn narrow<T: TryFrom<u64> + Bounded>(
    field: &'static str,
    value: u64,
) -> Result<T, DecodeError> {
    T::try_from(value).map_err(|_| DecodeError::NumberTooLarge { field, found: value, max: T::MAX })
}

/// Types for [`narrow`].
pub(crate) trait Bounded {
    /// The largest value.
    const MAX: u64;
}

impl Bounded for u8 {
    const MAX: u64 = u8::MAX as u64;
}

impl Bounded for u32 {
    const MAX: u64 = u32::MAX as u64;
}
