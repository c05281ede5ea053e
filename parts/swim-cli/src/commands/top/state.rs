//! The state of `swim top`, independent of the terminal.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use swim_admin::routes::info::InfoBody;
use swim_admin::routes::members::{MemberBody, MemberDetailBody, MembersBody};

use crate::commands::event_line::EventLine;
use crate::commands::top::cursor::Cursor;
use crate::commands::top::gaps::Gaps;
use crate::commands::top::keys::{Action, Movement};
use crate::commands::top::rows::{self, Sort};
use crate::commands::top::services::{InstanceRow, Services};
use crate::output::instance::InstanceText;

/// Maximum number of events that are kept.
const MAX_EVENTS: usize = 500;
/// Number of answers of `/v1/info` over which rates are computed. At most one arrives per second.
const RATE_SAMPLES: usize = 6;
/// Maximum number of characters of a filter.
const MAX_FILTER_LENGTH: usize = 200;

/// The data from the agent, and the user's selection.
#[derive(Default)]
pub(crate) struct TopState {
    /// The address of the endpoint, as it was given.
    pub(crate) address: String,
    /// Sorted by name.
    members: Vec<MemberBody>,
    /// Indices of the members that match the filter, in the order of the table.
    rows: Vec<usize>,
    pub(crate) services: Services,
    /// The latest answers, the newest last.
    infos: VecDeque<InfoBody>,
    /// The newest first, each as `swim monitor` prints it.
    pub(crate) events: VecDeque<EventLine>,
    pub(crate) gaps: Gaps,
    /// The details of the member with this name, or the error.
    details: Option<(String, MemberDetails)>,
    /// Time of the first failed request since the last answer, and the latest error.
    pub(crate) outage: Option<(Instant, String)>,
    pub(crate) sort: Sort,
    pub(crate) reversed: bool,
    pub(crate) filter: String,
    /// Whether keys edit the filter.
    pub(crate) typing: bool,
    pub(crate) pane: Pane,
    /// The table to which the other panes return.
    table: Pane,
    /// The selection among the members.
    cursor: Cursor,
    /// The first visible line of a pane that is no table.
    scroll: usize,
    /// Number of rows that fit, as last drawn.
    page_height: usize,
}

/// The details of a member, or the error.
pub(crate) type MemberDetails = Result<Box<MemberDetailBody>, String>;

/// The content of the screen below the header.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Pane {
    #[default]
    Members,
    Services,
    /// The details of the member with this name.
    Details(String),
    Events,
    Help,
}

impl TopState {
    /// Creates a state without data.
    pub(crate) fn new(address: String) -> Self {
        Self { address, page_height: 1, ..Self::default() }
    }

    /// Stores an answer of the agent.
    pub(crate) fn on_answer(&mut self, info: InfoBody, members: MembersBody) {
        self.outage = None;
        if self.info().is_some_and(|last| info.uptime_ms < last.uptime_ms) {
            // The agent has restarted, so its counters start from zero.
            self.infos.clear();
        }
        self.infos.push_back(info);
        if self.infos.len() > RATE_SAMPLES {
            self.infos.pop_front();
        }
        let selected = self.selected_name();
        self.members = members.members;
        self.members.sort_by(|a, b| a.name.cmp(&b.name));
        self.update_rows(selected.as_deref());
    }

    /// Stores the instances of all services.
    pub(crate) fn on_instances(&mut self, instances: &[InstanceText]) {
        self.services.replace(instances, &self.filter);
    }

    /// Stores the error of an agent that does not answer. The last data stays.
    pub(crate) fn on_error(&mut self, why: String, now: Instant) {
        let since = self.outage.as_ref().map_or(now, |(since, _)| *since);
        self.outage = Some((since, why));
    }

    /// Marks the data as old, which is from the time `since`.
    pub(crate) fn on_old_data(&mut self, since: Instant) {
        self.outage.get_or_insert_with(|| (since, "the data below is outdated".to_owned()));
    }

    /// Stores the details of a member. An error does not replace earlier details.
    pub(crate) fn on_details(&mut self, name: String, details: MemberDetails) {
        let has_details = matches!(self.details(&name), Some(Ok(_)));
        if details.is_ok() || !has_details {
            self.details = Some((name, details));
        }
    }

    /// Returns the details of the member with this name; `None` before the first answer.
    pub(crate) fn details(&self, name: &str) -> Option<&MemberDetails> {
        match &self.details {
            Some((member, details)) if member == name => Some(details),
            _ => None,
        }
    }

    /// Returns the name of the member whose details are shown.
    pub(crate) fn open_member(&self) -> Option<&str> {
        match &self.pane {
            Pane::Details(name) => Some(name),
            _ => None,
        }
    }

    /// Stores an event. The instances of a dead member share a line, or they would push its death
    /// off the screen.
    pub(crate) fn on_event(&mut self, line: EventLine) {
        self.gaps.on_event(&line);
        let mut latest = self.events.iter_mut().take_while(|it| it.lost_instances.is_some());
        if latest.any(|earlier| earlier.absorb(&line)) {
            return;
        }
        self.events.push_front(line);
        if self.events.len() > MAX_EVENTS {
            self.drop_event();
        }
        // If the user has scrolled down to older events, the same events stay visible.
        if self.pane == Pane::Events && self.scroll > 0 {
            self.scroll += 1;
        }
    }

    /// Drops the oldest event of the most frequent type, so that user events displace no death.
    fn drop_event(&mut self) {
        let mut count_and_oldest = BTreeMap::<&str, (usize, usize)>::new();
        for (index, event) in self.events.iter().enumerate() {
            let entry = count_and_oldest.entry(&event.kind).or_default();
            *entry = (entry.0 + 1, index);
        }
        if let Some((_, index)) = count_and_oldest.into_values().max()
            && let Some(event) = self.events.remove(index)
        {
            self.gaps.on_dropped(Some(event.kind), event.time);
        }
    }

    /// Returns the latest state of the agent.
    pub(crate) fn info(&self) -> Option<&InfoBody> {
        self.infos.back()
    }

    /// Returns the growth of a counter per second, over the last `RATE_SAMPLES` answers.
    pub(crate) fn rate(&self, counter: &str) -> Option<f64> {
        let before = self.infos.front()?;
        let now = self.infos.back()?;
        let millis = now.uptime_ms.checked_sub(before.uptime_ms)?;
        if millis == 0 {
            return None;
        }
        let growth = now.counters.get(counter)?.checked_sub(*before.counters.get(counter)?)?;
        Some(growth as f64 * 1000.0 / millis as f64)
    }

    /// Returns the number of members, and the number of those that match the filter.
    pub(crate) fn member_counts(&self) -> (usize, usize) {
        (self.members.len(), self.rows.len())
    }

    /// Returns the member with this name.
    pub(crate) fn member(&self, name: &str) -> Option<&MemberBody> {
        let index = self.members.binary_search_by(|member| member.name.as_str().cmp(name)).ok()?;
        Some(&self.members[index])
    }

    /// Returns the rows that fit, and the index of the selected row among them.
    pub(crate) fn visible_rows(&mut self, height: usize) -> (Vec<&MemberBody>, Option<usize>) {
        self.page_height = height.max(1);
        let (range, selected) = self.cursor.window(self.rows.len(), self.page_height);
        (self.rows[range].iter().map(|&row| &self.members[row]).collect(), selected)
    }

    /// Does the same for the table of services.
    pub(crate) fn visible_instances(
        &mut self,
        height: usize,
    ) -> (Vec<&InstanceRow>, Option<usize>) {
        self.page_height = height.max(1);
        self.services.visible_rows(self.page_height)
    }

    /// Limits the scroll position to a pane with `lines` lines, of which `height` fit. Returns the
    /// first visible line.
    pub(crate) fn limit_scroll(&mut self, lines: usize, height: usize) -> usize {
        self.page_height = height.max(1);
        self.scroll = self.scroll.min(lines.saturating_sub(height));
        self.scroll
    }

    /// Performs an action. Returns whether to continue.
    pub(crate) fn on_action(&mut self, action: Action) -> bool {
        match action {
            Action::Quit => return false,
            Action::Back => return self.go_back(),
            Action::Move(movement) => self.move_position(movement),
            Action::Sort => self.set_order(self.sort.next(), false),
            Action::Reverse => self.set_order(self.sort, !self.reversed),
            Action::Open => {
                let member = match self.pane {
                    Pane::Members => self.selected_name(),
                    Pane::Services => self.services.selected().map(|it| it.member.clone()),
                    _ => None,
                };
                if let Some((cursor, _)) = self.table_cursor() {
                    cursor.is_chosen = true;
                }
                self.open_pane(member.map_or_else(|| self.table.clone(), Pane::Details));
            }
            Action::Services if self.pane == Pane::Services => self.open_pane(Pane::Members),
            Action::Services => self.open_pane(Pane::Services),
            Action::Events => self.toggle_pane(Pane::Events),
            Action::Help => self.toggle_pane(Pane::Help),
            Action::Filter => {
                self.open_pane(self.table.clone());
                self.typing = true;
            }
            Action::Accept => self.typing = false,
            Action::Type(char) if self.filter.chars().count() < MAX_FILTER_LENGTH => {
                self.change_filter(|filter| filter.push(char));
            }
            Action::Type(_) => {}
            Action::Erase => self.change_filter(|filter| {
                filter.pop();
            }),
            Action::Clear => self.change_filter(String::clear),
        }
        true
    }

    /// Returns to the table, clears the filter, or returns to the members. Returns `false` if none
    /// of these applies, to quit.
    fn go_back(&mut self) -> bool {
        if self.pane != self.table {
            self.open_pane(self.table.clone());
        } else if self.typing || !self.filter.is_empty() {
            self.typing = false;
            self.change_filter(String::clear);
        } else if self.pane == Pane::Services {
            self.open_pane(Pane::Members);
        } else {
            return false;
        }
        true
    }

    fn open_pane(&mut self, pane: Pane) {
        if matches!(pane, Pane::Members | Pane::Services) {
            self.table = pane.clone();
        }
        self.pane = pane;
        self.scroll = 0;
    }

    /// Opens a pane, or returns from it to the table.
    fn toggle_pane(&mut self, pane: Pane) {
        let pane = if self.pane == pane { self.table.clone() } else { pane };
        self.open_pane(pane);
    }

    /// Sorts the table and selects its first row.
    fn set_order(&mut self, sort: Sort, reversed: bool) {
        self.sort = sort;
        self.reversed = reversed;
        self.cursor = Cursor::default();
        self.update_rows(None);
    }

    /// Moves the selection in the table, or the text in another pane.
    fn move_position(&mut self, movement: Movement) {
        let page = self.page_height;
        let moved = |position: usize| match movement {
            Movement::Up => position.saturating_sub(1),
            Movement::Down => position.saturating_add(1),
            Movement::PageUp => position.saturating_sub(page),
            Movement::PageDown => position.saturating_add(page),
            Movement::Home => 0,
            // Beyond the end: the cursor is limited below, the scroll position when it is drawn.
            Movement::End => usize::MAX / 2,
        };
        match self.table_cursor() {
            Some((cursor, len)) => {
                cursor.is_chosen = true;
                cursor.row = moved(cursor.row).min(len.saturating_sub(1));
            }
            None => self.scroll = moved(self.scroll),
        }
    }

    /// Returns the cursor and the number of rows, if the pane is a table.
    fn table_cursor(&mut self) -> Option<(&mut Cursor, usize)> {
        let (_, instances) = self.services.counts();
        match self.pane {
            Pane::Members => Some((&mut self.cursor, self.rows.len())),
            Pane::Services => Some((&mut self.services.cursor, instances)),
            _ => None,
        }
    }

    fn change_filter(&mut self, change: impl FnOnce(&mut String)) {
        let selected = self.selected_name();
        change(&mut self.filter);
        self.services.set_filter(&self.filter);
        self.update_rows(selected.as_deref());
    }

    /// Returns the name of the selected member.
    fn selected_name(&self) -> Option<String> {
        let row = *self.rows.get(self.cursor.row)?;
        Some(self.members[row].name.clone())
    }

    /// Filters and sorts the members. If the user has chosen the member `selected` and it is still
    /// shown, the selection stays on it.
    fn update_rows(&mut self, selected: Option<&str>) {
        let members = &self.members;
        let mut rows = rows::select(members, &self.filter, self.sort);
        if self.reversed {
            rows.reverse();
        }
        let place =
            selected.and_then(|name| rows.iter().position(|&row| members[row].name == name));
        self.cursor.follow(place, rows.len());
        self.rows = rows;
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Pane, Sort, TopState};
    use crate::commands::top::fixtures::{four_members, info, members};
    use crate::commands::top::keys::{Action, Movement};

    fn names(state: &mut TopState) -> String {
        let (rows, _) = state.visible_rows(100);
        rows.iter().map(|member| member.name.as_str()).collect::<Vec<_>>().join(" ")
    }

    fn type_filter(state: &mut TopState, text: &str) {
        assert!(state.on_action(Action::Filter));
        text.chars().for_each(|char| assert!(state.on_action(Action::Type(char))));
    }

    #[test]
    fn sort_order_cycles_and_can_be_reversed() {
        let mut state = four_members();
        assert_eq!(names(&mut state), "n3 n2 n1 web");
        for (sort, order) in [
            (Sort::Seen, "web n3 n2 n1"),
            (Sort::RoundTrip, "web n3 n2 n1"),
            (Sort::Age, "n1 n2 n3 web"),
            (Sort::Name, "n1 n2 n3 web"),
            (Sort::State, "n3 n2 n1 web"),
        ] {
            state.on_action(Action::Sort);
            assert_eq!((state.sort, names(&mut state).as_str()), (sort, order));
        }
        state.on_action(Action::Reverse);
        assert_eq!(names(&mut state), "web n1 n2 n3");
    }

    #[test]
    fn filter_matches_all_words_anywhere() {
        let mut state = four_members();
        type_filter(&mut state, "ROLE=d n ");
        assert_eq!(names(&mut state), "n3 n2 n1");
        type_filter(&mut state, "Alive");
        assert_eq!((names(&mut state).as_str(), state.member_counts()), ("n1", (4, 1)));
        type_filter(&mut state, "x");
        assert_eq!(state.visible_rows(5), (Vec::new(), None));
        state.on_action(Action::Erase);
        assert_eq!(names(&mut state), "n1");
        assert!(state.on_action(Action::Accept) && !state.typing);
        // Esc clears the filter, then quits.
        assert!(state.on_action(Action::Back));
        assert_eq!(names(&mut state), "n3 n2 n1 web");
        assert!(!state.on_action(Action::Back));
    }

    #[test]
    fn filter_length_is_bounded() {
        let mut state = four_members();
        type_filter(&mut state, &"\u{f6}".repeat(1_000));
        assert_eq!(state.filter.chars().count(), 200);
    }

    #[test]
    fn selection_stays_on_its_member() {
        let mut state = four_members();
        state.on_action(Action::Move(Movement::Down));
        let others = members(&[("a", "alive"), ("b", "alive"), ("n2", "left")]);
        state.on_answer(info(11_000, 0), others);
        assert_eq!(state.visible_rows(10).1, Some(2));
        // The member is gone, so the selection stays within the table.
        state.on_answer(info(12_000, 0), members(&[("a", "alive")]));
        assert_eq!(state.visible_rows(10).1, Some(0));
        state.on_answer(info(13_000, 0), members(&[]));
        assert_eq!(state.visible_rows(10).1, None);
        state.on_action(Action::Open);
        assert_eq!(state.pane, Pane::Members);
    }

    #[test]
    fn failed_members_appear_on_an_untouched_screen() {
        let mut state = TopState::new(String::new());
        state.on_answer(info(1, 0), members(&[("a", "alive"), ("b", "alive"), ("c", "alive")]));
        state.on_answer(info(2, 0), members(&[("a", "alive"), ("b", "dead"), ("c", "dead")]));
        let (rows, selected) = state.visible_rows(1);
        assert_eq!((rows[0].name.as_str(), selected), ("b", Some(0)));
    }

    #[test]
    fn selection_stays_within_ten_thousand_rows() {
        let all: Vec<_> = (0..10_000).map(|n| format!("n{n:05}")).collect();
        let all: Vec<_> = all.iter().map(|name| (name.as_str(), "alive")).collect();
        let mut state = TopState::new(String::new());
        state.on_answer(info(1, 0), members(&all));
        let mut at = |movement, height| {
            state.on_action(Action::Move(movement));
            let (rows, selected) = state.visible_rows(height);
            (rows.len(), rows[0].name.clone(), rows[selected.unwrap()].name.clone())
        };
        let is = |rows, first: &str, selected: &str| (rows, first.to_owned(), selected.to_owned());
        assert_eq!(at(Movement::Up, 20), is(20, "n00000", "n00000"));
        assert_eq!(at(Movement::PageDown, 20), is(20, "n00001", "n00020"));
        assert_eq!(at(Movement::End, 20), is(20, "n09980", "n09999"));
        assert_eq!(at(Movement::Down, 20), is(20, "n09980", "n09999"));
        assert_eq!(at(Movement::PageUp, 20), is(20, "n09979", "n09979"));
        // The terminal was made smaller, then larger than the table.
        assert_eq!(at(Movement::Down, 1), is(1, "n09980", "n09980"));
        assert_eq!(at(Movement::Home, 0), is(1, "n00000", "n00000"));
        assert_eq!(at(Movement::Home, 20_000), is(10_000, "n00000", "n00000"));
    }

    #[test]
    fn member_details_open_and_close() {
        let mut state = four_members();
        state.on_action(Action::Move(Movement::End));
        state.on_action(Action::Open);
        assert_eq!(state.pane, Pane::Details("web".to_owned()));
        state.on_action(Action::Move(Movement::End));
        assert_eq!((state.limit_scroll(30, 10), state.limit_scroll(5, 10)), (20, 0));
        assert!(state.on_action(Action::Back));
        assert_eq!((state.pane.clone(), state.visible_rows(10).1), (Pane::Members, Some(3)));
        for (key, pane) in [(Action::Events, Pane::Events), (Action::Help, Pane::Help)] {
            state.on_action(key);
            assert_eq!(state.pane, pane);
            state.on_action(key);
            assert_eq!(state.pane, Pane::Members);
        }
    }

    #[test]
    fn rates_restart_with_the_agent() {
        let mut state = four_members();
        assert_eq!(state.rate("datagrams_sent"), None);
        state.on_answer(info(12_000, 50), members(&[]));
        assert_eq!(state.rate("datagrams_sent"), Some(25.0));
        assert_eq!(state.rate("no_such_counter"), None);
        state.on_answer(info(500, 3), members(&[]));
        assert_eq!(state.rate("datagrams_sent"), None);
    }

    #[test]
    fn last_data_stays_during_an_outage() {
        let (mut state, start) = (four_members(), Instant::now());
        state.on_error("refused".to_owned(), start);
        state.on_error("still refused".to_owned(), start + Duration::from_secs(9));
        assert_eq!(state.outage, Some((start, "still refused".to_owned())));
        assert_eq!(names(&mut state), "n3 n2 n1 web");
        state.on_answer(info(11_000, 0), members(&[]));
        assert_eq!(state.outage, None);
    }

    #[test]
    fn user_events_displace_no_death() {
        let mut state = four_members();
        let statement = serde_json::json!({
            "since": {"time": "T0000", "age_ms": 0}, "is_start": true, "gaps": []});
        state.gaps.on_statement(serde_json::from_value(statement).unwrap());
        for number in 1..=1_000 {
            let kind = if number == 1 { "died" } else { "user" };
            let time = format!("T{number:04}");
            state.on_event(super::EventLine::new(Some(&time), kind, String::new()));
        }
        assert_eq!(state.events.back().unwrap().kind, "died");
        let gap = state.gaps.statement().unwrap().gaps.remove(0);
        assert_eq!([gap.event_type.unwrap(), gap.until.unwrap().time], ["user", "T0501"]);
    }

    #[test]
    fn events_are_bounded_and_keep_duplicates() {
        let mut state = four_members();
        let line = |details| super::EventLine::new(None, "user", details);
        for n in 0..2_000 {
            state.on_event(line(format!("{n} event")));
        }
        state.on_event(line("1999 event".to_owned()));
        let event = |at: usize| state.events[at].details.as_str();
        assert_eq!((state.events.len(), event(0), event(1)), (500, "1999 event", "1999 event"));
        // If the user has scrolled down to older events, the same events stay visible.
        state.on_action(Action::Events);
        state.limit_scroll(500, 10);
        state.on_action(Action::Move(Movement::Down));
        state.on_event(line("missed 3 events".to_owned()));
        state.on_event(line("missed 3 events".to_owned()));
        assert_eq!(state.limit_scroll(500, 10), 3);
    }
}
