//! Writes a DNS message that never exceeds its size (RFC 1035, section 4.1).
//!
//! hickory compresses only the first 120 names of a message. A large answer would be up to three
//! times as long, and its length would depend on the order of its records.

use std::borrow::Cow;
use std::net::IpAddr;

use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::RecordType;

pub(super) const HEADER: usize = 12;
/// Bytes of a record besides its name and its data.
pub(super) const RECORD: usize = 10;
/// The name of the question, as the name of a record.
pub(super) const QUESTION: [u8; 2] = pointer(HEADER);
/// A pointer reaches only the bytes before this one.
pub(super) const POINTER_RANGE: usize = 1 << 14;

/// Flags in the third byte of the header.
pub(super) const RESPONSE: u8 = 0x80;
pub(super) const OPCODE: u8 = 0x78;
const AUTHORITATIVE: u8 = 0x04;
const TRUNCATED: u8 = 0x02;
const RECURSION_DESIRED: u8 = 0x01;
/// A flag in the fourth byte.
const CHECKING_DISABLED: u8 = 0x10;

/// The EDNS option 15 for extended errors, with the error 3, "stale answer" (RFC 8914).
pub(super) const STALE: &[u8] = &[0, 15, 0, 2, 0, 3];

/// The size of questions that we offer to receive.
const MAX_QUESTION: u16 = 1_232;

/// Returns the name that stands at this byte of the message, in compressed form.
pub(super) const fn pointer(offset: usize) -> [u8; 2] {
    debug_assert!(offset < POINTER_RANGE, "a pointer has 14 bits");
    (0xc000 | offset as u16).to_be_bytes()
}

/// Returns the type of the record for an address.
pub(super) fn address_type(ip: IpAddr) -> RecordType {
    if ip.is_ipv4() { RecordType::A } else { RecordType::AAAA }
}

/// The sections must be written in this order. Each value is the place of a count in the header.
#[derive(Debug, Clone, Copy)]
pub(super) enum Section {
    Question = 4,
    Answer = 6,
    Authority = 8,
    Additional = 10,
}

pub(super) struct Reply {
    bytes: Vec<u8>,
    /// The size limit, without the bytes of the OPT record.
    limit: usize,
    /// The data of the OPT record, if the client has sent one.
    options: Option<Cow<'static, [u8]>>,
    /// The DO bit of the question, which the reply repeats (RFC 3225).
    pub(super) is_dnssec_ok: bool,
    /// Seconds for which clients may keep the records.
    pub(super) ttl: u32,
    /// Seconds for which clients may keep an empty answer. The SOA record has them (RFC 2308).
    pub(super) negative_ttl: u32,
}

impl Reply {
    /// Starts the reply to the message with this header. The limit must be at least 512.
    pub(super) fn new(to: &[u8; HEADER], limit: usize, options: Option<&'static [u8]>) -> Self {
        let mut bytes = Vec::with_capacity(512);
        bytes.extend([to[0], to[1], RESPONSE | to[2] & (OPCODE | RECURSION_DESIRED)]);
        bytes.push(to[3] & CHECKING_DISABLED);
        bytes.resize(HEADER, 0);
        let limit = limit - options.map_or(0, |options| 1 + RECORD + options.len());
        let options = options.map(Cow::Borrowed);
        Self { bytes, limit, options, is_dnssec_ok: false, ttl: 0, negative_ttl: 0 }
    }

    /// Repeats the question. Returns the place at which its name ends.
    pub(super) fn add_question(&mut self, query: &Query) -> usize {
        for label in query.name().iter().chain([&[][..]]) {
            self.bytes.push(label.len() as u8);
            self.bytes.extend_from_slice(label);
        }
        let end = self.len();
        self.bytes.extend(u16::from(query.query_type()).to_be_bytes());
        self.bytes.extend(u16::from(query.query_class()).to_be_bytes());
        self.count(Section::Question);
        end
    }

    /// Adds a record of the class IN. Returns false if it does not fit.
    pub(super) fn add(
        &mut self,
        section: Section,
        name: &[u8],
        kind: RecordType,
        data: &[u8],
    ) -> bool {
        let fits = name.len() + RECORD + data.len() <= self.room();
        if fits {
            let ttl = if kind == RecordType::SOA { self.negative_ttl } else { self.ttl };
            self.write(section, name, [kind.into(), 1, (ttl >> 16) as u16, ttl as u16], data);
        }
        fits
    }

    /// Adds an A or AAAA record. Returns false if it does not fit.
    pub(super) fn add_address(&mut self, section: Section, name: &[u8], ip: IpAddr) -> bool {
        match ip {
            IpAddr::V4(ip) => self.add(section, name, RecordType::A, &ip.octets()),
            IpAddr::V6(ip) => self.add(section, name, RecordType::AAAA, &ip.octets()),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the bytes that are left for records.
    pub(super) fn room(&self) -> usize {
        self.limit - self.len()
    }

    pub(super) fn has_answers(&self) -> bool {
        self.count_of(Section::Answer) > 0
    }

    pub(super) fn set_authoritative(&mut self) {
        self.bytes[2] |= AUTHORITATIVE;
    }

    pub(super) fn set_truncated(&mut self) {
        self.bytes[2] |= TRUNCATED;
    }

    /// Marks a reply without records as [stale](STALE), with a text that `dig` shows. Up to 200
    /// bytes fit beside any question.
    pub(super) fn explain_stale(&mut self, text: &str) {
        debug_assert!(
            !self.has_answers() && text.len() <= 200,
            "an explanation fits into any reply"
        );
        if let Some(options) = &mut self.options {
            let length = (2 + text.len() as u16).to_be_bytes();
            *options = [&STALE[..2], &length, &STALE[4..], text.as_bytes()].concat().into();
        }
    }

    pub(super) fn finish(mut self, code: ResponseCode) -> Vec<u8> {
        self.bytes[3] |= code.low();
        if let Some(options) = self.options.take() {
            // RFC 6891, section 6.1.3.
            let flags = u16::from(self.is_dnssec_ok) << 15;
            let fields = [RecordType::OPT.into(), MAX_QUESTION, u16::from(code.high()) << 8, flags];
            self.write(Section::Additional, &[0], fields, &options);
        }
        self.bytes
    }

    /// The fields are the type, the class and the two halves of the TTL.
    fn write(&mut self, section: Section, name: &[u8], fields: [u16; 4], data: &[u8]) {
        let [kind, class, ttl_high, ttl_low] = fields;
        let fields = [kind, class, ttl_high, ttl_low, data.len() as u16];
        self.bytes.extend_from_slice(name);
        self.bytes.extend_from_slice(fields.map(u16::to_be_bytes).as_flattened());
        self.bytes.extend_from_slice(data);
        self.count(section);
    }

    fn count_of(&self, section: Section) -> u16 {
        u16::from_be_bytes([self.bytes[section as usize], self.bytes[section as usize + 1]])
    }

    fn count(&mut self, section: Section) {
        debug_assert!(
            self.bytes[section as usize + 2..HEADER].iter().all(|byte| *byte == 0),
            "the sections are written in their order"
        );
        let count = (self.count_of(section) + 1).to_be_bytes();
        self.bytes[section as usize..][..2].copy_from_slice(&count);
    }
}
