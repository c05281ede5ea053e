//! Replaces `files.rs` without the feature `quic`: the transport is UDP and TCP.

use swim_cluster::{Node, NodeBuilder, SpawnError};

use crate::settings::report::Report;
use crate::settings::table::Settings;

/// Settings for QUIC, which cannot exist.
#[derive(Debug, Clone)]
pub enum Tls {}

impl Tls {
    pub(super) fn read(_: &Settings, report: &mut Report) -> Option<Self> {
        let why = "this program was built without QUIC (feature quic)";
        report.error(report.place("transport"), why);
        None
    }

    pub async fn spawn(&self, _: NodeBuilder, _: Certificates) -> Result<Node, SpawnError> {
        match *self {}
    }

    pub fn name_error(&self, _: &str) -> String {
        match *self {}
    }

    pub fn changed_files(&self, _: &Self) -> Vec<String> {
        match *self {}
    }

    pub fn check_name(&self, _: &str) -> Result<(), String> {
        match *self {}
    }
}

/// Without certificates, there are none to renew.
#[derive(Debug, Clone, Default)]
pub struct Certificates(());

impl Certificates {
    pub fn apply(&self, tls: Tls) -> (bool, Result<(), String>) {
        match tls {}
    }

    pub async fn renew(self, _: String, _: Option<Tls>) {}
}
