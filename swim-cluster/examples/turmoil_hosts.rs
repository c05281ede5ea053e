//! Nodes on the simulated hosts of turmoil, with its host names as seeds and with restarts.
//!
//! `cargo run -p swim-cluster --features conformance --example turmoil_hosts`

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use swim_cluster::swim_transport::{Oversize, Transport};
use swim_cluster::{EventItem, Node, NodeBuilder, Options, Reason, conformance};
use tokio::sync::{Mutex, mpsc, oneshot};
use turmoil::net::{TcpListener, TcpStream, UdpSocket};

const PORT: u16 = 7946;

struct Simulated {
    local: SocketAddr,
    udp: UdpSocket,
    tcp: TcpListener,
}

impl Transport for Simulated {
    type Stream = TcpStream;

    fn local_addr(&self) -> SocketAddr {
        self.local
    }

    fn max_datagram(&self) -> usize {
        1_452
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        Oversize::check(datagram.len(), self.max_datagram())?;
        // A lost datagram is no error.
        let _ = self.udp.try_send_to(datagram, to);
        Ok(())
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        buf.resize(self.max_datagram(), 0);
        let (len, from) = self.udp.recv_from(buf).await?;
        buf.truncate(len);
        Ok(from)
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<TcpStream> {
        TcpStream::connect(to).await
    }

    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        self.tcp.accept().await
    }

    fn reports_crashes(&self) -> bool {
        true
    }
}

/// Starts a node on the current host.
async fn start(host: &str, builder: NodeBuilder) -> turmoil::Result<Node> {
    let any = (Ipv4Addr::UNSPECIFIED, PORT);
    let transport = Simulated {
        local: (turmoil::lookup(host), PORT).into(),
        udp: UdpSocket::bind(any).await?,
        tcp: TcpListener::bind(any).await?,
    };
    let builder = builder.resolve_hosts(async |host| Ok(vec![turmoil::lookup(host)]));
    Ok(builder.name(host).join([format!("n1:{PORT}")]).transport(transport).spawn().await?)
}

fn simulation() -> turmoil::Sim<'static> {
    turmoil::Builder::new().rng_seed(1).simulation_duration(Duration::from_secs(600)).build()
}

/// Restarts a host twice with the same options. Another member sees both restarts.
pub(crate) fn bounce_host() -> turmoil::Result {
    let seeded =
        || Node::builder().options(Options { seed: Some(1), boot_epoch: 1, ..Options::lan() });
    let mut sim = simulation();
    sim.host("n2", move || async move {
        start("n2", seeded()).await?.stopped().await;
        Ok(())
    });
    sim.client("n1", async move {
        let node = start("n1", seeded()).await?;
        let (mut events, mut restarts) = (node.events(), 0);
        while restarts < 2 {
            if let EventItem::Event(event) = events.next().await.ok_or("n1 has stopped")? {
                println!("{:?}: {} {:?}", turmoil::elapsed(), event.name, event.reason);
                restarts += u8::from(event.reason == Reason::Restarted);
            }
        }
        Ok(())
    });
    for seconds in [5, 10] {
        while sim.elapsed().as_secs() < seconds {
            sim.step()?;
        }
        sim.bounce("n2");
    }
    sim.run()
}

/// Runs the conformance test. A socket belongs to its host, so each host starts its own node.
pub(crate) fn check_conformance() -> turmoil::Result {
    let mut sim = simulation();
    let hosts = ["n1", "n2", "n3"].map(|host| {
        let (sender, starts) = mpsc::unbounded_channel::<(NodeBuilder, oneshot::Sender<_>)>();
        let starts = Rc::new(Mutex::new(starts));
        sim.host(host, move || {
            let starts = Rc::clone(&starts);
            async move {
                while let Some((builder, reply)) = starts.lock().await.recv().await {
                    // An error means that the test has ended.
                    let _ = reply.send(start(host, builder).await);
                }
                Ok(())
            }
        });
        sender
    });
    sim.client("test", async move {
        let start_on_host = async |number: u8, builder| {
            let (reply, started) = oneshot::channel();
            hosts[usize::from(number) - 1].send((builder, reply))?;
            started.await?
        };
        let report = conformance::run_with(start_on_host).await;
        report.assert_passed();
        print!("{report}");
        Ok(())
    });
    sim.run()
}

fn main() -> turmoil::Result {
    bounce_host()?;
    check_conformance()
}
