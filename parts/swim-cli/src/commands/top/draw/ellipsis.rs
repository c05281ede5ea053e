//! Cuts the end of what is too wide, and marks that.

use ratatui::text::{Line, Span};

pub(super) fn cut(text: &str, width: usize) -> String {
    if Span::raw(text).width() <= width { text.to_owned() } else { with_ellipsis(text, width) }
}

pub(super) fn cut_line(mut line: Line<'static>, width: usize) -> Line<'static> {
    if line.width() <= width {
        return line;
    }
    let mut room = width;
    for (at, span) in line.spans.iter_mut().enumerate() {
        if span.width() >= room {
            span.content = with_ellipsis(&span.content, room).into();
            line.spans.truncate(at + 1);
            break;
        }
        room -= span.width();
    }
    line
}

fn with_ellipsis(text: &str, width: usize) -> String {
    let mut start: String = text.chars().take(width).collect();
    while Span::raw(start.as_str()).width() >= width && start.pop().is_some() {}
    start + "\u{2026}"
}
