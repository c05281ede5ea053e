//! Connects the HTTP client to Unix sockets.

#[cfg(not(unix))]
pub(crate) fn http_client(config: ureq::config::Config, _: &str) -> ureq::Agent {
    // On this system, the address of a Unix socket is rejected when it is parsed.
    config.new_agent()
}

#[cfg(unix)]
pub(crate) use unix::http_client;

#[cfg(unix)]
mod unix {
    use std::io::{self, Read, Write};
    use std::net::{Ipv4Addr, SocketAddr};
    use std::os::unix::net::UnixStream;
    use std::path::PathBuf;
    use std::time::Duration;

    use ureq::config::Config;
    use ureq::http::Uri;
    use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
    use ureq::unversioned::transport::{
        Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, Transport,
    };
    use ureq::{Agent, Error};

    /// Creates a client that connects only to the socket at `path`.
    pub(crate) fn http_client(config: Config, path: &str) -> Agent {
        Agent::with_parts(config, SocketConnector(path.into()), NoResolver)
    }

    /// Resolves no names. The connector ignores the address.
    #[derive(Debug)]
    struct NoResolver;

    impl Resolver for NoResolver {
        fn resolve(
            &self,
            _: &Uri,
            _: &Config,
            _: NextTimeout,
        ) -> Result<ResolvedSocketAddrs, Error> {
            let mut addresses = self.empty();
            addresses.push(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
            Ok(addresses)
        }
    }

    #[derive(Debug)]
    struct SocketConnector(PathBuf);

    impl Connector for SocketConnector {
        type Out = SocketTransport;

        fn connect(
            &self,
            details: &ConnectionDetails<'_>,
            _: Option<()>,
        ) -> Result<Option<SocketTransport>, Error> {
            let stream = UnixStream::connect(&self.0)?;
            let config = details.config;
            let buffers = LazyBuffers::new(config.input_buffer_size(), config.output_buffer_size());
            Ok(Some(SocketTransport { stream, buffers }))
        }
    }

    #[derive(Debug)]
    struct SocketTransport {
        stream: UnixStream,
        buffers: LazyBuffers,
    }

    impl Transport for SocketTransport {
        fn buffers(&mut self) -> &mut dyn Buffers {
            &mut self.buffers
        }

        fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
            self.stream.set_write_timeout(time_left(timeout))?;
            let output = &self.buffers.output()[..amount];
            self.stream.write_all(output).map_err(|error| convert_error(error, timeout))
        }

        fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
            self.stream.set_read_timeout(time_left(timeout))?;
            let amount = loop {
                match self.stream.read(self.buffers.input_append_buf()) {
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    result => break result.map_err(|error| convert_error(error, timeout))?,
                }
            };
            self.buffers.input_appended(amount);
            Ok(amount > 0)
        }

        fn is_open(&mut self) -> bool {
            // Each command sends one or two requests, so reusing connections would save little.
            false
        }
    }

    fn time_left(timeout: NextTimeout) -> Option<Duration> {
        timeout.not_zero().map(|duration| *duration)
    }

    /// Converts a timeout to the error type of the client library.
    fn convert_error(error: io::Error, timeout: NextTimeout) -> Error {
        match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => Error::Timeout(timeout.reason),
            _ => error.into(),
        }
    }
}
