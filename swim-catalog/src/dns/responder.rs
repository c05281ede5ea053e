//! Answers one DNS message, without I/O.

use std::collections::HashSet;
use std::hash::Hash;
use std::net::IpAddr;

use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::opt::EdnsOption;
use hickory_proto::rr::rdata::{NS, SOA, SRV};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;

use super::names::{Domain, Subject};
use crate::catalog::Catalog;
use crate::index::Index;
use crate::listing::Listing;
use crate::selection::Selection;

const HEADER: usize = 12;
/// Bytes of a record besides its name and its data.
const RECORD: usize = 10;
/// Bytes of a name that points to the question.
const POINTER: usize = 2;
/// Bytes of the OPT record with its one option.
const EDNS: usize = 17;
/// Size limit of an answer by UDP: without EDNS, and with it. HAProxy asks for the second.
const UDP_LIMITS: (usize, usize) = (512, 8_192);
/// The option for extended errors, and the error "stale answer" (RFC 8914).
const STALE: (u16, [u8; 2]) = (15, [0, 3]);

/// How a question has arrived, which limits the size of its answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Carrier {
    /// By UDP.
    Datagram,
    /// By TCP.
    Stream,
}

/// Answers DNS messages from a catalog.
#[derive(Debug, Clone)]
pub struct Responder {
    catalog: Catalog,
    domain: Domain,
    random: Pcg64,
}

/// An answer, and the bytes that are left for its records.
struct Answer<'a> {
    message: Message,
    room: usize,
    query: &'a Query,
    random: &'a mut Pcg64,
}

fn address_data(ip: IpAddr) -> (RData, usize) {
    match ip {
        IpAddr::V4(ip) => (RData::A(ip.into()), 4),
        IpAddr::V6(ip) => (RData::AAAA(ip.into()), 16),
    }
}

/// Returns the bytes of a name without compression.
fn name_len(name: &Name) -> usize {
    name.iter().map(|label| label.len() + 1).sum::<usize>() + 1
}

impl Responder {
    /// Creates a responder for the names in this domain.
    pub fn new(catalog: Catalog, domain: Domain) -> Self {
        let random = Pcg64::seed_from_u64(catalog.index().version);
        Self { catalog, domain, random }
    }

    /// Returns a responder that shuffles in another order.
    pub(super) fn fork(&mut self) -> Self {
        Self { random: Pcg64::seed_from_u64(self.random.random()), ..self.clone() }
    }

    /// Returns the answer to a message, or `None` if the bytes are no question.
    pub fn answer(&mut self, bytes: &[u8], carrier: Carrier) -> Option<Vec<u8>> {
        let header = bytes.first_chunk::<HEADER>().filter(|header| header[2] & 0x80 == 0)?;
        let id = u16::from_be_bytes([header[0], header[1]]);
        let Ok(request) = Message::from_vec(bytes) else {
            return Message::error_msg(id, OpCode::Query, ResponseCode::FormErr).to_vec().ok();
        };
        let mut message = Message::new(id, MessageType::Response, request.metadata.op_code);
        message.metadata.recursion_desired = request.metadata.recursion_desired;
        let index = self.catalog.index();
        message.edns = request.edns.as_ref().map(|_| {
            let mut edns = Edns::new();
            edns.set_max_payload(1_232);
            if index.is_stale {
                edns.options_mut().insert(EdnsOption::Unknown(STALE.0, STALE.1.into()));
            }
            edns
        });
        let [query] = &request.queries[..] else {
            message.metadata.response_code = ResponseCode::FormErr;
            return message.to_vec().ok();
        };
        message.queries.push(query.clone());
        let limit = match carrier {
            Carrier::Datagram => {
                usize::from(request.max_payload()).clamp(UDP_LIMITS.0, UDP_LIMITS.1)
            }
            Carrier::Stream => u16::MAX.into(),
        };
        let used =
            HEADER + name_len(query.name()) + 4 + if request.edns.is_some() { EDNS } else { 0 };
        let mut answer = Answer { message, room: limit - used, query, random: &mut self.random };
        let is_transfer = matches!(query.query_type(), RecordType::AXFR | RecordType::IXFR);
        let is_internet = matches!(query.query_class(), DNSClass::IN | DNSClass::ANY);
        let code = match self.domain.subject(query.name()) {
            _ if request.metadata.op_code != OpCode::Query => ResponseCode::NotImp,
            _ if request.version() > 0 => ResponseCode::BADVERS,
            Some(subject) if is_internet && !is_transfer => {
                answer.fill(&index, &self.domain, subject)
            }
            _ => ResponseCode::Refused,
        };
        drop(index);
        answer.message.metadata.response_code = code;
        answer.message.to_vec().ok()
    }
}

impl Answer<'_> {
    fn fill(&mut self, index: &Index, domain: &Domain, subject: Subject) -> ResponseCode {
        // An empty answer would make a load balancer drop all of its servers.
        if !index.is_synced {
            return ResponseCode::ServFail;
        }
        let soa = || {
            let (server, contact) = (domain.name("ns"), domain.name("hostmaster"));
            RData::SOA(SOA::new(server, contact, index.version as u32, 3_600, 600, 86_400, 0))
        };
        let exists = match subject {
            Subject::Apex => {
                match self.query.query_type() {
                    RecordType::SOA => self.add(soa(), 0),
                    RecordType::NS => self.add(RData::NS(NS(domain.name("ns"))), 0),
                    _ => false,
                };
                true
            }
            Subject::Branch => true,
            Subject::Service { name, tag } => {
                let tags = if tag.is_empty() { Vec::new() } else { vec![tag] };
                let (selection, all) =
                    (Selection { only_healthy: true, tags }, index.instances(&name));
                let mut found: Vec<_> = all.iter().filter(|it| selection.selects(it)).collect();
                self.add_instances(domain, &mut found);
                // HAProxy takes an empty answer for a fault of the server, and keeps its last one.
                !found.is_empty()
            }
            Subject::Member(name) => {
                index.address_of(&name).map(|ip| self.add_address(ip)).is_some()
            }
            Subject::Address(ip) => {
                self.add_address(ip);
                true
            }
            Subject::Nothing => false,
        };
        self.message.metadata.authoritative = true;
        if self.message.answers.is_empty() && !self.message.metadata.truncation {
            self.message.authorities.push(Record::from_rdata(domain.name(""), 0, soa()));
        }
        if exists { ResponseCode::NoError } else { ResponseCode::NXDomain }
    }

    /// Adds a record with `len` bytes of data. Returns false if it does not fit.
    fn add(&mut self, data: RData, len: usize) -> bool {
        let Some(room) = self.room.checked_sub(POINTER + RECORD + len) else {
            self.message.metadata.truncation = true;
            return false;
        };
        self.room = room;
        self.message.answers.push(Record::from_rdata(self.query.name().clone(), 0, data));
        true
    }

    /// Returns instances with distinct keys in random order, a few more than can fit. It skips those
    /// without a key.
    fn draw<'a, K: Eq + Hash>(
        &mut self,
        found: &mut [&'a Listing],
        key: impl Fn(&Listing) -> Option<K>,
    ) -> Vec<&'a Listing> {
        let most = found.len().min(self.room / (POINTER + RECORD + 4) + 1);
        let (mut keys, mut drawn) = (HashSet::with_capacity(most), Vec::with_capacity(most));
        for at in 0..found.len() {
            if drawn.len() == most {
                break;
            }
            found.swap(at, self.random.random_range(at..found.len()));
            if key(found[at]).is_some_and(|key| keys.insert(key)) {
                drawn.push(found[at]);
            }
        }
        // A key that many instances have is drawn early.
        drawn.shuffle(self.random);
        drawn
    }

    fn is_for(&self, kind: RecordType) -> bool {
        [kind, RecordType::ANY].contains(&self.query.query_type())
    }

    /// Adds an address, if the question is for its family.
    fn add_address(&mut self, ip: IpAddr) {
        let (data, len) = address_data(ip);
        if self.is_for(data.record_type()) {
            self.add(data, len);
        }
    }

    fn add_instances(&mut self, domain: &Domain, found: &mut [&Listing]) {
        for (kind, is_v4) in [(RecordType::A, true), (RecordType::AAAA, false)] {
            if self.is_for(kind) {
                let ip = |it: &Listing| Some(it.address().ip()).filter(|ip| ip.is_ipv4() == is_v4);
                for instance in self.draw(found, ip) {
                    self.add_address(instance.address().ip());
                }
            }
        }
        if self.query.query_type() != RecordType::SRV {
            return;
        }
        let mut targets = Vec::new();
        for instance in self.draw(found, |it| Some(it.address())) {
            let target = domain.target(instance);
            let data = SRV::new(1, instance.weight, instance.address().port(), target.clone());
            if !self.add(RData::SRV(data), 6 + name_len(&target)) {
                break;
            }
            targets.push((target, instance.address().ip()));
        }
        // A client asks for the addresses that are missing here.
        let mut added = HashSet::new();
        for (target, ip) in targets {
            let (data, len) = address_data(ip);
            let Some(room) = self.room.checked_sub(name_len(&target) + RECORD + len) else { break };
            if added.insert(target.clone()) {
                self.room = room;
                self.message.additionals.push(Record::from_rdata(target, 0, data));
            }
        }
    }
}
