//! Dissemination: the queue of updates, and how they share datagrams and gossip rounds.

mod broadcast_queue;
mod burst;
mod gossip_round;
mod piggyback;
mod retransmit_limit;
