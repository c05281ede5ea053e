//! The answers of DNS, without sockets. Virtual time.

use std::collections::BTreeSet;

use hickory_proto::op::{Edns, Message, Query, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
use swim_catalog::dns::{Carrier, Responder};
use swim_catalog::{Catalog, Service};
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::support::{SECOND, alone, cluster, node, until};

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

fn sorted(records: &[Record]) -> String {
    let data: BTreeSet<String> = records.iter().map(|record| record.data.to_string()).collect();
    Vec::from_iter(data).join(", ")
}

#[tokio::test(start_paused = true)]
async fn each_name_gets_its_records_and_its_code() {
    use RecordType::{A, AAAA, AXFR, SRV, TXT};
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
    for (name, kind, code, records) in [
        ("web.service.consul.", A, NoError, "10.0.0.2"),
        ("wEB.SerVice.CONsul.", AAAA, NoError, "fd00::1"),
        ("web.service.consul.", SRV, NoError, &both),
        ("_web._tcp.service.consul.", SRV, NoError, &both),
        ("v2.web.service.consul.", SRV, NoError, tagged),
        ("fd000000000000000000000000000001.addr.consul.", AAAA, NoError, "fd00::1"),
        ("N1.node.consul.", A, NoError, "10.0.0.1"),
        ("n1.node.consul.", AAAA, NoError, ""),
        ("web.service.consul.", TXT, NoError, ""),
        ("v2.web.service.consul.", A, NoError, ""),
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
    let _seed = node(&network, 1, "n1").await;
    until(|| code() == ResponseCode::NoError).await;
}

#[tokio::test(start_paused = true)]
async fn long_answers_are_shuffled_and_fit_their_limit() {
    let catalog = alone().await;
    let instance = |number: u8| {
        let mut service = Service::new("web", 80);
        (service.id, service.address) = (Some(number.to_string()), Some([10, 1, 0, number].into()));
        service
    };
    catalog.configure((0..200).map(instance).collect()).await.unwrap();
    sleep(SECOND).await;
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
