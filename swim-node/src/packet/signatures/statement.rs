//! Statements that members sign because others pass them on, and their texts. The texts do not
//! depend on the codec.
//!
//! Each field of a text follows its length as a 64-bit big-endian number, so different statements
//! have different texts. Numbers are fields of 8 bytes. Lists begin with their length as a number.

use swim_core::{
    Decline, Incarnation, MemberState, MessageRef, Notice, Said, Signed, UserNotice, UserQuery,
};

use crate::packet::rules::updates;

/// Something that one member states and others pass on.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Statement<'a> {
    /// A user event or a query.
    Event { envelope: &'a Notice<UserNotice>, body: &'a UserNotice },
    /// An acknowledgement of a query, an answer, or the reason for no answer.
    Answer {
        query: u64,
        from: &'a str,
        to: &'a str,
        payload: Option<&'a [u8]>,
        declined: Option<Decline>,
    },
    /// A graceful leave.
    Leave { member: &'a str, incarnation: Incarnation },
    /// The answer to a ping that goes through a relay.
    RelayedAck { seq: u64, nonce: u64, from: &'a str, to: &'a str },
}

impl<'a> Statement<'a> {
    /// Returns an event or a query with its content, or `None` if it is only announced.
    pub(crate) fn of_event(envelope: &'a Notice<UserNotice>) -> Option<Self> {
        match &envelope.said {
            Said::Whole(body) => Some(Self::Event { envelope, body }),
            Said::Announced(_) => None,
        }
    }

    pub(crate) fn leaves_in(message: MessageRef<'a>) -> impl Iterator<Item = Self> {
        let leaves = updates(message).filter(|update| update.state == MemberState::Left);
        leaves.map(|update| Self::Leave { member: update.id, incarnation: update.incarnation })
    }

    /// Returns the events and answers in a message that its receiver may pass on.
    pub(crate) fn events_and_answers_in(message: MessageRef<'a>) -> Vec<Self> {
        match message {
            MessageRef::Notices { notices: events } => {
                events.iter().filter_map(Self::of_event).collect()
            }
            MessageRef::QueryAnswer { query, from, to, payload, declined, .. } => {
                vec![Self::Answer { query, from, to, payload, declined }]
            }
            _ => Vec::new(),
        }
    }

    /// Returns the member that makes the statement.
    pub(crate) fn origin(&self) -> &'a str {
        match self {
            Self::Event { body: UserNotice::Event(event), .. } => event.origin.as_str(),
            Self::Event { body: UserNotice::Query(query), .. } => query.origin.as_str(),
            Self::Answer { from, .. } | Self::RelayedAck { from, .. } => from,
            Self::Leave { member, .. } => member,
        }
    }

    /// Returns the name of the statement in a `Signatures` message.
    pub(crate) fn subject(&self) -> Signed {
        match *self {
            Self::Event { envelope, .. } => Signed::Event(envelope.stamp),
            Self::Answer { query, from, payload: None, declined: None, .. } => {
                Signed::Ack { query, from: from.into() }
            }
            Self::Answer { query, from, .. } => Signed::Answer { query, from: from.into() },
            Self::Leave { member, incarnation } => {
                Signed::Leave { member: member.into(), incarnation }
            }
            Self::RelayedAck { seq, nonce, from, to } => {
                Signed::RelayedAck { seq, nonce, from: from.into(), to: to.into() }
            }
        }
    }

    /// Returns the signed text.
    pub(crate) fn text(&self, cluster: &str) -> Vec<u8> {
        let mut text = Text(Vec::new());
        match *self {
            Self::Event { envelope, body } => {
                let (kind, name, payload) = match body {
                    UserNotice::Event(event) => ("event", &event.name, &event.payload),
                    UserNotice::Query(query) => ("query", &query.name, &query.payload),
                };
                text.begin(kind, cluster, self.origin());
                text.add_number(envelope.stamp.ltime);
                text.add_number(envelope.stamp.id);
                text.add_number(envelope.after.len() as u64);
                for before in envelope.after.iter() {
                    text.add_number(before.ltime);
                    text.add_number(before.id);
                }
                text.add(name);
                text.add(payload);
                if let UserNotice::Query(query) = body {
                    text.add_settings(query);
                }
            }
            Self::Answer { query, from, to, payload, declined } => {
                let (kind, content) = match (payload, declined) {
                    (Some(payload), _) => ("answer", payload),
                    (None, Some(why @ (Decline::NoHandler | Decline::Busy))) => {
                        ("decline", why.as_str().as_bytes())
                    }
                    // A relay or a receiver that does not know a reason reads it as this one.
                    (None, Some(_)) => ("decline", Decline::Failed.as_str().as_bytes()),
                    (None, None) => ("ack", &[][..]),
                };
                text.begin(kind, cluster, from);
                text.add_number(query);
                text.add(to);
                text.add(content);
            }
            Self::Leave { member, incarnation } => {
                text.begin("leave", cluster, member);
                text.add_number(incarnation);
            }
            Self::RelayedAck { seq, nonce, from, to } => {
                text.begin("relayed ack", cluster, from);
                text.add(to);
                text.add_number(seq);
                text.add_number(nonce);
            }
        }
        text.0
    }
}

/// Returns the signed text for a statement that `origin` makes in an extension.
pub(super) fn of_extension(cluster: &str, id: u32, origin: &str, content: &[u8]) -> Vec<u8> {
    let mut text = Text(Vec::new());
    text.begin("extension", cluster, origin);
    text.add_number(id.into());
    text.add(content);
    text.0
}

struct Text(Vec<u8>);

impl Text {
    /// `kind` keeps a signature under one kind of statement from being valid for another.
    fn begin(&mut self, kind: &str, cluster: &str, origin: &str) {
        self.add("swim 1");
        self.add(kind);
        self.add(cluster);
        self.add(origin);
    }

    fn add(&mut self, field: impl AsRef<[u8]>) {
        let field = field.as_ref();
        self.0.extend((field.len() as u64).to_be_bytes());
        self.0.extend(field);
    }

    fn add_number(&mut self, number: u64) {
        self.add(number.to_be_bytes());
    }

    fn add_settings(&mut self, query: &UserQuery) {
        self.add_number(query.nodes.len() as u64);
        for node in &query.nodes {
            self.add(node.as_str());
        }
        self.add_number(query.metadata.len() as u64);
        for (key, pattern) in &query.metadata {
            self.add(key);
            self.add(pattern);
        }
        self.add_number(query.ack.into());
        self.add_number(query.relays.into());
        // The protobuf codec sends 32 bits.
        self.add_number(query.timeout.as_millis().min(u32::MAX.into()) as u64);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::time::Duration;

    use swim_core::{Hop, Stamp};

    use super::*;

    #[test]
    fn refusals_of_deploys_are_signed_as_failures() {
        let text = |why| {
            let declined = Some(why);
            Statement::Answer { query: 1, from: "a", to: "b", payload: None, declined }.text("swim")
        };
        assert_eq!(text(Decline::Deploying), text(Decline::Failed));
        assert_eq!(text(Decline::LastInstance), text(Decline::Failed));
        assert_ne!(text(Decline::Busy), text(Decline::Failed));
    }

    #[test]
    fn each_field_of_a_query_changes_its_text() {
        let first = UserQuery { origin: "n1".into(), ..UserQuery::new("where") };
        let text = |query: UserQuery, ltime, after: &[Stamp], cluster| {
            let body = Said::Whole(UserNotice::Query(query.into()));
            let envelope = Notice {
                stamp: Stamp { ltime, id: 7 },
                after: after.into(),
                said: body,
                hop: Hop::default(),
            };
            Statement::of_event(&envelope).expect("a query").text(cluster)
        };
        let pair = |key: &str, pattern: &str| vec![(key.to_owned(), pattern.to_owned())];
        let changed = [
            UserQuery { origin: "n2".into(), ..first.clone() },
            UserQuery { name: "who".into(), ..first.clone() },
            UserQuery { payload: b"x".to_vec(), ..first.clone() },
            UserQuery { nodes: vec!["a".into(), "b".into()], ..first.clone() },
            UserQuery { nodes: vec!["ab".into()], ..first.clone() },
            UserQuery { metadata: pair("a", "b"), ..first.clone() },
            UserQuery { metadata: pair("ab", ""), ..first.clone() },
            UserQuery { ack: false, ..first.clone() },
            UserQuery { relays: 1, ..first.clone() },
            UserQuery { timeout: Duration::from_secs(6), ..first.clone() },
        ];
        let mut texts = changed.map(|query| text(query, 5, &[], "swim")).to_vec();
        texts.push(text(first.clone(), 5, &[], "swim"));
        texts.push(text(first.clone(), 6, &[], "swim"));
        texts.push(text(first.clone(), 5, &[Stamp::default()], "swim"));
        texts.push(text(first, 5, &[], "other"));
        assert_eq!(texts.iter().collect::<HashSet<_>>().len(), texts.len());
    }
}
