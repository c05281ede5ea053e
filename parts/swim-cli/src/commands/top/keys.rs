//! Key bindings of `swim top`.

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyEventKind, KeyModifiers};

/// The action of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Quit,
    /// Returns to the table. In the table, clears the filter, or quits if there is no filter.
    Back,
    Move(Movement),
    Sort,
    Reverse,
    /// Opens the selected member, or returns from it to the table.
    Open,
    Events,
    Services,
    Help,
    /// Starts editing the filter.
    Filter,
    Type(char),
    Erase,
    Clear,
    /// Stops editing the filter.
    Accept,
}

/// A movement of the selection or of the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Movement {
    Up,
    Down,
    PageUp,
    PageDown,
    Home,
    End,
}

/// The keys, for the help.
pub(crate) const HELP: &[(&str, &str)] = &[
    ("up down k j", "one row up or down"),
    ("PgUp PgDn Home End", "one page, or to the start or end"),
    ("Enter", "details of the selected member, and back"),
    ("/", "filter by words: name, address, state, key=value, tag"),
    ("s S", "sort by the next column, reverse the order"),
    ("v", "services, and back"),
    ("e", "events, and back"),
    ("Esc", "back; in the table, quit"),
    ("q Ctrl-C", "quit"),
    ("?", "this help, and back"),
];

/// Returns the action of a key. While `typing`, letters belong to the filter.
pub(crate) fn action(key: KeyEvent, typing: bool) -> Option<Action> {
    if key.kind == KeyEventKind::Release {
        return None;
    }
    if key.modifiers.contains(KeyModifiers::CONTROL) {
        return match key.code {
            KeyCode::Char('c') => Some(Action::Quit),
            KeyCode::Char('u') if typing => Some(Action::Clear),
            _ => None,
        };
    }
    Some(match key.code {
        KeyCode::Enter if typing => Action::Accept,
        KeyCode::Backspace if typing => Action::Erase,
        KeyCode::Char(char) if typing && !char.is_control() => Action::Type(char),
        KeyCode::Up | KeyCode::Char('k') => Action::Move(Movement::Up),
        KeyCode::Down | KeyCode::Char('j') => Action::Move(Movement::Down),
        KeyCode::PageUp => Action::Move(Movement::PageUp),
        KeyCode::PageDown => Action::Move(Movement::PageDown),
        KeyCode::Home | KeyCode::Char('g') => Action::Move(Movement::Home),
        KeyCode::End | KeyCode::Char('G') => Action::Move(Movement::End),
        KeyCode::Esc => Action::Back,
        KeyCode::Enter => Action::Open,
        KeyCode::Char('q') => Action::Quit,
        KeyCode::Char('s') => Action::Sort,
        KeyCode::Char('S') => Action::Reverse,
        KeyCode::Char('e') => Action::Events,
        KeyCode::Char('v') => Action::Services,
        KeyCode::Char('?') => Action::Help,
        KeyCode::Char('/') => Action::Filter,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

    use super::{Action, Movement, action};

    #[test]
    fn letters_are_commands_or_filter_text() {
        let key = |char| KeyEvent::new(KeyCode::Char(char), KeyModifiers::NONE);
        assert_eq!(action(key('q'), false), Some(Action::Quit));
        assert_eq!(action(key('q'), true), Some(Action::Type('q')));
        assert_eq!(action(key('j'), false), Some(Action::Move(Movement::Down)));
        assert_eq!(action(key('x'), false), None);
        assert_eq!(action(key('\u{7}'), true), None);
        assert_eq!(action(key('\u{f6}'), true), Some(Action::Type('\u{f6}')));
    }

    #[test]
    fn control_c_always_quits() {
        let key = KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL);
        assert_eq!([false, true].map(|typing| action(key, typing)), [Some(Action::Quit); 2]);
        let enter = KeyEvent::new(KeyCode::Enter, KeyModifiers::NONE);
        let done = [Action::Open, Action::Accept].map(Some);
        assert_eq!([false, true].map(|typing| action(enter, typing)), done);
    }
}
