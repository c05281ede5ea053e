//! Tests of the conformance tests: a transport with one defect fails the test for it.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use swim_transport::conformance::{datagrams, streams};
use swim_transport::{MemoryStream, MemoryTransport, Network, Transport};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::time::sleep;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Defect {
    NoPort,
    AppendsToTheBuffer,
    Truncates,
    AcceptsOversize,
    HidesTheLimit,
    FailsTowardsNobody,
    FailsTowardsPortZero,
    ReportsLossToTheReceiver,
    LosesOnCancel,
    ConfusesSenders,
    EndsOnAnEmptyDatagram,
    SharesItsSendBuffer,
    LosesStreamsOnCancel,
    MakesUpPeers,
    ConnectsToNobody,
    KeepsOnlyTheFirstByte,
    AcceptsInOrderOfFirstBytes,
    ValidatesAll,
    ValidatesBySending,
    ForgetsThatItAuthenticates,
    KnowsNoNamesOnStreams,
}
use Defect::*;

struct Defective {
    inner: Arc<MemoryTransport>,
    defect: Defect,
    /// Whether the next receive must report a lost datagram.
    reported: AtomicBool,
    /// Addresses from which datagrams came.
    known: Mutex<Vec<SocketAddr>>,
    /// Addresses to which datagrams were sent.
    contacted: Mutex<Vec<SocketAddr>>,
}

struct DefectiveStream {
    inner: BufReader<MemoryStream>,
    /// Whether all bytes after the first one are discarded.
    keeps_only_first: bool,
    has_written: bool,
}

impl AsyncRead for DefectiveStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl AsyncWrite for DefectiveStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if !self.keeps_only_first {
            return Pin::new(&mut self.inner).poll_write(cx, bytes);
        }
        if !self.has_written {
            ready!(Pin::new(&mut self.inner).poll_write(cx, &bytes[..1]))?;
            self.has_written = true;
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

impl Defective {
    fn stream(&self, inner: BufReader<MemoryStream>) -> DefectiveStream {
        let keeps_only_first = self.defect == KeepsOnlyTheFirstByte;
        DefectiveStream { inner, keeps_only_first, has_written: false }
    }
}

impl Transport for Defective {
    type Stream = DefectiveStream;

    fn local_addr(&self) -> SocketAddr {
        let addr = self.inner.local_addr();
        if self.defect == NoPort { SocketAddr::new(addr.ip(), 0) } else { addr }
    }

    fn max_datagram(&self) -> usize {
        self.inner.max_datagram()
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        self.contacted.lock().unwrap().push(to);
        let nobody = to.port() != 0 && datagram == b"anybody there?";
        match self.defect {
            AcceptsOversize if datagram.len() > self.max_datagram() => return Ok(()),
            HidesTheLimit if datagram.len() > self.max_datagram() => {
                return Err(io::ErrorKind::InvalidInput.into());
            }
            FailsTowardsNobody if nobody => return Err(io::ErrorKind::ConnectionRefused.into()),
            FailsTowardsPortZero if to.port() == 0 => {
                return Err(io::ErrorKind::AddrNotAvailable.into());
            }
            ReportsLossToTheReceiver if nobody => self.reported.store(true, Relaxed),
            LosesOnCancel => {
                // Arrives later, as if a task of the transport passed it on.
                let (inner, datagram) = (Arc::clone(&self.inner), datagram.to_vec());
                tokio::spawn(async move {
                    sleep(Duration::from_millis(5)).await;
                    inner.send_to(to, &datagram)
                });
                return Ok(());
            }
            // No peer of this test reads so many.
            SharesItsSendBuffer if self.contacted.lock().unwrap().len() > 2_000 => return Ok(()),
            Truncates => return self.inner.send_to(to, &datagram[..datagram.len().min(1000)]),
            _ => {}
        }
        self.inner.send_to(to, datagram)
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        if self.reported.swap(false, Relaxed) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let before = buf.split();
        let from = self.inner.recv_from(buf).await?;
        self.known.lock().unwrap().push(from);
        match self.defect {
            AppendsToTheBuffer => {
                let mut both = before;
                both.extend_from_slice(buf);
                *buf = both;
            }
            // The datagram is lost if the future is dropped here.
            LosesOnCancel => tokio::task::yield_now().await,
            EndsOnAnEmptyDatagram if buf.is_empty() => {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            ConfusesSenders => return Ok(self.local_addr()),
            _ => {}
        }
        Ok(from)
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Self::Stream> {
        let stream = match self.inner.connect(to).await {
            // A stream to itself, which nobody accepts.
            Err(_) if self.defect == ConnectsToNobody => {
                self.inner.connect(self.inner.local_addr()).await?
            }
            result => result?,
        };
        Ok(self.stream(BufReader::new(stream)))
    }

    async fn accept(&self) -> io::Result<(Self::Stream, SocketAddr)> {
        let (stream, from) = self.inner.accept().await?;
        let mut stream = BufReader::new(stream);
        match self.defect {
            LosesStreamsOnCancel => tokio::task::yield_now().await,
            AcceptsInOrderOfFirstBytes => drop(stream.fill_buf().await?),
            MakesUpPeers => return Ok((self.stream(stream), SocketAddr::from(([1, 2, 3, 4], 5)))),
            // An ephemeral port.
            KnowsNoNamesOnStreams => {
                return Ok((self.stream(stream), SocketAddr::new(from.ip(), 1)));
            }
            _ => {}
        }
        Ok((self.stream(stream), from))
    }

    fn has_validated(&self, peer: SocketAddr) -> bool {
        match self.defect {
            ValidatesAll => true,
            ValidatesBySending => self.contacted.lock().unwrap().contains(&peer),
            _ => false,
        }
    }

    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        let is_known = self.known.lock().unwrap().contains(&peer);
        match self.defect {
            ForgetsThatItAuthenticates | KnowsNoNamesOnStreams if is_known => {
                Some(["a".to_owned()].into())
            }
            KnowsNoNamesOnStreams => Some([].into()),
            _ => None,
        }
    }
}

/// Runs a conformance test on transports with this defect, and expects it to panic.
macro_rules! broken {
    ($claim:path, $defect:expr) => {{
        let network = Network::new();
        let claim = async move {
            $claim(async || Defective {
                inner: network
                    .bind(SocketAddr::from(([10, 0, 0, 1], 0)))
                    .expect("a free port")
                    .into(),
                defect: $defect,
                reported: AtomicBool::new(false),
                known: Mutex::default(),
                contacted: Mutex::default(),
            })
            .await;
        };
        let outcome = tokio::task::LocalSet::new()
            .run_until(async { tokio::task::spawn_local(claim).await })
            .await;
        assert!(
            outcome.is_err_and(|error| error.is_panic()),
            "{:?} passed {}",
            $defect,
            stringify!($claim)
        );
    }};
}

#[tokio::test(start_paused = true)]
async fn defects_of_datagrams_are_found() {
    broken!(datagrams::local_addr_is_real, NoPort);
    broken!(datagrams::received_buffer_is_cleared_first, AppendsToTheBuffer);
    broken!(datagrams::datagram_arrives_whole, Truncates);
    broken!(datagrams::datagram_arrives_whole, ConfusesSenders);
    broken!(datagrams::oversize_datagram_is_refused_with_both_sizes, AcceptsOversize);
    broken!(datagrams::oversize_datagram_is_refused_with_both_sizes, HidesTheLimit);
    broken!(datagrams::send_to_nobody_is_not_an_error, FailsTowardsNobody);
    broken!(datagrams::send_to_nobody_is_not_an_error, ReportsLossToTheReceiver);
    broken!(datagrams::send_to_impossible_address_is_not_an_error, FailsTowardsPortZero);
    broken!(datagrams::recv_is_cancel_safe, LosesOnCancel);
    broken!(datagrams::many_senders_one_receiver, ConfusesSenders);
    broken!(datagrams::empty_datagram_is_harmless, EndsOnAnEmptyDatagram);
    broken!(datagrams::paused_peer_blocks_no_others, SharesItsSendBuffer);
    broken!(datagrams::unknown_address_is_not_authenticated, ValidatesAll);
    broken!(datagrams::unknown_address_is_not_authenticated, ValidatesBySending);
    broken!(datagrams::unknown_address_is_not_authenticated, ForgetsThatItAuthenticates);
}

#[tokio::test(start_paused = true)]
async fn defects_of_streams_are_found() {
    broken!(streams::connect_to_nobody_fails, ConnectsToNobody);
    broken!(streams::accept_is_cancel_safe, LosesStreamsOnCancel);
    broken!(streams::accept_reports_the_ip_of_the_peer, MakesUpPeers);
    broken!(streams::stream_has_the_names_of_its_peer, KnowsNoNamesOnStreams);
    broken!(streams::silent_stream_delays_no_others, AcceptsInOrderOfFirstBytes);
    broken!(streams::stream_carries_bytes_both_ways, KeepsOnlyTheFirstByte);
    broken!(streams::half_close_leaves_the_other_half_open, KeepsOnlyTheFirstByte);
    broken!(streams::large_transfers_cross_whole, KeepsOnlyTheFirstByte);
    broken!(streams::answer_outlives_its_stream, KeepsOnlyTheFirstByte);
    broken!(streams::many_streams_at_once, KeepsOnlyTheFirstByte);
}
