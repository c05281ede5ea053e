//! The memory that the services of other members take on a node. Virtual time.
//!
//! All nodes share the thread, so the frames of the senders count too.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use allocation_counter::{AllocationInfo, measure};
use axum::body::Body;
use axum::http::Request;
use futures_util::StreamExt as _;
use swim_catalog::dns::{Carrier, Domain, Responder};
use swim_catalog::{Catalog, KEY_PREFIX, consul};
use swim_cluster::swim_transport::Network;
use swim_cluster::{Node, Options};
use tokio::runtime::Runtime;
use tokio::time::sleep;
use tower_service::Service as _;

use crate::support::{skip_unless_sweep, stopped_clock};

/// Limit of the memory, as a multiple of the size that counts towards `kv_total_limit`.
const MAX_FACTOR: f64 = 5.0;
/// Limit of the further bytes for each member with services.
const MAX_PER_MEMBER: i64 = 400;
/// Bytes that a common allocator adds to an allocation, on average.
const OVERHEAD: i64 = 16;
const OWNERS: u32 = 4;
const BYTES_PER_OWNER: usize = 200_000;

/// Returns the value of the service with this number.
type Value = fn(usize) -> String;

fn address(number: u32) -> SocketAddr {
    (Ipv4Addr::from_bits(0x0a00_0001 + number), 7946).into()
}

/// Returns the shortest text for a number.
fn word(mut number: usize) -> String {
    let mut word = String::new();
    loop {
        word.extend(char::from_digit(number as u32 % 36, 36));
        number /= 36;
        if number == 0 {
            return word;
        }
    }
}

fn record(name: &str, more: &str) -> String {
    format!(r#"{{"name":"{name}","port":1,"status":"passing","weight":1{more}}}"#)
}

fn joined(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(",")
}

fn with_tags(count: usize, tag: impl Fn(usize) -> String) -> String {
    record("a", &format!(r#","tags":[{}]"#, joined(count, |at| format!("{:?}", tag(at)))))
}

fn with_metadata(count: usize) -> String {
    record(
        "a",
        &format!(r#","metadata":{{{}}}"#, joined(count, |at| format!(r#""{}":"""#, word(at)))),
    )
}

fn ordinary(number: usize) -> String {
    let name =
        if number.is_multiple_of(4) { "a".to_owned() } else { format!("service-{}", number % 100) };
    record(&name, r#","tags":["v2","primary"],"metadata":{"team":"shop"}"#)
}

pub(crate) fn kept(info: AllocationInfo) -> i64 {
    info.bytes_current + OVERHEAD * info.count_current
}

fn peak(info: AllocationInfo) -> i64 {
    info.bytes_max as i64 + OVERHEAD * info.count_max as i64
}

struct Cluster {
    runtime: Runtime,
    network: Network,
    owners: Vec<Node>,
}

impl Cluster {
    fn new(owners: u32) -> Self {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build().unwrap();
        let network = runtime.block_on(async { Network::new() });
        let mut cluster = Self { runtime, network, owners: Vec::new() };
        cluster.owners = (0..owners).map(|number| cluster.start(number)).collect();
        cluster
    }

    fn start(&self, number: u32) -> Node {
        self.runtime.block_on(async {
            let options = Options { seed: Some(number.into()), ..Options::default() };
            let builder = Node::builder().name(format!("n{number}")).options(options);
            let builder = builder.system_clock(stopped_clock);
            let builder = builder.transport(self.network.bind(address(number)).unwrap());
            builder.join((number > 0).then(|| address(0).to_string())).spawn().await.unwrap()
        })
    }

    /// Waits until idle links have closed too, so that their buffers are not freed in a measurement.
    fn settle(&self) {
        self.runtime.block_on(async { sleep(Duration::from_secs(40)).await });
    }

    /// Lets the owners' queues for streams reach their lasting size, so that none grows in a
    /// measurement.
    fn warm_up(&self) {
        for _ in 0..20 {
            self.runtime.block_on(async {
                for (before, owner) in (0..).zip(&self.owners[1..]) {
                    owner.join(vec![address(before).to_string()]).await.unwrap();
                }
                sleep(Duration::from_secs(1)).await;
            });
        }
    }

    /// Lets each owner write services of about this size.
    fn write(&self, bytes: usize, value: Value) {
        let mut number = 0;
        for owner in &self.owners {
            let kv = owner.kv();
            let written = kv.update(|batch| {
                let mut size = 0;
                while size < bytes {
                    let (key, value) = (format!("{KEY_PREFIX}{}", word(number)), value(number));
                    (size, number) = (size + key.len() + value.len(), number + 1);
                    batch.set(key, value);
                }
            });
            self.runtime.block_on(written).unwrap();
        }
        self.settle();
    }

    /// Starts a member that fetches all services.
    fn add_reader(&self) -> (Catalog, usize, AllocationInfo) {
        let mut started = None;
        let info = measure(|| {
            let node = self.start(self.owners.len() as u32);
            let catalog = self.runtime.block_on(Catalog::start(&node, None));
            self.settle();
            started = Some((catalog, self.runtime.block_on(node.kv().stats()).unwrap().bytes));
        });
        let (catalog, size) = started.unwrap();
        (catalog, size, info)
    }
}

/// Asks for the service `a` and for all services, in each way.
async fn ask(catalog: &Catalog) {
    let mut responder = Responder::new(catalog.clone(), Domain::default());
    for name in [&b"\x01a"[..], b"\x011\x01a"] {
        for kind in [1, 33] {
            let header = b"\0\0\0\0\0\x01\0\0\0\0\0\0";
            let question = [header, name, b"\x07service\x04swim\0\0", &[kind, 0, 1]].concat();
            responder.answer(&question, Carrier::Stream).unwrap();
        }
    }
    let mut router = consul::router(catalog.clone());
    for path in ["/v1/catalog/services", "/v1/health/service/a", "/v1/health/state/any"] {
        let response = router.call(Request::get(path).body(Body::empty()).unwrap()).await.unwrap();
        assert_eq!(response.status(), 200);
        response.into_body().into_data_stream().for_each(async |it| drop(it.unwrap())).await;
    }
    let mut watch = catalog.watch();
    for _ in 0..catalog.summary().instances {
        watch.next().await.unwrap();
    }
    catalog.metrics();
}

fn check(kind: &str, is_valid: bool, value: Value) {
    let cluster = Cluster::new(OWNERS);
    cluster.write(BYTES_PER_OWNER, value);
    let (catalog, size, arrival) = cluster.add_reader();
    assert!(size >= OWNERS as usize * BYTES_PER_OWNER);
    assert_eq!(catalog.summary().instances > 0, is_valid, "{kind}");
    let answers = measure(|| cluster.runtime.block_on(ask(&catalog)));
    let factors = [kept(arrival), peak(arrival), kept(arrival) + peak(answers)];
    let factors = factors.map(|bytes| bytes as f64 / size as f64);
    println!("{kind}: kept, peak at arrival, peak in answers: {factors:.1?} times the size");
    assert!(factors.iter().all(|factor| *factor <= MAX_FACTOR), "{kind}: {factors:.1?}");
}

#[test]
fn ordinary_services_take_memory_in_proportion() {
    check("ordinary", true, ordinary);
}

#[test]
fn tiny_services_take_memory_in_proportion() {
    if skip_unless_sweep() {
        return;
    }
    check("tiny, one name", true, |_| record("a", ""));
    check("tiny, a name each", true, |number| record(&word(number), ""));
    check("shortest by hand", true, |number| record(&word(number), "").replace("passing", ""));
}

#[test]
fn tags_and_metadata_take_memory_in_proportion() {
    if skip_unless_sweep() {
        return;
    }
    check("one tag each", true, |number| with_tags(1, |_| word(number)));
    check("short tags", true, |_| with_tags(64, word));
    check("distinct tags", true, |number| with_tags(64, |at| word(64 * number + at)));
    check("long tags", true, |_| with_tags(64, |at| format!("{at:512}")));
    check("empty metadata", true, |_| with_metadata(64));
}

#[test]
fn invalid_services_take_memory_in_proportion() {
    if skip_unless_sweep() {
        return;
    }
    check("no JSON", false, |_| "x".repeat(16));
    check("a list", false, |_| r#"["a",1,"",1]"#.to_owned());
    check("too many tags", false, |_| with_tags(21_000, |_| String::new()));
    check("too much metadata", false, |_| with_metadata(7_000));
}

#[test]
fn member_with_one_service_takes_little_more() {
    if skip_unless_sweep() {
        return;
    }
    const MEMBERS: u32 = 40;
    let reader = |bytes| {
        let cluster = Cluster::new(MEMBERS);
        cluster.warm_up();
        cluster.write(bytes, |_| record("a", ""));
        let (_, size, arrival) = cluster.add_reader();
        (size as i64, kept(arrival))
    };
    let ((_, without), (size, with)) = (reader(0), reader(1));
    let [size, bytes] = [size, with - without].map(|all| all / i64::from(MEMBERS));
    println!("a member with one service of {size} bytes: {bytes} bytes");
    assert!(bytes <= MAX_FACTOR as i64 * size + MAX_PER_MEMBER);
}
