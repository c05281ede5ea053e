//! The rule for the frames of extensions.

use super::{CLUSTER, assert_same, decode, packet, ping};
use crate::codec::Codec;
use crate::extension_frame::ExtensionFrame;

/// Frames arrive unchanged and in order, with the length that [`frame_len`](Codec::frame_len)
/// returns, and the messages before them stay as they are. A codec without frames passes.
pub fn frames_arrive_beside_messages<C: Codec>(make: impl Fn(&str) -> C) {
    let rule = "frames_arrive_beside_messages";
    let codec = make(CLUSTER);
    let Some(empty) = codec.frame_len(ExtensionFrame::new(u32::MAX, "", &[])) else { return };
    let payload: Vec<u8> = (0..70_000).map(|at| at as u8).collect();
    let sent = [
        ExtensionFrame::new(u32::MAX, "", &payload[..1_200]),
        ExtensionFrame::new(0, "", &[]),
        ExtensionFrame::new(7, "n\u{f6}de-1", &payload),
    ];
    let most = empty + sent[0].payload.len() + ExtensionFrame::MAX_GROWTH;
    assert!(codec.frame_len(sent[0]) <= Some(most), "{rule}: a frame has more than {most} bytes");
    for messages in [&[ping(1)][..], &[]] {
        let mut packet = packet(&codec, messages);
        for frame in sent {
            let before = packet.len();
            codec.append_frame(frame, &mut packet);
            assert_eq!(Some(packet.len() - before), codec.frame_len(frame), "{rule}: frame_len");
        }
        assert_same(rule, &decode(rule, &codec, &packet), messages);
        let mut expected = sent.iter();
        codec.decode_frames(&packet, &mut |frame| {
            assert!(expected.next() == Some(&frame), "{rule}: a frame has changed");
        });
        assert_eq!(expected.len(), 0, "{rule}: frames were lost");
    }
}
