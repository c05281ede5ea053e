//! The input of service discovery: DNS messages, and the instances that members publish.

use hickory_proto::op::Message;
use hickory_proto::rr::RData;
use swim_catalog::dns::{Carrier, Domain, Responder};
use swim_catalog::{Catalog, KEY_PREFIX, Service};

use crate::offline::{block_on, settle, start};

const MAX_INSTANCES: usize = 64;

/// Publishes the first lines as instances, as long as they begin with `{`. Each space at the end of
/// a line adds a copy. Then sends the rest as a question.
///
/// # Panics
/// An answer is malformed, belongs to another question, is too long for its datagram, or has the
/// port of no healthy instance.
pub fn discovery(bytes: &[u8]) {
    block_on(async {
        let (node, catalog) = start(None).await;
        catalog.register(Service::new("web", 80)).await.expect("a valid service");
        let (mut question, mut ids) = (bytes, 0..MAX_INSTANCES);
        for line in bytes.split_inclusive(|byte| *byte == b'\n').take_while(|it| it[0] == b'{') {
            question = &question[line.len()..];
            let copies = (line.len() - line.trim_ascii_end().len()).max(1);
            for id in ids.by_ref().take(copies) {
                let _ = node.kv().set(format!("{KEY_PREFIX}{id}"), line).await;
            }
            if let Ok(service) = serde_json::from_slice::<Service>(line) {
                let _ = service.validate();
            }
        }
        settle().await;
        assert!(catalog.summary().synced && !catalog.instances("web").is_empty());
        assert_eq!(catalog.summary().instances, catalog.infos(None).len());
        let mut responder = Responder::new(catalog.clone(), Domain::default());
        for carrier in [Carrier::Datagram, Carrier::Stream] {
            if let Some(answer) = responder.answer(question, carrier) {
                check_answer(&catalog, question, &answer, carrier);
                assert_eq!(responder.answer(&answer, carrier), None, "two servers never stop");
            }
        }
    });
}

fn check_answer(catalog: &Catalog, question: &[u8], bytes: &[u8], carrier: Carrier) {
    assert_eq!(bytes[..2], question[..2], "another ID");
    let answer = Message::from_vec(bytes).expect("a well-formed answer");
    let Ok(question) = Message::from_vec(question) else {
        return assert!(bytes.len() <= question.len(), "amplification");
    };
    assert!(carrier == Carrier::Stream || bytes.len() <= question.max_payload().into());
    assert!(question.queries.len() != 1 || answer.queries == question.queries);
    let healthy = catalog.infos(None).into_iter().filter(|it| it.status.is_healthy());
    let ports: Vec<_> = healthy.map(|it| it.location.port().unwrap_or(0)).collect();
    for record in &answer.answers {
        if let RData::SRV(target) = &record.data {
            assert!(ports.contains(&target.port), "{record}");
        }
    }
}
