//! The answers of DNS. Virtual time, except for the test with sockets.

use std::collections::BTreeSet;

use hickory_proto::op::{Edns, Message, Query, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
use swim_catalog::dns::{Carrier, Responder, Server};
use swim_catalog::{Catalog, Service};
use swim_cluster::Node;
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::support::{SECOND, address, alone, cluster, node, until};

fn question(name: &str, kind: RecordType) -> Message {
    let mut message = Message::query();
    message.queries.push(Query::query(Name::from_ascii(name).unwrap(), kind));
    message
}

fn responder(catalog: &Catalog) -> Responder {
    Responder::new(catalog.clone(), "Consul.".parse().unwrap())
}

fn ask(responder: &mut Responder, name: &str, kind: RecordType) -> Message {
    let answer = responder.answer(&question(name, kind).to_vec().unwrap(), Carrier::Datagram);
    Message::from_vec(&answer.unwrap()).unwrap()
}

/// Asks for the records of `web`. Returns the answer and its length.
fn ask_with_size(responder: &mut Responder, kind: RecordType, size: u16) -> (Message, usize) {
    let (mut question, mut edns) = (question("web.service.consul.", kind), Edns::new());
    edns.set_max_payload(size);
    question.edns = Some(edns);
    let bytes = responder.answer(&question.to_vec().unwrap(), Carrier::Datagram).unwrap();
    (Message::from_vec(&bytes).unwrap(), bytes.len())
}

/// Returns an instance of `web` with an address of its own.
fn instance(number: u16) -> Service {
    let ([high, low], mut service) = (number.to_be_bytes(), Service::new("web", 80));
    (service.id, service.address) = (Some(number.to_string()), Some([10, 1, high, low].into()));
    service
}

async fn with_instances(count: u16) -> Catalog {
    let catalog = alone().await;
    catalog.configure((0..count).map(instance).collect()).await.unwrap();
    sleep(SECOND).await;
    catalog
}

fn sorted(records: &[Record]) -> String {
    let data: BTreeSet<String> = records.iter().map(|record| record.data.to_string()).collect();
    Vec::from_iter(data).join(", ")
}

/// Returns the data of the records of `web`.
pub(crate) fn records(catalog: &Catalog, kind: RecordType) -> String {
    sorted(&ask(&mut responder(catalog), "web.service.consul.", kind).answers)
}

#[tokio::test(start_paused = true)]
async fn each_name_gets_its_records_and_its_code() {
    use RecordType::{A, AAAA, AXFR, NS, SRV, TXT};
    use ResponseCode::{NXDomain, NoError, Refused};
    let (_, catalogs) = cluster(&Network::new(), 2).await;
    let mut v6 = Service::new("web", 81);
    (v6.id, v6.address) = (Some("v6".to_owned()), "fd00::1".parse().ok());
    (v6.tags, v6.weight) = (vec!["V2".to_owned()], 5);
    catalogs[1].register(v6).await.unwrap();
    catalogs[0].set_maintenance("web", true).await.unwrap();
    sleep(SECOND).await;
    let tagged = "1 5 81 fd000000000000000000000000000001.addr.consul.";
    let both = format!("1 1 80 n2.node.consul., {tagged}");
    let [tagged_there, both_there] = [tagged, &both].map(|it| it.replace("consul", "swim.consul"));
    for (name, kind, code, records) in [
        ("web.service.consul.", A, NoError, "10.0.0.2"),
        ("wEB.SerVice.CONsul.", AAAA, NoError, "fd00::1"),
        ("web.service.consul.", SRV, NoError, &both),
        ("_web._tcp.service.consul.", SRV, NoError, &both),
        ("v2.web.service.consul.", SRV, NoError, tagged),
        ("v2.web.service.SWIM.consul.", SRV, NoError, &tagged_there),
        ("_web._tcp.consul.", SRV, NoError, &both),
        ("_web._v2.swim.consul.", SRV, NoError, &tagged_there),
        ("_web._tcp.service.swim.consul.", SRV, NoError, &both_there),
        ("n1.node.swim.consul.", A, NoError, "10.0.0.1"),
        ("0a000007.addr.swim.consul.", A, NoError, "10.0.0.7"),
        ("swim.consul.", A, NoError, ""),
        ("service.swim.consul.", A, NoError, ""),
        ("_tcp.consul.", A, NoError, ""),
        ("_tcp.swim.consul.", A, NoError, ""),
        ("_tcp.service.consul.", A, NoError, ""),
        ("_db._tcp.consul.", SRV, NXDomain, ""),
        ("web.service.dc2.consul.", A, NXDomain, ""),
        ("fd000000000000000000000000000001.addr.consul.", AAAA, NoError, "fd00::1"),
        ("N1.node.consul.", A, NoError, "10.0.0.1"),
        ("n1.node.consul.", AAAA, NoError, ""),
        ("web.service.consul.", TXT, NoError, ""),
        ("v2.web.service.consul.", A, NoError, ""),
        ("consul.", NS, NoError, "ns.consul."),
        ("ns.consul.", A, NoError, "10.0.0.1"),
        ("ns.consul.", AAAA, NoError, ""),
        ("a.ns.consul.", A, NXDomain, ""),
        ("service.consul.", A, NoError, ""),
        ("v1.web.service.consul.", SRV, NXDomain, ""),
        ("db.service.consul.", A, NXDomain, ""),
        ("n3.node.consul.", A, NXDomain, ""),
        ("web.service.swim.", A, Refused, ""),
        ("consul.", AXFR, Refused, ""),
    ] {
        let answer = ask(&mut responder(&catalogs[0]), name, kind);
        assert_eq!(
            (answer.metadata.response_code, &*sorted(&answer.answers)),
            (code, records),
            "{name}"
        );
        assert_eq!(answer.queries[0].name().to_ascii(), name);
        assert!(!answer.metadata.recursion_available);
    }
}

#[tokio::test(start_paused = true)]
async fn instance_without_a_port_has_no_srv_record() {
    let catalog = alone().await;
    catalog.register(Service::without_port("my_job")).await.unwrap();
    sleep(SECOND).await;
    for (kind, records) in [(RecordType::A, "10.0.0.1"), (RecordType::SRV, "")] {
        let answer = ask(&mut responder(&catalog), "my_job.service.consul.", kind);
        assert_eq!(answer.metadata.response_code, ResponseCode::NoError);
        assert_eq!(sorted(&answer.answers), records);
    }
}

#[tokio::test(start_paused = true)]
async fn member_with_any_name_is_in_srv_answers() {
    let catalog = Catalog::start(&node(&Network::new(), 1, "rack 1/ä").await, None).await;
    catalog.register(Service::new("web", 80)).await.unwrap();
    sleep(SECOND).await;
    let answer = ask(&mut responder(&catalog), "web.service.consul.", RecordType::SRV);
    assert_eq!(sorted(&answer.answers), "1 1 80 0a000001.addr.consul.");
    assert_eq!(sorted(&answer.additionals), "10.0.0.1");
}

#[tokio::test(start_paused = true)]
async fn member_that_has_not_synced_answers_servfail() {
    let network = Network::new();
    let catalog = Catalog::start(&node(&network, 2, "n2").await, None).await;
    sleep(20 * SECOND).await;
    let code =
        || ask(&mut responder(&catalog), "n2.node.consul.", RecordType::A).metadata.response_code;
    assert_eq!(code(), ResponseCode::ServFail);
    assert_eq!(ask(&mut responder(&catalog), "consul.", RecordType::SOA).answers.len(), 1);
    let _seed = node(&network, 1, "n1").await;
    until(|| code() == ResponseCode::NoError).await;
}

#[tokio::test(start_paused = true)]
async fn long_answers_are_shuffled_and_fit_their_limit() {
    let catalog = with_instances(200).await;
    let (mut responder, mut firsts) = (responder(&catalog), BTreeSet::new());
    for kind in [RecordType::A, RecordType::SRV] {
        for (size, carrier) in
            [(512, Carrier::Datagram), (1_232, Carrier::Datagram), (65_535, Carrier::Stream)]
        {
            let (mut question, mut edns) = (question("web.service.consul.", kind), Edns::new());
            edns.set_max_payload(1_232);
            question.edns = (size == 1_232).then_some(edns);
            let bytes = responder.answer(&question.to_vec().unwrap(), carrier).unwrap();
            let answer = Message::from_vec(&bytes).unwrap();
            assert!(bytes.len() <= size && !answer.answers.is_empty(), "{} of {size}", bytes.len());
            assert_eq!(answer.metadata.truncation, answer.answers.len() < 200);
            assert_eq!(answer.metadata.truncation, carrier == Carrier::Datagram);
            firsts.insert(sorted(&answer.answers[..1]));
        }
    }
    assert!(firsts.len() > 2, "{firsts:?}");
}

#[tokio::test(start_paused = true)]
async fn client_gets_all_instances_that_it_accepts() {
    let mut responder = responder(&with_instances(500).await);
    for (kind, record) in [(RecordType::A, 16), (RecordType::SRV, 40)] {
        // The header, the question and the OPT record take 47 bytes.
        let exact = 47 + 500 * record;
        for size in [512, 513, 4_096, 8_192, exact - 1, exact, exact + 5_000, u16::MAX] {
            let (answer, len) = ask_with_size(&mut responder, kind, size);
            assert!(len <= size.into(), "{len} of {size}");
            assert_eq!(answer.answers.len(), usize::from((size - 47) / record).min(500));
            assert_eq!(answer.metadata.truncation, size < exact);
        }
    }
    assert_eq!(ask_with_size(&mut responder, RecordType::SRV, u16::MAX).0.additionals.len(), 500);
}

#[tokio::test(start_paused = true)]
async fn largest_answers_fit_udp_and_tcp() {
    let mut responder = responder(&with_instances(1_700).await);
    let (answer, len) = ask_with_size(&mut responder, RecordType::SRV, u16::MAX);
    assert!(answer.metadata.truncation && (65_460..=65_507).contains(&len), "{len}");
    let question = question("web.service.consul.", RecordType::SRV).to_vec().unwrap();
    let bytes = responder.answer(&question, Carrier::Stream).unwrap();
    assert!((65_490..=65_535).contains(&bytes.len()));
    assert!(Message::from_vec(&bytes).unwrap().metadata.truncation);
}

#[tokio::test(start_paused = true)]
async fn cut_answer_keeps_its_subset() {
    let catalog = with_instances(500).await;
    let records = |kind, size| {
        let mut responder = responder(&catalog);
        let [first, second] = [(); 2].map(|()| ask_with_size(&mut responder, kind, size).0);
        assert_ne!(first.answers, second.answers);
        assert_eq!(sorted(&first.answers), sorted(&second.answers));
        assert_eq!(sorted(&first.additionals), sorted(&second.additionals));
        BTreeSet::from_iter(first.answers.iter().map(|it| it.data.to_string()))
    };
    // This size cuts only the addresses of the targets.
    records(RecordType::SRV, 25_000);
    let before = [RecordType::A, RecordType::SRV].map(|kind| (kind, records(kind, 4_096)));
    catalog.configure((1..501).map(instance).collect()).await.unwrap();
    sleep(SECOND).await;
    for (kind, before) in before {
        assert!(records(kind, 4_096).difference(&before).count() <= 2);
    }
}

#[tokio::test(start_paused = true)]
async fn each_instance_of_one_host_gets_its_address() {
    let (catalog, mut second) = (alone().await, Service::new("web", 81));
    second.id = Some("second".to_owned());
    catalog.configure(vec![Service::new("web", 80), second]).await.unwrap();
    sleep(SECOND).await;
    let answer = ask(&mut responder(&catalog), "web.service.consul.", RecordType::SRV);
    let additionals: Vec<_> = answer.additionals.iter().map(Record::to_string).collect();
    assert_eq!(additionals, ["n1.node.consul. 0 IN A 10.0.0.1"; 2]);
}

#[tokio::test(start_paused = true)]
async fn names_above_existing_ones_exist() {
    let catalog = Catalog::start(&node(&Network::new(), 1, "web1.Example.com").await, None).await;
    let mut web = Service::new("web", 80);
    web.tags = vec!["v1.2.RC".to_owned(), "blue".to_owned()];
    catalog.register(web).await.unwrap();
    sleep(SECOND).await;
    let ask = |name: &str| ask(&mut responder(&catalog), &format!("{name}consul."), RecordType::A);
    for name in ["web1.example.com.node.", "v1.2.rc.web.service.", "_web._blue.service.", "ns."] {
        assert_eq!(ask(name).answers.len(), 1, "{name}");
        for (dot, _) in name.match_indices('.') {
            let (above, answer) = (&name[dot + 1..], ask(&name[dot + 1..]));
            assert_eq!(answer.metadata.response_code, ResponseCode::NoError, "{above}");
            assert_eq!(answer.answers.is_empty(), above != "web.service.", "{above}");
        }
    }
    for name in ["ample.com.node.", "example.node.", "c.web.service.", "rc.db.service."] {
        let answer = ask(name);
        assert_eq!(answer.metadata.response_code, ResponseCode::NXDomain, "{name}");
        assert_eq!(answer.authorities[0].name.to_ascii(), "consul.");
    }
}

#[tokio::test(start_paused = true)]
async fn longest_names_fit_into_512_bytes() {
    let domain = format!("{0}.{0}b", "a".repeat(49));
    let mut responder = Responder::new(alone().await, domain.parse().unwrap());
    let name = format!("{0}.{0}.{0}.{domain}.", "c".repeat(50));
    let bytes = question(&name, RecordType::A).to_vec().unwrap();
    let answer = responder.answer(&bytes, Carrier::Datagram).unwrap();
    assert!(answer.len() <= 512 && Message::from_vec(&answer).unwrap().authorities.len() == 1);
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux has several loopback addresses")]
async fn answer_comes_from_the_asked_address() {
    let server = Server::bind(([0, 0, 0, 0], 0).into()).unwrap();
    let port = server.local_addr().port();
    tokio::spawn(server.serve(responder(&alone().await)));
    let client = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let (question, mut bytes) = (question("consul.", RecordType::NS).to_vec().unwrap(), [0; 512]);
    for ip in ["127.0.0.1", "127.0.0.2"] {
        // An empty datagram must not hide the next one.
        client.send_to(&[], (ip, port)).await.unwrap();
        client.send_to(&question, (ip, port)).await.unwrap();
        let received = tokio::time::timeout(60 * SECOND, client.recv_from(&mut bytes));
        let (len, from) = received.await.unwrap().unwrap();
        assert_eq!(from.ip().to_string(), ip);
        assert_eq!(sorted(&Message::from_vec(&bytes[..len]).unwrap().additionals), ip);
    }
}

fn at(name: &str, host: &str) -> Service {
    serde_json::from_value(serde_json::json!({"name": name, "address": host, "port": 80})).unwrap()
}

#[tokio::test(start_paused = true)]
async fn host_names_of_the_zone_resolve_without_lookups() {
    let (catalog, mut services) = (alone().await, vec![instance(7)]);
    for (name, target) in [("alias", "web"), ("own", "own"), ("a", "b"), ("b", "a"), ("c", "no")] {
        services.push(at(name, &format!("{target}.service.consul")));
    }
    catalog.configure(services).await.unwrap();
    sleep(SECOND).await;
    for (name, kind, expected) in [
        ("alias", RecordType::A, "10.1.0.7"),
        ("alias", RecordType::CNAME, ""),
        ("own", RecordType::A, "10.0.0.1"),
        ("a", RecordType::A, "10.0.0.1"),
        ("c", RecordType::CNAME, "no.service.consul."),
    ] {
        let answer = ask(&mut responder(&catalog), &format!("{name}.service.consul."), kind);
        assert_eq!(sorted(&answer.answers), expected, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn own_zone_without_an_address_is_not_preferred() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    nodes[0].update_metadata("zone", "a").await.unwrap();
    let mut policy = swim_catalog::Policy::default();
    policy.prefer_zone = true;
    catalogs[0].set_policy(policy).await;
    for host in ["fd000000000000000000000000000001.addr.consul", "gone.node.consul"] {
        catalogs[0].register(at("web", host)).await.unwrap();
        sleep(SECOND).await;
        assert_eq!(records(&catalogs[0], RecordType::A), "10.0.0.2");
    }
}

#[tokio::test(start_paused = true)]
async fn dnssec_flags_are_echoed() {
    let mut responder = responder(&alone().await);
    for is_set in [false, true] {
        let (mut question, mut edns) = (question("consul.", RecordType::SOA), Edns::new());
        edns.set_dnssec_ok(is_set);
        (question.edns, question.metadata.checking_disabled) = (Some(edns), is_set);
        let bytes = responder.answer(&question.to_vec().unwrap(), Carrier::Datagram).unwrap();
        let Message { metadata, edns, .. } = Message::from_vec(&bytes).unwrap();
        assert_eq!([metadata.checking_disabled, edns.unwrap().flags().dnssec_ok], [is_set; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn only_records_get_the_ttl() {
    let mut responder = responder(&with_instances(1).await).ttl(86_400 * SECOND);
    let found = ask(&mut responder, "web.service.consul.", RecordType::SRV);
    assert_eq!((found.answers[0].ttl, found.additionals[0].ttl), (86_400, 86_400));
    assert_eq!(ask(&mut responder, "db.service.consul.", RecordType::A).authorities[0].ttl, 0);
}

#[tokio::test(start_paused = true)]
async fn missing_type_of_existing_name_is_cacheable() {
    let mut responder = responder(&with_instances(1).await).ttl(120 * SECOND);
    for (name, ttl) in [
        ("web.service.consul.", 120),
        ("0a000001.addr.consul.", 120),
        ("ns.consul.", 120),
        ("db.service.consul.", 0),
        ("tag.web.service.consul.", 0),
        ("service.consul.", 0),
    ] {
        for kind in [RecordType::AAAA, RecordType::HTTPS] {
            let soa = &ask(&mut responder, name, kind).authorities[0];
            assert_eq!(soa.ttl, ttl, "{name}");
            assert!(soa.data.to_string().ends_with(&format!(" {ttl}")), "{name}: {soa}");
        }
    }
}

/// Returns the responder of a single-node cluster.
async fn site(member: &str, cluster: &str, domain: &str, services: Vec<Service>) -> Responder {
    let builder = Node::builder().transport(Network::new().bind(address(1)).unwrap());
    let node = builder.name(member).cluster(cluster).spawn().await.unwrap();
    let catalog = Catalog::start(&node, None).await;
    catalog.configure(services).await.unwrap();
    sleep(SECOND).await;
    Responder::new(catalog, domain.parse().unwrap())
}

/// Returns the target of a name's only SRV record. Asserts that the additional record is the one
/// that a question for the target gets.
fn resolvable_target(responder: &mut Responder, name: &str) -> String {
    let bytes = question(name, RecordType::SRV).to_vec().unwrap();
    let answer = Message::from_vec(&responder.answer(&bytes, Carrier::Stream).unwrap()).unwrap();
    assert_eq!((answer.answers.len(), answer.additionals.len()), (1, 1), "{name}");
    let target = sorted(&answer.answers).rsplit(' ').next().unwrap().to_owned();
    let resolved = ask(responder, &target, answer.additionals[0].record_type());
    assert_eq!(resolved.answers, answer.additionals, "{name}");
    target
}

#[tokio::test(start_paused = true)]
async fn targets_repeat_the_datacenter_of_the_question() {
    let mut services = vec![Service::new("own", 80), at("four", "10.1.0.7"), at("six", "fd00::1")];
    services.push(at("named", "n1.node.consul"));
    for service in &mut services {
        service.tags = vec!["v2".to_owned()];
    }
    for (cluster, asked) in [("dc2", "DC2"), ("EU.west_1", "eu.West_1")] {
        let mut responder = site("n1", cluster, "consul", services.clone()).await;
        for zone in ["consul.".to_owned(), format!("{asked}.consul.")] {
            let lower_case = zone.to_lowercase();
            for (service, expected) in [
                ("own", format!("n1.node.{lower_case}")),
                ("four", format!("0a010007.addr.{lower_case}")),
                ("six", format!("fd000000000000000000000000000001.addr.{lower_case}")),
                ("named", "n1.node.consul.".to_owned()),
            ] {
                for form in ["*.service", "v2.*.service", "_*._tcp.service", "_*._tcp", "_*._v2"] {
                    let name = format!("{}.{zone}", form.replace('*', service));
                    assert_eq!(resolvable_target(&mut responder, &name), expected, "{name}");
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn target_above_255_bytes_becomes_an_address() {
    let (cluster, domain) = ("c".repeat(63), format!("{0}.{0}b", "a".repeat(49)));
    for (last_label, fits) in [(19, true), (20, false)] {
        let member = format!("{}.{}", "m".repeat(63), "m".repeat(last_label));
        let mut responder = site(&member, &cluster, &domain, vec![Service::new("web", 80)]).await;
        let labels = if fits { format!("{member}.node") } else { "0a000001.addr".to_owned() };
        let target = resolvable_target(&mut responder, &format!("_web._tcp.{cluster}.{domain}."));
        assert_eq!(target, format!("{labels}.{cluster}.{domain}."));
        // The encoded name has one byte more than its text.
        assert_eq!(target.len() + 1 == 255, fits);
        let target = resolvable_target(&mut responder, &format!("_web._tcp.{domain}."));
        assert_eq!(target, format!("{member}.node.{domain}."));
    }
}

#[tokio::test(start_paused = true)]
async fn underscore_names_have_no_cname() {
    use RecordType::{A, AAAA, ANY, CNAME, SRV};
    let mut db = at("db", "gone.node.consul");
    db.tags = vec!["v2".to_owned()];
    let services = vec![db, at("web", "n1.node.consul"), at("own", "own.service.consul")];
    let mut responder = site("n1", "dc2", "consul", services).await;
    let mut records = |name: &str, kind| {
        let answer = ask(&mut responder, &format!("{name}.consul."), kind);
        assert_eq!(answer.metadata.response_code, ResponseCode::NoError, "{name} {kind}");
        assert_eq!(answer.authorities.is_empty(), !answer.answers.is_empty(), "{name} {kind}");
        sorted(&answer.answers)
    };
    for kind in [A, AAAA, CNAME, ANY] {
        for name in ["_db._tcp.service", "_DB._tcp", "_db._v2.service.dc2", "_db._v2.dc2"] {
            assert_eq!(records(name, kind), "", "{name} {kind}");
            assert_eq!(records(name, SRV), "1 1 80 gone.node.consul.", "{name}");
        }
        for name in ["db.service", "v2.db.service.dc2"] {
            assert_eq!(records(name, kind), "gone.node.consul.", "{name} {kind}");
        }
    }
    for name in ["_web._tcp.service", "_own._tcp.dc2"] {
        assert_eq!(records(name, A), "10.0.0.1", "{name}");
    }
}

/// The tests of RFC 8906, section 8, and messages with several of its traits.
#[tokio::test(start_paused = true)]
async fn unusual_messages_get_the_codes_of_rfc_8906() {
    use ResponseCode::{BADVERS, FormErr, NoError, NotImp};
    const SOA: &[u8] = b"\x06consul\0\0\x06\0\x01";
    const UNKNOWN_TYPE: &[u8] = b"\x06consul\0\x03\xe8\0\x01";
    const UNKNOWN_OPTION: &[u8] = &[0, 100, 0, 0];
    // NSID, client subnet, expire and cookie.
    const OPTIONS: &[u8] = b"\0\x03\0\0\0\x08\0\x04\0\x01\0\0\0\x09\0\0\0\x0a\0\x0812345678";
    let [opcode_15, aa, rd, z, ad, cd] = [0x7800_u16, 0x400, 0x100, 0x40, 0x20, 0x10];
    let [dnssec_ok, unknown_flag] = [0x8000, 0x40];
    let opt = |version: u8, flags: u16, options: &[u8]| {
        let [high, low] = flags.to_be_bytes();
        Some([&[0, 0, 41, 2, 0, 0, version, high, low, 0, options.len() as u8], options].concat())
    };
    let mut responder = responder(&alone().await);
    for (flags, query, opt, code, reply_flags) in [
        (0, SOA, None, NoError, aa),
        (0, UNKNOWN_TYPE, None, NoError, aa),
        (cd, SOA, None, NoError, aa | cd),
        (ad, SOA, None, NoError, aa),
        (z, SOA, None, NoError, aa),
        (rd, SOA, None, NoError, aa | rd),
        (opcode_15, &[], None, NotImp, opcode_15),
        (opcode_15, &[], opt(0, 0, &[]), NotImp, opcode_15),
        (opcode_15, SOA, None, NotImp, opcode_15),
        (opcode_15, b"\xff", None, NotImp, opcode_15),
        (0, b"\xff", None, FormErr, 0),
        (0, &[], opt(0, 0, &[]), FormErr, 0),
        (0, SOA, opt(0, 0, &[]), NoError, aa),
        (0, SOA, opt(0, 0, UNKNOWN_OPTION), NoError, aa),
        (0, SOA, opt(0, unknown_flag, &[]), NoError, aa),
        (0, SOA, opt(0, dnssec_ok, &[]), NoError, aa),
        (0, SOA, opt(0, 0, OPTIONS), NoError, aa),
        (0, SOA, opt(1, 0, &[]), BADVERS, 0),
        (0, SOA, opt(1, 0, UNKNOWN_OPTION), BADVERS, 0),
        (0, SOA, opt(1, unknown_flag, &[]), BADVERS, 0),
        (0, SOA, opt(1, dnssec_ok, &[]), BADVERS, 0),
        (0, &[], opt(1, 0, &[]), BADVERS, 0),
    ] {
        let header = [7, flags, (!query.is_empty()).into(), 0, 0, opt.is_some().into()];
        let header = header.map(u16::to_be_bytes);
        let message = [header.as_flattened(), query, opt.as_deref().unwrap_or_default()].concat();
        for carrier in [Carrier::Datagram, Carrier::Stream] {
            let (bytes, code) = (responder.answer(&message, carrier).unwrap(), u16::from(code));
            assert_eq!(
                bytes[2..4],
                (0x8000 | reply_flags | code & 15).to_be_bytes(),
                "{message:?}"
            );
            let answer = Message::from_vec(&bytes).unwrap();
            assert_eq!(answer.answers.len(), usize::from(code == 0 && query == SOA), "{message:?}");
            assert_eq!(answer.edns.is_some(), opt.is_some(), "{message:?}");
            if let Some(opt) = &opt {
                // The rest of the code, version 0, no flag but DO, and no options.
                let end = [(code >> 4) as u8, 0, opt[7] & 0x80, 0, 0, 0];
                assert!(bytes.ends_with(&end), "{message:?}: {bytes:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn dead_member_keeps_its_name() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 3).await;
    let spawn = async |name: &str, address| {
        let builder = Node::builder().name(name).transport(network.bind(address).unwrap());
        builder.join([nodes[0].advertise_addr().to_string()]).spawn().await.unwrap()
    };
    let (replaced, left) = (spawn("A.eu", address(4)).await, spawn("left", address(5)).await);
    let answers = |names: &[&str]| {
        let asked = |name| ask(&mut responder(&catalogs[0]), name, RecordType::A);
        let text = |it: Message| format!("{:?} {}", it.response_code, sorted(&it.answers));
        Vec::from_iter(names.iter().copied().map(asked).map(text))
    };
    let names = ["a.eu.node.consul.", "eu.node.consul.", "n3.node.consul.", "left.node.consul."];
    sleep(5 * SECOND).await;
    left.leave().await.unwrap();
    replaced.abort().await;
    nodes[2].abort().await;
    // The second time is after the end of their tombstones.
    for seconds in [30, 600] {
        sleep(seconds * SECOND).await;
        let expected = ["NoError 10.0.0.4", "NoError ", "NoError 10.0.0.3", "NXDomain "];
        assert_eq!(answers(&names), expected);
        assert_eq!(records(&catalogs[0], RecordType::A), "10.0.0.1, 10.0.0.2");
    }
    let successor = spawn("successor", (address(4).ip(), 7000).into()).await;
    nodes[0].force_leave("n3", false).await.unwrap();
    sleep(5 * SECOND).await;
    assert_eq!(answers(&[names[0], names[2]]), ["NXDomain "; 2]);
    successor.leave().await.unwrap();
    sleep(600 * SECOND).await;
    assert_eq!(answers(&names[..1]), ["NXDomain "]);
}
