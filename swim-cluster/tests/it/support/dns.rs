//! DNS server on loopback with A, AAAA and SRV records that a test can change or silence.
#![allow(dead_code, reason = "each test file uses a part of this")]

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::str::FromStr as _;
use std::sync::{Arc, Mutex};
use std::thread;

use hickory_proto::op::{Message, MessageType, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA, SRV};
use hickory_proto::rr::{Name, RData, Record, RecordType};

/// Priority, host and port of an SRV target.
pub(crate) type Service = (u16, &'static str, u16);

#[derive(Debug, Default)]
struct Zone {
    records: HashMap<(Name, RecordType), Vec<RData>>,
    silent: bool,
    silent_hosts: Vec<Name>,
    failing: Vec<(Name, RecordType)>,
    asked: Vec<Name>,
}

/// DNS server. Its thread ends with the test process.
pub(crate) struct Dns {
    pub(crate) address: SocketAddr,
    zone: Arc<Mutex<Zone>>,
}

impl Dns {
    pub(crate) fn start() -> Self {
        Self::start_at("127.0.0.1:0")
    }

    pub(crate) fn start_at(address: &str) -> Self {
        let socket = UdpSocket::bind(address).expect("a free port");
        let address = socket.local_addr().expect("it is bound");
        let zone = Arc::new(Mutex::new(Zone::default()));
        let served = Arc::clone(&zone);
        thread::spawn(move || serve(&socket, &served));
        Self { address, zone }
    }

    /// Replaces the addresses of a host.
    pub(crate) fn hosts(&self, name: &str, ips: Vec<IpAddr>) {
        let (v4, v6): (Vec<_>, Vec<_>) = ips.into_iter().partition(IpAddr::is_ipv4);
        let data = |ip| match ip {
            IpAddr::V4(ip) => RData::A(A(ip)),
            IpAddr::V6(ip) => RData::AAAA(AAAA(ip)),
        };
        self.set(name, RecordType::A, v4.into_iter().map(data).collect());
        self.set(name, RecordType::AAAA, v6.into_iter().map(data).collect());
    }

    /// Replaces the targets of a service.
    pub(crate) fn services(&self, name: &str, targets: Vec<Service>) {
        let data = |(priority, host, port): Service| {
            // A label of an answer can have any bytes.
            let labels = host.trim_end_matches('.').split('.').map(str::as_bytes);
            RData::SRV(SRV::new(priority, 1, port, Name::from_labels(labels).expect("a name")))
        };
        self.set(name, RecordType::SRV, targets.into_iter().map(data).collect());
    }

    /// Stops answering.
    pub(crate) fn silence(&self) {
        self.zone.lock().expect("no panic").silent = true;
    }

    /// Stops answering queries for a host.
    pub(crate) fn silence_host(&self, name: &str) {
        let name = Name::from_str(name).expect("a name");
        self.zone.lock().expect("no panic").silent_hosts.push(name);
    }

    /// Answers SERVFAIL to the queries for the IPv4 addresses of a host.
    pub(crate) fn fail_ipv4(&self, name: &str) {
        let name = Name::from_str(name).expect("a name");
        self.zone.lock().expect("no panic").failing.push((name, RecordType::A));
    }

    /// Returns the number of queries so far.
    pub(crate) fn asked(&self) -> usize {
        self.zone.lock().expect("no panic").asked.len()
    }

    /// Returns whether there was a query for this name.
    pub(crate) fn has_query_for(&self, name: &str) -> bool {
        let name = Name::from_str(name).expect("a name");
        self.zone.lock().expect("no panic").asked.contains(&name)
    }

    fn set(&self, name: &str, kind: RecordType, data: Vec<RData>) {
        let name = Name::from_str(name).expect("a name");
        self.zone.lock().expect("no panic").records.insert((name, kind), data);
    }
}

fn serve(socket: &UdpSocket, zone: &Mutex<Zone>) {
    let mut packet = [0; 4096];
    while let Ok((len, from)) = socket.recv_from(&mut packet) {
        let Ok(question) = Message::from_vec(&packet[..len]) else { continue };
        let mut zone = zone.lock().expect("no panic");
        let names = question.queries.iter().map(|query| query.name().clone());
        zone.asked.extend(names);
        let is_silent =
            question.queries.iter().any(|query| zone.silent_hosts.contains(query.name()));
        if !zone.silent && !is_silent {
            let answer = answer(&question, &zone).to_vec().expect("an answer that fits");
            let _ = socket.send_to(&answer, from);
        }
    }
}

fn answer(question: &Message, zone: &Zone) -> Message {
    let mut answer = Message::response(question.metadata.id, question.metadata.op_code);
    answer.metadata.message_type = MessageType::Response;
    answer.metadata.recursion_available = true;
    for query in &question.queries {
        answer.add_query(query.clone());
        let known = zone.records.keys().any(|(name, _)| name == query.name());
        if !known {
            answer.metadata.response_code = ResponseCode::NXDomain;
        }
        let key = (query.name().clone(), query.query_type());
        if zone.failing.contains(&key) {
            answer.metadata.response_code = ResponseCode::ServFail;
        }
        for data in zone.records.get(&key).into_iter().flatten() {
            // A TTL of one day reveals an agent that caches answers.
            answer.add_answer(Record::from_rdata(query.name().clone(), 86_400, data.clone()));
        }
    }
    answer
}
