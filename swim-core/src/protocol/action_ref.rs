//! Borrowed actions, for callers that carry them out at once.

use std::net::SocketAddr;

use super::action::{EventKind, GossipAction, MemberEvent, ProbeReport};
use super::profile::{MemberProfile, name};
use crate::engine::{FailedProbe, MemberIdx, Reason};
use crate::member::{Incarnation, MemberId, MemberState};
use crate::message_ref::MessageRef;
use crate::time::Time;

/// A [`GossipAction`] that borrows its content. Frequent actions have a variant of their own.
#[derive(Debug, Clone)]
pub enum ActionRef<'a> {
    /// Send a message: see [`GossipAction::Send`] and [`GossipAction::SendByStream`].
    #[non_exhaustive]
    Send {
        /// The destination.
        to: SocketAddr,
        /// The message.
        message: MessageRef<'a>,
        /// True if datagrams to or from this address do not arrive.
        by_stream: bool,
        /// True if `to` is the address of a live member. False for answers, which go to the sender
        /// of a message, whoever that is.
        to_live: bool,
        /// True if the last message of this kind in the same call was the same. Its encoding can be
        /// used again.
        again: bool,
    },
    /// See [`GossipAction::MembershipChange`].
    MembershipChange {
        /// The member.
        member: &'a str,
        /// The former state.
        old_state: MemberState,
        /// The new state.
        new_state: MemberState,
    },
    /// See [`GossipAction::Event`].
    Event(MemberEventRef<'a>),
    /// See [`GossipAction::ProbeFailed`].
    ProbeFailed(ProbeReportRef<'a>),
    /// Any other action.
    Other(GossipAction),
}

impl ActionRef<'_> {
    /// Copies the action.
    pub fn into_action(self) -> GossipAction {
        match self {
            Self::Send { to, message, by_stream: false, .. } => {
                GossipAction::Send { to, message: message.to_message() }
            }
            Self::Send { to, message, by_stream: true, .. } => {
                GossipAction::SendByStream { to, message: message.to_message() }
            }
            Self::MembershipChange { member, old_state, new_state } => {
                GossipAction::MembershipChange { member: member.into(), old_state, new_state }
            }
            Self::Event(event) => GossipAction::Event(event.to_event()),
            Self::ProbeFailed(report) => GossipAction::ProbeFailed(report.to_report()),
            Self::Other(action) => action,
        }
    }
}

/// A [`ProbeReport`] that borrows its content.
#[derive(Debug, Clone)]
pub struct ProbeReportRef<'a> {
    pub(super) profiles: &'a [MemberProfile],
    pub(super) probe: &'a FailedProbe<'a>,
    pub(super) now: Time,
}

impl ProbeReportRef<'_> {
    /// Copies the report.
    pub fn to_report(&self) -> ProbeReport {
        let Self { profiles, probe, now } = *self;
        let ago = |at: &Time| now.since(*at);
        // A relay may have been reaped meanwhile.
        let nacked = |(at, relay): (usize, &MemberIdx)| {
            Some((name(profiles, *relay)?.into(), probe.nacked & (1 << at) != 0))
        };
        ProbeReport {
            member: name(profiles, probe.member).unwrap_or_default().into(),
            pings: probe.pings.iter().map(ago).collect(),
            asked: ago(&probe.asked_at),
            relays: probe.relays.iter().enumerate().filter_map(nacked).collect(),
            by_stream: probe.by_stream,
            silence: probe.silence,
        }
    }
}

/// A [`MemberEvent`] that borrows its names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "`MemberEvent` documents the fields")]
pub struct MemberEventRef<'a> {
    pub kind: EventKind,
    pub member: &'a str,
    pub address: SocketAddr,
    pub old_address: Option<SocketAddr>,
    pub old_state: Option<MemberState>,
    pub state: Option<MemberState>,
    pub incarnation: Incarnation,
    pub by: Option<&'a str>,
    pub reason: Reason,
}

impl MemberEventRef<'_> {
    /// Copies the event.
    pub fn to_event(self) -> MemberEvent {
        MemberEvent {
            kind: self.kind,
            member: MemberId::from(self.member),
            address: self.address,
            old_address: self.old_address,
            old_state: self.old_state,
            state: self.state,
            incarnation: self.incarnation,
            by: self.by.map(MemberId::from),
            reason: self.reason,
        }
    }
}
