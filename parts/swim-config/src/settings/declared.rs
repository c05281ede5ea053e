//! The settings that `swim init` writes, as existing files have them. Unlike [`load`](super::load),
//! this tells a value from a default, and works while the keyring is missing.

use std::path::PathBuf;

use swim_cli::output::failure::Failure;

use crate::settings::bind::Bind;
use crate::settings::choices::Transport;
use crate::settings::document::Document;
use crate::settings::files;
use crate::settings::kind;
use crate::settings::report::Report;
use crate::settings::setting::{Overrides, Sources};
use crate::settings::table::TABLE;

pub(crate) struct Declared {
    pub(crate) cluster: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) bind: Option<Bind>,
    pub(crate) advertise: Option<String>,
    pub(crate) join: Option<Vec<String>>,
    pub(crate) keyring_file: Option<PathBuf>,
    pub(crate) has_certificates: bool,
}

impl Declared {
    pub(crate) fn default_cluster() -> String {
        let nothing = Sources { overrides: &Overrides::new(), entries: Vec::new(), table: &[] };
        TABLE.cluster.read(&nothing, None, &mut Report::default())
    }

    pub(crate) fn read(paths: &[PathBuf]) -> Result<Self, Failure> {
        let report = &mut Report::default();
        let files = files::read(paths, report);
        let documents =
            Vec::from_iter(files.iter().map(|it| Document::parse(&it.name, &it.text, report)));
        let entries = documents.iter().flat_map(Document::entries).collect();
        let sources = Sources { overrides: &Overrides::new(), entries, table: &[] };
        let entry = |key| sources.entries.iter().find(|entry| entry.key == key);
        let declared = Self {
            cluster: entry("cluster").map(|_| TABLE.cluster.read(&sources, None, report)),
            name: TABLE.name.read(&sources, None, report),
            bind: TABLE.bind.read(&sources, None, report),
            advertise: TABLE.advertise.read(&sources, None, report),
            join: entry("join").map(|_| TABLE.join.read(&sources, None, report)),
            keyring_file: entry("keyring_file").and_then(|it| kind::path("FILE").read(it, report)),
            has_certificates: TABLE.transport.read(&sources, None, report) == Transport::Quic,
        };
        report.finish();
        if report.error_count() > 0 {
            return Err(Failure::Several(report.lines(report.errors())));
        }
        Ok(declared)
    }
}
