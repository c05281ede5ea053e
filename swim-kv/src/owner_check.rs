//! Asks the members of which this node has no keys whether they have any.
//!
//! A member without keys publishes nothing, which looks like a lost announcement. Only its own
//! answer shows the difference. The question is that of a first fetch, which all releases answer.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use swim_node::MemberView;
use swim_node::extension::{Context, Need};
use swim_node::swim_core::{MemberId, MemberState};

use crate::fetch::Fetcher;
use crate::frame::{Frame, Page, Request, Scope};
use crate::send::{send, send_reliably};
use crate::store::Store;

/// Most questions that are open at a time, and most older members that are asked. Each answer is a
/// page of heads, and so covers the others whose announcement has reached any member.
const MAX_OWNERS: usize = 16;
/// Pause between two questions to one member.
const PAUSE: Duration = Duration::from_millis(500);

/// The members that were asked, each with the time of its next question until it has answered.
#[derive(Debug, Default)]
pub(crate) struct OwnerCheck {
    asked: BTreeMap<MemberId, Option<Instant>>,
}

impl OwnerCheck {
    /// Sends the questions that are due. Returns true while an answer or the first keys of an alive
    /// member are missing. O(n log n).
    ///
    /// All members for which `is_new` holds are asked, because their keys may have reached nobody.
    pub(crate) fn run(
        &mut self,
        cx: &mut Context<'_>,
        store: &Store,
        fetcher: &Fetcher,
        is_new: &dyn Fn(&MemberView) -> bool,
    ) -> bool {
        let alive = cx.members().views().iter().filter(|it| it.state() == MemberState::Alive);
        let mut owners = Vec::from_iter(alive);
        owners.retain(|it| store.get(it.name()).is_none() && cx.is_peer(it.name()));
        if owners.iter().any(|it| fetcher.is_wanted(it.name())) {
            return true;
        }
        // Each node begins after its own name, so that no member gets the questions of all.
        let first = owners.partition_point(|it| it.name() < cx.name().as_str());
        owners.rotate_left(first);
        let has_answered = |name: &MemberId| self.asked.get(name) == Some(&None);
        let ranked = owners.into_iter().enumerate();
        let selected = ranked.filter(|(place, it)| *place < MAX_OWNERS || is_new(it));
        let names = selected.map(|(_, it)| MemberId::from(it.name()));
        let unanswered = Vec::from_iter(names.filter(|it| !has_answered(it)).take(MAX_OWNERS));
        self.asked.retain(|member, due| due.is_none() || unanswered.contains(member));

        let question = Frame::Buckets(Scope::All, Vec::new()).encode();
        for owner in unanswered {
            match self.asked.get(&owner) {
                None => send(cx, &owner, &question),
                Some(Some(due)) if *due <= cx.now() => {
                    send(cx, &owner, &question);
                    fetch_by_stream(cx, &owner);
                }
                Some(_) => continue,
            }
            self.asked.insert(owner, Some(cx.now() + PAUSE));
        }
        self.asked.values().any(Option::is_some)
    }

    /// Handles a page of heads. Only the page that covers its sender's name is the answer.
    pub(crate) fn handle_page(&mut self, cx: &mut Context<'_>, from: &MemberId, page: Page<'_>) {
        let Some(next_question @ Some(_)) = self.asked.get_mut(from) else { return };
        if let Some(last) = page.last.filter(|last| *last < from.as_str()) {
            send(cx, from, &Frame::NextPage(last).encode());
            *next_question = Some(cx.now() + PAUSE);
        } else if page.after < from.as_str() {
            *next_question = None;
        }
    }
}

/// Gets the keys of an owner before probes have shown that UDP is blocked.
fn fetch_by_stream(cx: &mut Context<'_>, owner: &MemberId) {
    let requests = vec![Request { member: owner.as_str(), history: 0, version: 0 }];
    send_reliably(cx, owner, &Frame::Fetch { need: Need::Reliable, requests }.encode());
}
