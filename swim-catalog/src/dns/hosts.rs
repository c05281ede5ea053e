//! Remembers the addresses of the host names that instances have.
//!
//! A CNAME record stands for one host only, and neither HAProxy nor a stub resolver follows it. So
//! the server looks these names up itself, and only those that clients need. An answer has the
//! addresses of the last lookup, and starts the next one.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_cluster::internal::lock;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};

use crate::local::checks::{Lookup, Lookups};

/// Least time between two lookups of a name.
const REFRESH_TIME: Duration = Duration::from_secs(5);
/// If the last lookup of a name is older, a question waits for the next one.
const FRESH_TIME: Duration = Duration::from_secs(15);
/// The longest such wait. Clients repeat a question after a second.
const MAX_WAIT: Duration = Duration::from_millis(500);
/// Time for which a name keeps its addresses while lookups fail, and is remembered while unused.
/// The system does not show whether a name is gone, or its name server.
const KEPT_TIME: Duration = Duration::from_secs(300);

#[derive(Debug)]
pub(super) struct Hosts {
    lookups: Lookups,
    runtime: Handle,
    known: Mutex<HashMap<String, Known>>,
}

#[derive(Debug)]
struct Known {
    lookup: Arc<Lookup>,
    started: Instant,
    /// Until then, questions wait for the lookup.
    awaited_until: Instant,
    addresses: Vec<IpAddr>,
    /// When the addresses were last confirmed.
    found: Instant,
}

/// The lookups that would improve an answer.
#[derive(Debug, Clone, Default)]
pub(super) struct Awaited(Vec<Arc<Lookup>>);

impl Awaited {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Waits until they have ended, or for a short time.
    pub(super) async fn ended(self) {
        let all = async {
            for lookup in self.0 {
                lookup.ended().await;
            }
        };
        let _ = timeout(MAX_WAIT, all).await;
    }
}

impl Hosts {
    pub(super) fn new(lookups: Lookups, runtime: Handle) -> Self {
        Self { lookups, runtime, known: Mutex::default() }
    }

    /// Returns the known addresses of a name. It never waits.
    pub(super) fn addresses(&self, name: &str, awaited: &mut Awaited) -> Vec<IpAddr> {
        let _runtime = self.runtime.enter();
        let (mut known, now) = (lock(&self.known), Instant::now());
        if known.len() == known.capacity() && !known.contains_key(name) {
            known.retain(|_, host| now < host.started + KEPT_TIME);
        }
        let host = known.entry(name.to_owned()).or_insert_with(|| Known {
            lookup: self.lookups.start(name),
            started: now,
            awaited_until: now + MAX_WAIT,
            addresses: Vec::new(),
            found: now,
        });
        match host.lookup.last_addresses() {
            Some(addresses) => (host.addresses, host.found) = (addresses, now),
            None if now >= host.found + KEPT_TIME => host.addresses.clear(),
            None => {}
        }
        if now >= host.started + FRESH_TIME {
            host.awaited_until = now + MAX_WAIT;
        }
        if now >= host.started + REFRESH_TIME {
            (host.lookup, host.started) = (self.lookups.start(name), now);
        }
        // A lookup that has ended just now counts too, unless its result is among the addresses.
        let is_outdated = || host.lookup.last_addresses().is_some_and(|it| it != host.addresses);
        if now < host.awaited_until && (!host.lookup.has_ended() || is_outdated()) {
            awaited.0.push(Arc::clone(&host.lookup));
        }
        host.addresses.clone()
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::{Message, Query};
    use hickory_proto::rr::{Name, Record, RecordType};
    use swim_cluster::Node;
    use swim_cluster::swim_transport::Network;
    use tokio::net::UdpSocket;

    use super::*;
    use crate::dns::{Domain, Responder, Server};
    use crate::local::checks::Failure;
    use crate::{Catalog, Service};

    /// Lookups of `silent.example` last while this is locked.
    static SILENCE: Mutex<()> = Mutex::new(());

    /// Starts a server for these services and host names. Returns a socket that is connected to it.
    async fn client(instances: &[(&str, &str)]) -> UdpSocket {
        let transport = Network::new().bind(([10, 0, 0, 1], 7946).into()).unwrap();
        let node = Node::builder().name("a").transport(transport).spawn().await.unwrap();
        let catalog = Catalog::start(&node, None).await;
        for (name, host) in instances {
            let mut service =
                Service { id: Some(format!("{name} {host}")), ..Service::new(*name, 80) };
            service.set_address(host);
            catalog.register(service).await.unwrap();
        }
        let mut index = catalog.subscribe();
        index.wait_for(|it| it.is_synced && it.list.len() == instances.len()).await.unwrap();
        let lookups = Lookups::with_resolver(|host| match host {
            "one.example" => Ok(vec![([10, 1, 0, 1], 0).into()]),
            "debian.example" => Ok(vec![([127, 0, 1, 1], 0).into()]),
            "two.example" => Ok(vec![([10, 2, 0, 1], 0).into(), "[fd00::2]:0".parse().unwrap()]),
            _ => {
                let _silence = (host == "silent.example").then(|| lock(&SILENCE));
                Err(Failure::Failed("not found".to_owned()))
            }
        });
        let server = Server::bind(([127, 0, 0, 1], 0).into()).unwrap();
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket.connect(server.local_addr()).await.unwrap();
        tokio::spawn(server.serve(Responder::with_lookups(catalog, Domain::default(), lookups)));
        socket
    }

    async fn send(socket: &UdpSocket, service: &str, kind: RecordType) {
        let (mut message, name) = (Message::query(), format!("{service}.service.swim."));
        message.queries.push(Query::query(Name::from_ascii(name).unwrap(), kind));
        socket.send(&message.to_vec().unwrap()).await.unwrap();
    }

    /// Returns the data of the answers and of the additional records.
    async fn receive(socket: &UdpSocket) -> String {
        let mut bytes = [0; 512];
        let len = timeout(Duration::from_secs(60), socket.recv(&mut bytes)).await.unwrap().unwrap();
        let Message { answers, additionals, .. } = Message::from_vec(&bytes[..len]).unwrap();
        let text = |record: &Record| format!("{} {}", record.record_type(), record.data);
        let mut records = Vec::from_iter(answers.iter().chain(&additionals).map(text));
        records.sort();
        records.join(", ")
    }

    #[tokio::test]
    async fn host_names_resolve() {
        let web = [("web", "One.Example"), ("web", "two.example"), ("web", "10.3.0.1")];
        let others = [("db", "one.example"), ("own", "a.node.swim"), ("far", "far.example.")];
        let forms = [("debian", "debian.example"), ("six", "[fd00::6]")];
        let socket = client(&[&web[..], &others, &forms].concat()).await;
        for (service, kind, expected) in [
            ("web", RecordType::A, "A 10.1.0.1, A 10.2.0.1, A 10.3.0.1"),
            ("web", RecordType::AAAA, "AAAA fd00::2"),
            ("db", RecordType::AAAA, ""),
            ("db", RecordType::SRV, "A 10.1.0.1, SRV 1 1 80 one.example."),
            ("own", RecordType::A, "A 10.0.0.1"),
            ("debian", RecordType::A, "A 10.0.0.1"),
            ("six", RecordType::AAAA, "AAAA fd00::6"),
            ("far", RecordType::A, "CNAME far.example."),
            ("far", RecordType::SRV, "SRV 1 1 80 far.example."),
        ] {
            // Only a busy machine may need a second question.
            loop {
                let asked = Instant::now();
                send(&socket, service, kind).await;
                let records = receive(&socket).await;
                if records == expected {
                    break;
                }
                assert!(asked.elapsed() >= MAX_WAIT, "{service} {kind}: {records}");
            }
        }
    }

    #[tokio::test]
    #[allow(clippy::await_holding_lock, reason = "the lock keeps the name server silent")]
    async fn silent_lookup_delays_no_other_answer() {
        let _silence = lock(&SILENCE);
        let socket = client(&[("slow", "silent.example"), ("web", "10.3.0.1")]).await;
        send(&socket, "slow", RecordType::A).await;
        send(&socket, "web", RecordType::A).await;
        assert_eq!(receive(&socket).await, "A 10.3.0.1");
        assert_eq!(receive(&socket).await, "CNAME silent.example.");
    }
}
