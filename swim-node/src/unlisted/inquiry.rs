//! Asks other members what has become of the unlisted ones.
//!
//! The protocol forgets a leave within minutes, and never passes on the death of an unknown member.
//! So a node that was off or cut off asks a random peer about the members that it lacks. The peer
//! answers only with what it has seen itself, or with the order of an operator. Its silence changes
//! nothing, and older agents get no question.
//!
//! A question and an answer are each a byte for their kind, followed by names with states.

use std::time::{Duration, Instant};

use swim_core::{MemberId, MemberState};

use super::Absence;
use crate::event::MemberEvent;
use crate::extension::{Context, Extension, ExtensionId, INQUIRY, Need};

const QUESTION: u8 = 0;
const ANSWER: u8 = 1;
/// The states in the order of their numbers on the wire.
const STATES: [Absence; 5] =
    [Absence::Awaited, Absence::Missing, Absence::Failed, Absence::Left, Absence::Removed];

/// Pause between two questions while members are awaited.
const QUICK_PAUSE: Duration = Duration::from_millis(500);
/// The pause afterwards, and the bytes after which a question takes no further name. A mass failure
/// then costs about 30 bytes a second.
const PAUSE: Duration = Duration::from_secs(10);
const SHORT_QUESTION: usize = 256;

/// The questions of this node, and its answers to those of others.
#[derive(Default)]
pub(crate) struct Inquiry {
    next_question: Option<Instant>,
    /// The last name in the last question, unless that has reached the end of the table.
    asked_until: String,
}

/// Returns true if a member in the state `own` takes the state that a peer reports.
fn is_news(own: Absence, reported: Absence) -> bool {
    match reported {
        Absence::Removed => own.is_expected(),
        // The member may have come back and failed since that peer has seen it.
        Absence::Left => matches!(own, Absence::Awaited | Absence::Missing),
        // This node first has to try the member itself.
        Absence::Failed => own == Absence::Missing,
        Absence::Awaited | Absence::Missing | Absence::Expired => false,
    }
}

/// Returns what this node knows about a member that a peer has in the state `asked`.
fn report(cx: &Context<'_>, name: &str, asked: Absence) -> Option<Absence> {
    let unlisted = cx.unlisted();
    match (cx.member(name).map(|it| it.state), unlisted.table.get(name)) {
        (Some(MemberState::Dead), _) => Some(Absence::Failed),
        (Some(MemberState::Alive | MemberState::Suspect), _) => None,
        (_, Some(entry)) => match entry.absence {
            Absence::Failed | Absence::Removed => Some(entry.absence),
            // The member may have come back while this node was off.
            Absence::Left | Absence::Expired if entry.since > unlisted.started => {
                Some(Absence::Left)
            }
            _ => None,
        },
        // This node has outlived hundreds of members, and has no room to remember that one.
        (_, None) => (unlisted.has_evicted && asked == Absence::Awaited).then_some(Absence::Left),
    }
}

fn push_item(frame: &mut Vec<u8>, name: &str, absence: Absence) {
    if let Some(state) = STATES.iter().position(|it| *it == absence)
        && let Ok(len) = u16::try_from(name.len())
    {
        frame.push(state as u8);
        frame.extend_from_slice(&len.to_be_bytes());
        frame.extend_from_slice(name.as_bytes());
    }
}

/// Returns the items up to the first one that is damaged or of a later release.
fn items(mut bytes: &[u8]) -> impl Iterator<Item = (&str, Absence)> {
    std::iter::from_fn(move || {
        let (&[state, high, low], rest) = bytes.split_first_chunk()?;
        let (name, rest) = rest.split_at_checked(u16::from_be_bytes([high, low]).into())?;
        bytes = rest;
        Some((str::from_utf8(name).ok()?, *STATES.get(usize::from(state))?))
    })
}

fn has_questions(cx: &Context<'_>) -> bool {
    cx.unlisted().has_unseen() || !cx.unlisted().failed.is_empty()
}

impl Inquiry {
    /// Asks a peer about the next members in turn.
    fn ask(&mut self, cx: &mut Context<'_>, peer: &MemberId) {
        let (is_urgent, room) = (cx.unlisted().has_awaited(), cx.max_datagram_frame());
        let (mut frame, mut last) = (vec![QUESTION], "");
        let mut entries = cx.unlisted().table.after(&self.asked_until).filter(|(_, entry)| {
            entry.absence == Absence::Awaited
                || !is_urgent && matches!(entry.absence, Absence::Missing | Absence::Failed)
        });
        let is_complete = entries.all(|(name, entry)| {
            let len = frame.len();
            push_item(&mut frame, name, entry.absence);
            if frame.len() > room && len > 1 {
                frame.truncate(len);
                return false;
            }
            last = name;
            is_urgent || frame.len() < SHORT_QUESTION
        });
        let last = if is_complete { String::new() } else { last.to_owned() };
        drop(entries);
        self.asked_until = last;
        if frame.len() > 1 {
            // The next question repeats a lost one.
            let _ = cx.deliver(peer, &frame, Need::BestEffort);
        }
    }

    fn answer(cx: &mut Context<'_>, peer: &MemberId, question: &[u8]) {
        let mut frame = vec![ANSWER];
        for (name, asked) in items(question) {
            if let Some(reported) = report(cx, name, asked).filter(|it| is_news(asked, *it)) {
                push_item(&mut frame, name, reported);
            }
        }
        if frame.len() > 1 {
            let _ = cx.deliver(peer, &frame, Need::BestEffort);
        }
    }

    fn handle_answer(&mut self, cx: &mut Context<'_>, peer: &MemberId, answer: &[u8]) {
        let mut has_news = false;
        for (name, reported) in items(answer) {
            if cx.unlisted().absence(name).is_some_and(|own| is_news(own, reported)) {
                has_news |= cx.unlisted_mut().resolve(name, reported);
            }
        }
        // This peer probably knows about the others too.
        if has_news && !self.asked_until.is_empty() {
            self.ask(cx, peer);
        }
    }
}

impl Extension for Inquiry {
    fn id(&self) -> ExtensionId {
        INQUIRY
    }

    fn on_frame(&mut self, cx: &mut Context<'_>, from: &MemberId, frame: &[u8]) {
        match frame.split_first() {
            _ if frame.len() > usize::from(u16::MAX) => {}
            Some((&QUESTION, question)) => Self::answer(cx, from, question),
            Some((&ANSWER, answer)) => self.handle_answer(cx, from, answer),
            _ => {}
        }
    }

    fn on_member(&mut self, cx: &mut Context<'_>, _: &MemberEvent) {
        if has_questions(cx) {
            cx.wake_at(self.next_question.unwrap_or(cx.now()));
        }
    }

    fn has_fill(&self) -> bool {
        false
    }

    fn on_timeout(&mut self, cx: &mut Context<'_>) -> Option<Instant> {
        if !has_questions(cx) || cx.members().live_count() <= 1 {
            return None;
        }
        if let Some(peer) = cx.sample_peer() {
            self.ask(cx, &peer);
        }
        let pause = if cx.unlisted().has_awaited() { QUICK_PAUSE } else { PAUSE };
        self.next_question = Some(cx.now() + pause);
        self.next_question
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_end_at_the_first_damaged_one() {
        let mut frame = Vec::new();
        push_item(&mut frame, "a", Absence::Awaited);
        push_item(&mut frame, "db", Absence::Removed);
        assert_eq!(frame, [0, 0, 1, b'a', 4, 0, 2, b'd', b'b']);
        assert!(items(&frame).eq([("a", Absence::Awaited), ("db", Absence::Removed)]));
        for len in 4..frame.len() {
            assert_eq!(items(&frame[..len]).count(), 1, "{len} bytes");
        }
        for damaged in [[5, 0, 1, b'a'], [0, 0, 1, 0xff]] {
            assert_eq!(items(&damaged).count(), 0);
        }
    }
}
