//! A node stops completely after a panic of its transport or codec, and gives the cause. Virtual
//! time.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::BytesMut;
use swim_cluster::{StopCause, Stopped};
use swim_core::GossipMessage;
use swim_transport::{Hooked, Hooks, Network, Transport};
use swim_wire::{Codec, DecodeError, Decoded, ExtensionFrame, ProtobufCodec};
use tokio::time::timeout;

use crate::membership::state::unused_dir;
use crate::support::{addr, alive, builder, over, spawn};

const MINUTE: Duration = Duration::from_secs(60);

/// Panics once in the hook whose name it holds.
#[derive(Clone, Default)]
struct Trap(Arc<Mutex<&'static str>>);

impl Trap {
    fn arm(&self, hook: &'static str) {
        *self.0.lock().unwrap() = hook;
    }

    fn pass(&self, hook: &str) {
        if *self.0.lock().unwrap() == hook {
            self.arm("");
            panic!("in {hook}");
        }
    }
}

impl<T: Transport> Hooks<T> for Trap {
    fn send(&self, inner: &T, from: Option<IpAddr>, to: SocketAddr, data: &[u8]) -> io::Result<()> {
        self.pass("send");
        inner.send_from(from, to, data)
    }

    async fn receive(
        &self,
        inner: &T,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        inner.recv_with_destination(buf).await.inspect(|_| self.pass("receive"))
    }

    async fn accept(&self, inner: &T) -> io::Result<(T::Stream, SocketAddr)> {
        inner.accept().await.inspect(|_| self.pass("accept"))
    }
}

#[tokio::test(start_paused = true)]
async fn panic_in_hook_frees_address_and_directory() {
    for hook in ["send", "receive", "accept"] {
        let (network, trap) = (Network::new(), Trap::default());
        let directory = unused_dir(&format!("panic-in-{hook}"));
        let start = || {
            let transport = Hooked::new(network.bind(addr(2)).unwrap(), trap.clone());
            over(transport, 2).data_dir(&directory).spawn()
        };
        let (first, node) = (spawn(&network, 1).await, start().await.unwrap());
        alive(&first, 2).await;
        let mut events = node.events();

        trap.arm(hook);
        let _ = first.request("n2", "store", [0; 9_000]).await;
        timeout(MINUTE, node.stopped()).await.expect(hook);
        while events.next().await.is_some() {}
        assert_eq!(node.leave().await, Err(Stopped));
        alive(&start().await.unwrap(), 2).await;
    }
}

#[cfg(feature = "kv")]
#[tokio::test(start_paused = true)]
async fn panic_in_replication_stops_the_node() {
    let node = spawn(&Network::new(), 1).await;
    let called = node.with_extension(|_: &mut swim_kv::Replicator, _| panic!("in a signature"));
    assert_eq!(called.await, Ok(None::<()>));
    timeout(MINUTE, node.stopped()).await.unwrap();
}

struct TrappedCodec(ProtobufCodec, Trap);

impl Codec for TrappedCodec {
    fn start(&self, packet: &mut BytesMut) {
        self.1.pass("start");
        self.0.start(packet);
    }

    fn encoded_len(&self, message: &GossipMessage) -> usize {
        self.0.encoded_len(message)
    }

    fn append(&self, message: &GossipMessage, packet: &mut BytesMut) {
        self.1.pass("append");
        self.0.append(message, packet);
    }

    fn decode(&self, packet: &[u8], into: &mut Vec<GossipMessage>) -> Result<Decoded, DecodeError> {
        self.1.pass("decode");
        self.0.decode(packet, into)
    }

    fn frame_len(&self, frame: ExtensionFrame<'_>) -> Option<usize> {
        self.1.pass("frame_len");
        self.0.frame_len(frame)
    }

    fn append_frame(&self, frame: ExtensionFrame<'_>, packet: &mut BytesMut) {
        self.1.pass("append_frame");
        self.0.append_frame(frame, packet);
    }

    fn decode_frames(&self, packet: &[u8], each: &mut dyn FnMut(ExtensionFrame<'_>)) {
        self.1.pass("decode_frames");
        self.0.decode_frames(packet, each);
    }
}

#[tokio::test(start_paused = true)]
async fn panic_in_codec_stops_the_node() {
    let methods = ["start", "append", "decode", "frame_len", "append_frame", "decode_frames"];
    for (method, is_asked) in methods.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let (network, trap) = (Network::new(), Trap::default());
        let codec = TrappedCodec(ProtobufCodec::new("swim").unwrap(), trap.clone());
        let first = spawn(&network, 1).await;
        let node = builder(&network, 2).codec(codec).spawn().await.unwrap();
        tokio::time::sleep(MINUTE).await;

        trap.arm(method);
        let (from, to) = if is_asked { (&first, "n2") } else { (&node, "n1") };
        let _ = from.request(to, "get", "").await;
        timeout(MINUTE, node.stopped()).await.expect(method);
        assert_eq!((node.stop_cause(), first.stop_cause()), (Some(StopCause::Panicked), None));
    }
}

#[test]
fn each_stop_has_its_cause() {
    use StopCause::{Aborted, Left, Restart, RuntimeEnded};
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    let nodes = runtime.block_on(async {
        let nodes = crate::support::cluster(&Network::new(), 4).await;
        nodes[0].leave().await.unwrap();
        nodes[0].abort().await;
        nodes[1].stop_for_restart().await.unwrap();
        nodes[2].abort().await;
        nodes
    });
    assert_eq!(nodes[3].stop_cause(), None);
    drop(runtime);
    let causes = Vec::from_iter(nodes.iter().filter_map(|node| node.stop_cause()));
    assert_eq!(causes, [Left, Restart, Aborted, RuntimeEnded]);
}
