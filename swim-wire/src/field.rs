//! Generated from `swim.proto` by `tests/it/generated.rs`. Do not edit.

pub(crate) mod packet {
    pub(crate) const MAJOR: u32 = 1; // uint32
    pub(crate) const MINOR: u32 = 2; // uint32
    pub(crate) const CLUSTER: u32 = 3; // string
    pub(crate) const MESSAGES: u32 = 4; // repeated Message
    pub(crate) const FRAMES: u32 = 5; // repeated ExtensionFrame
}
pub(crate) mod extension_frame {
    pub(crate) const EXTENSION: u32 = 1; // uint32
    pub(crate) const FROM: u32 = 2; // string
    pub(crate) const PAYLOAD: u32 = 3; // bytes
}
pub(crate) mod message {
    pub(crate) const PING: u32 = 1; // Probe
    pub(crate) const ACK: u32 = 2; // Probe
    pub(crate) const PING_REQ: u32 = 3; // Probe
    pub(crate) const GOSSIP: u32 = 4; // Updates
    pub(crate) const SYNC: u32 = 5; // Updates
    pub(crate) const SYNC_REQUEST: u32 = 6; // SyncRequest
    pub(crate) const NACK: u32 = 7; // Probe
    pub(crate) const EVIDENCE: u32 = 8; // Evidence
    pub(crate) const DIGEST: u32 = 9; // Digest
    pub(crate) const DELTA: u32 = 10; // Delta
    pub(crate) const NOTICES: u32 = 11; // Notices
    pub(crate) const FETCH: u32 = 12; // Stamps
    pub(crate) const RECENT: u32 = 13; // Recent
    pub(crate) const HELD: u32 = 14; // Held
    pub(crate) const QUERY_ANSWER: u32 = 15; // QueryAnswer
    pub(crate) const REACHABILITY: u32 = 16; // Reachability
    pub(crate) const SIGNATURES: u32 = 17; // Signatures
    #[derive(Debug, Clone, Copy)]
    pub(crate) enum Kind {
        Ping,
        Ack,
        PingReq,
        Gossip,
        Sync,
        SyncRequest,
        Nack,
        Evidence,
        Digest,
        Delta,
        Notices,
        Fetch,
        Recent,
        Held,
        QueryAnswer,
        Reachability,
        Signatures,
    }
    impl Kind {
        pub(crate) fn from_number(number: u32) -> Option<Self> {
            match number {
                1 => Some(Self::Ping),
                2 => Some(Self::Ack),
                3 => Some(Self::PingReq),
                4 => Some(Self::Gossip),
                5 => Some(Self::Sync),
                6 => Some(Self::SyncRequest),
                7 => Some(Self::Nack),
                8 => Some(Self::Evidence),
                9 => Some(Self::Digest),
                10 => Some(Self::Delta),
                11 => Some(Self::Notices),
                12 => Some(Self::Fetch),
                13 => Some(Self::Recent),
                14 => Some(Self::Held),
                15 => Some(Self::QueryAnswer),
                16 => Some(Self::Reachability),
                17 => Some(Self::Signatures),
                _ => None,
            }
        }
    }
}
pub(crate) mod probe {
    pub(crate) const SEQ: u32 = 1; // uint64
    pub(crate) const FROM: u32 = 2; // string
    pub(crate) const TARGET: u32 = 3; // string
    pub(crate) const COORDINATE: u32 = 4; // bytes
}
pub(crate) mod sync_request {
    pub(crate) const FROM: u32 = 1; // string
}
pub(crate) mod updates {
    pub(crate) const NAME: u32 = 1; // repeated string
    pub(crate) const STATUS: u32 = 2; // repeated uint64
    pub(crate) const ADDRESSES: u32 = 3; // bytes
    pub(crate) const EPOCH: u32 = 4; // repeated sint64
    pub(crate) const METADATA: u32 = 5; // repeated Metadata
}
pub(crate) mod metadata {
    pub(crate) const ENTRIES: u32 = 1; // repeated EntriesEntry
    pub(crate) mod entries_entry {
        pub(crate) const KEY: u32 = 1; // string
        pub(crate) const VALUE: u32 = 2; // string
    }
}
pub(crate) mod evidence {
    pub(crate) const AGES: u32 = 1; // bytes
    pub(crate) const ACCUSATIONS: u32 = 2; // repeated Accusation
}
pub(crate) mod accusation {
    pub(crate) const UPDATE: u32 = 1; // uint32
    pub(crate) const ACCUSER: u32 = 2; // string
    pub(crate) const HEALTH: u32 = 3; // uint32
}
pub(crate) mod digest {
    pub(crate) const VIEW: u32 = 1; // fixed64
    pub(crate) const BUCKETS: u32 = 2; // Buckets
    pub(crate) const VERSIONS: u32 = 3; // Versions
    #[derive(Debug, Clone, Copy)]
    pub(crate) enum Summary {
        View,
        Buckets,
        Versions,
    }
    impl Summary {
        pub(crate) fn from_number(number: u32) -> Option<Self> {
            match number {
                1 => Some(Self::View),
                2 => Some(Self::Buckets),
                3 => Some(Self::Versions),
                _ => None,
            }
        }
    }
}
pub(crate) mod buckets {
    pub(crate) const HASHES: u32 = 1; // repeated fixed64
}
pub(crate) mod versions {
    pub(crate) const OF: u32 = 1; // uint32
    pub(crate) const BUCKETS: u32 = 2; // repeated uint32
    pub(crate) const VERSIONS: u32 = 3; // repeated fixed32
}
pub(crate) mod delta {
    pub(crate) const UPDATES: u32 = 1; // Updates
    pub(crate) const WANTED: u32 = 2; // repeated fixed32
}
pub(crate) mod notices {
    pub(crate) const NOTICES: u32 = 1; // repeated Notice
}
pub(crate) mod notice {
    pub(crate) const ID: u32 = 1; // fixed64
    pub(crate) const LTIME: u32 = 2; // uint64
    pub(crate) const AFTER: u32 = 3; // repeated fixed64
    pub(crate) const LAG: u32 = 4; // repeated uint64
    pub(crate) const ANNOUNCED: u32 = 5; // uint32
    pub(crate) const EVENT: u32 = 6; // Event
    pub(crate) const QUERY: u32 = 7; // Query
    pub(crate) const AGE: u32 = 8; // optional uint32
    pub(crate) const TOKEN: u32 = 9; // optional uint32
    pub(crate) const SENT: u32 = 10; // uint32
    pub(crate) const LEG: u32 = 11; // uint32
    #[derive(Debug, Clone, Copy)]
    pub(crate) enum Said {
        Announced,
        Event,
        Query,
    }
    impl Said {
        pub(crate) fn from_number(number: u32) -> Option<Self> {
            match number {
                5 => Some(Self::Announced),
                6 => Some(Self::Event),
                7 => Some(Self::Query),
                _ => None,
            }
        }
    }
}
pub(crate) mod stamps {
    pub(crate) const ID: u32 = 1; // repeated fixed64
    pub(crate) const LTIME: u32 = 2; // repeated uint64
}
pub(crate) mod recent {
    pub(crate) const CLOCK: u32 = 1; // uint64
    pub(crate) const ABOVE: u32 = 2; // uint64
    pub(crate) const SPAN: u32 = 3; // uint64
    pub(crate) const HASH: u32 = 4; // fixed64
}
pub(crate) mod held {
    pub(crate) const FROM: u32 = 1; // string
    pub(crate) const ABOVE: u32 = 2; // uint64
    pub(crate) const SPAN: u32 = 3; // uint64
    pub(crate) const STAMPS: u32 = 4; // Stamps
}
pub(crate) mod event {
    pub(crate) const ORIGIN: u32 = 1; // string
    pub(crate) const NAME: u32 = 2; // string
    pub(crate) const PAYLOAD: u32 = 3; // bytes
}
pub(crate) mod query {
    pub(crate) const ORIGIN: u32 = 1; // string
    pub(crate) const NAME: u32 = 2; // string
    pub(crate) const PAYLOAD: u32 = 3; // bytes
    pub(crate) const NODES: u32 = 4; // repeated string
    pub(crate) const METADATA: u32 = 5; // repeated Pattern
    pub(crate) const ACK: u32 = 6; // bool
    pub(crate) const RELAYS: u32 = 7; // uint32
    pub(crate) const TIMEOUT: u32 = 8; // uint32
}
pub(crate) mod pattern {
    pub(crate) const KEY: u32 = 1; // string
    pub(crate) const PATTERN: u32 = 2; // string
}
pub(crate) mod query_answer {
    pub(crate) const QUERY: u32 = 1; // fixed64
    pub(crate) const FROM: u32 = 2; // string
    pub(crate) const TO: u32 = 3; // string
    pub(crate) const RELAY: u32 = 4; // bool
    pub(crate) const PAYLOAD: u32 = 5; // optional bytes
    pub(crate) const DECLINED: u32 = 6; // uint32
}
pub(crate) mod reachability {
    pub(crate) const NODE: u32 = 1; // string
    pub(crate) const ADDRESS: u32 = 2; // bytes
    pub(crate) const INCARNATION: u32 = 3; // uint64
    pub(crate) const ANSWER: u32 = 4; // uint32
}
pub(crate) mod signatures {
    pub(crate) const SIGNATURES: u32 = 1; // repeated Signature
}
pub(crate) mod signature {
    pub(crate) const SUBJECT: u32 = 1; // uint32
    pub(crate) const ID: u32 = 2; // fixed64
    pub(crate) const LTIME: u32 = 3; // uint64
    pub(crate) const MEMBER: u32 = 4; // string
    pub(crate) const INCARNATION: u32 = 5; // uint64
    pub(crate) const SIGNATURE: u32 = 6; // bytes
    pub(crate) const TO: u32 = 7; // string
}
