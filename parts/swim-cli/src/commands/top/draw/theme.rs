//! The colours and text styles of `swim top`.

use ratatui::style::{Color, Modifier, Style};

use crate::output;

/// The colours of the screen.
pub(crate) struct Theme {
    pub(super) color: bool,
}

impl Theme {
    /// Uses colours, unless `NO_COLOR` is set.
    pub(crate) fn from_environment() -> Self {
        let no_color = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        Self { color: !no_color }
    }

    /// Returns the style of a state or of a kind of event.
    pub(super) fn style(&self, state_or_kind: &str) -> Style {
        match output::style(state_or_kind).get_fg_color() {
            Some(anstyle::Color::Ansi(color)) if self.color => Style::new().fg(convert(color)),
            _ => Style::new(),
        }
    }

    pub(super) fn error_style(&self) -> Style {
        self.style("dead").add_modifier(Modifier::BOLD)
    }
}

/// Converts the colours of states and events.
fn convert(color: anstyle::AnsiColor) -> Color {
    match color {
        anstyle::AnsiColor::Green => Color::Green,
        anstyle::AnsiColor::Yellow => Color::Yellow,
        anstyle::AnsiColor::Red => Color::Red,
        anstyle::AnsiColor::BrightBlack => Color::DarkGray,
        _ => Color::Cyan,
    }
}

pub(super) fn bold() -> Style {
    Style::new().add_modifier(Modifier::BOLD)
}
