//! One run of benchmarks, from the command line to the table.

use std::collections::HashSet;
use std::error::Error;
use std::time::Duration;

use criterion::Criterion;
use swim_benches::packets;
use swim_transport::Transport;
use swim_wire::Codec;

use crate::arguments::Arguments;
use crate::group::Group;
use crate::table::Table;
use crate::{codec, transport};

/// Runs benchmarks as they are added, and [ends](Self::finish) with a table of their results.
#[must_use = "`finish` prints the table"]
pub struct Suite {
    criterion: Criterion,
    arguments: Arguments,
    table: Table,
    /// The names in use, such as `codec "swim"`.
    names: HashSet<String>,
}

impl Suite {
    /// Creates a suite with the filter and the [options of criterion] from the command line. By
    /// default, a benchmark takes about three seconds.
    ///
    /// [options of criterion]: Criterion::configure_from_args
    pub fn from_args() -> Self {
        let criterion = Criterion::default()
            .warm_up_time(Duration::from_millis(500))
            .measurement_time(Duration::from_secs(2))
            .sample_size(20)
            .configure_from_args();
        let arguments = Arguments::parse(std::env::args().skip(1));
        Self { criterion, arguments, table: Table::default(), names: HashSet::new() }
    }

    /// Sets the regular expression that selects benchmarks if the command line has no filter.
    pub fn with_default_filter(mut self, filter: &str) -> Self {
        if !self.arguments.has_filter {
            self.criterion = self.criterion.with_filter(filter);
        }
        self
    }

    /// Measures UDP and TCP on loopback, the in-memory network, and QUIC on loopback.
    pub fn shipped_transports(&mut self) {
        self.transport("UDP and TCP", transport::shipped::udp_and_tcp());
        self.transport("memory", transport::shipped::memory());
        self.transport("QUIC", transport::shipped::quic());
    }

    /// Measures requests with a key over UDP and TCP, beside HTTP/2 over rustls.
    pub fn encrypted_requests(&mut self) {
        transport::encrypted::bench(&mut self.group("seal/request"));
    }

    /// Measures a transport: the round trip of a datagram, streams, a request and a join.
    ///
    /// `bind` returns a new transport for the node `n1` or `n2`, and gets its number. It is called
    /// for hundreds of pairs, each after the previous pair was dropped. All calls share one Tokio
    /// runtime with one thread.
    ///
    /// # Panics
    /// If `name` is in use, or if an operation fails or hangs. The message names the benchmark.
    pub fn transport<T: Transport, E: Into<Box<dyn Error>>>(
        &mut self,
        name: &str,
        mut bind: impl AsyncFnMut(u8) -> Result<T, E>,
    ) {
        self.reserve("transport", name);
        let bind_pair =
            async || Ok([bind(1).await.map_err(Into::into)?, bind(2).await.map_err(Into::into)?]);
        transport::bench(&mut self.criterion, &mut self.table, name, bind_pair);
    }

    /// Measures swim's codec, and the types that prost generates from the same schema.
    pub fn shipped_codecs(&mut self) {
        self.codec("swim", packets::codec());
        self.reserve("codec", codec::PROST);
        codec::bench_prost(&mut self.criterion, &mut self.table);
    }

    /// Measures how a codec encodes and decodes three packets. For equal sizes, give it a cluster
    /// name of four bytes.
    ///
    /// # Panics
    /// If `name` is in use, or if the codec rejects its own packet.
    pub fn codec(&mut self, name: &str, codec: impl Codec) {
        self.reserve("codec", name);
        codec::bench(&mut self.criterion, &mut self.table, name, &codec);
    }

    /// Starts a group of further benchmarks, which can have cells in the table.
    pub fn group(&mut self, name: &str) -> Group<'_> {
        Group::new(&mut self.criterion, &mut self.table, name)
    }

    /// Returns criterion, for benchmarks without a cell in the table.
    pub fn criterion(&mut self) -> &mut Criterion {
        &mut self.criterion
    }

    /// Prints the table of what this run has measured.
    pub fn finish(self) {
        self.criterion.final_summary();
        if !self.arguments.is_test {
            print!("{}", self.table);
        }
    }

    /// Keeps two implementations from sharing a column.
    fn reserve(&mut self, kind: &str, name: &str) {
        let is_new = self.names.insert(format!("{kind} {name:?}"));
        assert!(is_new, "the suite already has a {kind} with the name {name:?}");
    }
}
