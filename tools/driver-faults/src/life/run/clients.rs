//! Asks an agent by DNS and through Consul's API, without sockets.

use std::collections::BTreeSet;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{RData, RecordType};
use serde_json::Value;
use swim_catalog::dns::{Carrier, Domain, Responder};
use swim_catalog::{Catalog, consul};
use tower_service::Service as _;

use crate::life::history::{Answer, Name, Question};
use crate::life::plan::Members;
use crate::plan::Member;

/// The EDNS option for extended errors. The only one in use is "stale answer".
const EXTENDED_ERROR: u16 = 15;

pub(super) fn service_name(name: Name) -> String {
    match name {
        Name::Web => "web".to_owned(),
        Name::Only(member) => format!("n{member}"),
    }
}

/// Reads the name of a member, or of the service that only it has.
pub(super) fn number(name: &str) -> Option<Member> {
    name.strip_prefix('n')?.parse().ok()
}

pub(super) struct Clients {
    dns: Responder,
    consul: Router,
}

impl Clients {
    pub(super) fn new(catalog: &Catalog) -> Self {
        let dns = Responder::new(catalog.clone(), Domain::default());
        Self { dns, consul: consul::router(catalog.clone()) }
    }

    pub(super) async fn ask(&mut self, question: Question) -> Option<Answer> {
        match question {
            Question::Dns(name) => self.look_up(name),
            Question::Passing(name) => {
                let path = format!("/v1/health/service/{}?passing", service_name(name));
                self.get(&path, |body| column(body, "/Node/Node")).await
            }
            Question::Services => self.get("/v1/catalog/services", keys).await,
            Question::Nodes => self.get("/v1/catalog/nodes", |body| column(body, "/Node")).await,
        }
    }

    fn look_up(&mut self, name: Name) -> Option<Answer> {
        let name = format!("{}.service.swim.", service_name(name));
        let name = hickory_proto::rr::Name::from_ascii(name).unwrap();
        let mut request = Message::new(1, MessageType::Query, OpCode::Query);
        request.add_query(Query::query(name, RecordType::A)).set_edns(Edns::new());
        let reply = self.dns.answer(&request.to_vec().unwrap(), Carrier::Stream).unwrap();
        let reply = Message::from_vec(&reply).unwrap();
        match reply.metadata.response_code {
            ResponseCode::ServFail => return None,
            code => assert!(matches!(code, ResponseCode::NoError | ResponseCode::NXDomain)),
        }
        let addresses = reply.answers.iter().map(|record| match &record.data {
            RData::A(address) => address.0,
            other => panic!("{other:?} is no address"),
        });
        Some(Answer {
            members: addresses.clone().map(|it| it.octets()[3].into()).collect(),
            addresses: addresses.map(Into::into).collect(),
            is_stale: reply.edns.is_some_and(|it| it.option(EXTENDED_ERROR.into()).is_some()),
        })
    }

    async fn get(&mut self, path: &str, read: fn(&Value) -> Members) -> Option<Answer> {
        let request = Request::get(path).body(Body::empty()).unwrap();
        let response = self.consul.call(request).await.unwrap();
        match response.status() {
            StatusCode::SERVICE_UNAVAILABLE => return None,
            status => assert_eq!(status, StatusCode::OK, "{path}"),
        }
        let is_stale = response.headers()["x-consul-knownleader"] == "false";
        let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        let members = read(&serde_json::from_slice(&body).unwrap());
        Some(Answer { members, addresses: BTreeSet::new(), is_stale })
    }
}

fn keys(body: &Value) -> Members {
    body.as_object().unwrap().keys().filter_map(|name| number(name)).collect()
}

fn column(body: &Value, pointer: &str) -> Members {
    let member = |row: &Value| number(row.pointer(pointer)?.as_str()?);
    body.as_array().unwrap().iter().map(|row| member(row).unwrap()).collect()
}
