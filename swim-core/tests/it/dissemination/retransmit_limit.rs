//! The retransmit limit. An update is sent less often if others send it too, and a suspicion more
//! often than other updates.

use swim_core::{GossipMessage, Mechanisms, MemberState, MemberUpdate, Options};

use crate::support::lone::{Lone, accusation, alive, claim, ping};
use crate::support::unchecked;
use crate::support::with;

/// Returns an update of member 5 at this incarnation.
fn updated(incarnation: u64) -> MemberUpdate {
    MemberUpdate { incarnation, ..alive(5) }
}

/// Returns how often a node sends an update of member 5 after it has received these messages.
fn transmissions(mechanisms: Mechanisms, received: Vec<Vec<MemberUpdate>>) -> usize {
    let mut lone = Lone::settled(30, with(mechanisms));
    lone.gossip(5, vec![updated(1)]);
    for (from, updates) in (6..).zip(received) {
        lone.gossip(from, updates);
    }
    lone.run(5.0);
    lone.gossip_about(5, MemberState::Alive).len()
}

#[test]
fn refutation_stays_first_until_retransmit_limit() {
    let mut options = Options::default();
    options.gossip.base.max_piggyback = 2;
    let mut lone = Lone::settled(30, options);
    lone.gossip(1, vec![claim(0, MemberState::Suspect)]);
    // These updates are newer and do not all fit beside the refutation.
    lone.gossip(1, (2..20).map(|node| MemberUpdate { incarnation: 1, ..alive(node) }).collect());
    lone.clear_log();
    let mut times = 0;
    for _ in 0..6 {
        lone.clear_log();
        lone.receive(1, ping(1));
        times += lone.gossip_about(0, MemberState::Alive).len();
    }
    assert_eq!(times, 6);
}

#[test]
fn update_sent_by_all_others_leaves_queue() {
    let mut lone = Lone::settled(30, unchecked());
    lone.gossip(5, vec![updated(1)]);
    let waiting = |lone: &mut Lone, from| {
        lone.gossip(from, vec![updated(1)]);
        lone.protocol.queue_len()
    };
    let waiting: Vec<_> = (6..22).map(|from| waiting(&mut lone, from)).collect();
    assert_eq!(waiting[14..], [1, 0], "after the fifteenth and the sixteenth copy");
    // A suspicion is not a copy of a death.
    lone.gossip(1, vec![claim(6, MemberState::Dead)]);
    (7..30).for_each(|from| lone.gossip(from, vec![claim(6, MemberState::Suspect)]));
    assert_eq!(lone.protocol.queue_len(), 1);
    (7..30).for_each(|from| lone.gossip(from, vec![claim(6, MemberState::Dead)]));
    assert_eq!(lone.protocol.queue_len(), 0);
    // A refutation stays queued however often others send it.
    lone.gossip(1, vec![MemberUpdate { incarnation: 1, ..claim(5, MemberState::Dead) }]);
    lone.gossip(5, vec![updated(2)]);
    (6..30).for_each(|from| lone.gossip(from, vec![updated(2)]));
    assert_eq!(lone.protocol.queue_len(), 1);
}

#[test]
fn copies_from_others_lower_transmissions() {
    let all = Mechanisms::all;
    let without_copies = transmissions(all(), vec![]);
    let one = transmissions(all(), vec![vec![updated(1)]; 1]);
    let four = transmissions(all(), vec![vec![updated(1)]; 4]);
    assert!(without_copies > four && four > 0, "{without_copies}, {four}");
    // Each update is sent eight times. A copy from another member counts as half a transmission.
    let all_but_one = transmissions(all(), vec![vec![updated(1)]; 15]);
    assert_eq!([all_but_one, transmissions(all(), vec![vec![updated(1)]; 16])], [1, 0]);
    assert_eq!(
        without_copies,
        transmissions(all(), vec![vec![updated(0)]; 4]),
        "an older update is not a copy"
    );
    let other = vec![vec![MemberUpdate { incarnation: 1, ..alive(6) }]; 4];
    assert_eq!(
        without_copies,
        transmissions(all(), other),
        "an update of another member is not a copy"
    );
    assert_eq!(
        one,
        transmissions(all(), vec![vec![updated(1); 4]]),
        "a message counts as one copy"
    );
    let without_feedback = Mechanisms { feedback: false, ..all() };
    assert_eq!(without_copies, transmissions(without_feedback, vec![vec![updated(1)]; 4]));
}

#[test]
fn suspicion_also_goes_with_each_period() {
    let times_sent = |received: Vec<GossipMessage>, state| {
        let mechanisms = Mechanisms { buddy: false, first_hand: false, ..Mechanisms::all() };
        let mut options = with(mechanisms);
        options.gossip.retransmit_mult = 16;
        options.gossip.base.suspicion_multiplier = 60;
        let mut lone = Lone::settled(30, options);
        received.into_iter().for_each(|message| lone.receive(1, message));
        lone.run(10.0);
        lone.gossip_about(5, state).len()
    };
    let update = vec![GossipMessage::Gossip { updates: vec![updated(1)] }];
    assert_eq!(times_sent(update, MemberState::Alive), 32);
    assert_eq!(times_sent(accusation(5, &[1, 2]).into(), MemberState::Suspect), 32 + 10);
}
