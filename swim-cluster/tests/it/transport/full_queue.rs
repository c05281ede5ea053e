//! Frames of an extension whose link is full. Virtual time.

use std::collections::BTreeSet;
use std::time::Duration;

use swim_cluster::extension::{Context, Extension, ExtensionId, Need, SendError};
use swim_core::MemberId;
use swim_transport::Network;
use tokio::time::sleep;

use crate::support::{alive, builder};

#[derive(Default)]
struct Received(BTreeSet<Vec<u8>>);

impl Extension for Received {
    fn id(&self) -> ExtensionId {
        ExtensionId::new("test.received.v1")
    }

    fn on_frame(&mut self, _: &mut Context<'_>, _: &MemberId, frame: &[u8]) {
        self.0.insert(frame.to_vec());
    }
}

#[tokio::test(start_paused = true)]
async fn full_link_refuses_reliable_frames() {
    let network = Network::new();
    let start = |number| builder(&network, number).extension(Received::default()).spawn();
    let (sender, receiver) = (start(1).await.unwrap(), start(2).await.unwrap());
    alive(&sender, 2).await;
    sleep(Duration::from_secs(2)).await;
    let fill = |_: &mut Received, cx: &mut Context<'_>| {
        let (to, frame) = ("n2".into(), |number: u32| number.to_be_bytes().repeat(200));
        let accepted = (0..).take_while(|it| cx.deliver(&to, &frame(*it), Need::Reliable).is_ok());
        let accepted = accepted.count();
        assert_eq!(cx.deliver(&to, b"refused", Need::Reliable), Err(SendError::Busy));
        assert_eq!(cx.deliver(&to, b"datagram", Need::BestEffort), Ok(()));
        accepted
    };
    let accepted = sender.with_extension(fill).await.unwrap().unwrap();
    sleep(Duration::from_secs(5)).await;
    let arrived = receiver.with_extension(|it: &mut Received, _| it.0.len()).await;
    assert_eq!(arrived.unwrap(), Some(accepted + 1));
}
