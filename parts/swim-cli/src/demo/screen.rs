//! Prints the demo: permanent lines, and on a terminal a table below them that is updated.

use std::io::{IsTerminal, Write};

use anstream::{AutoStream, ColorChoice};
use anstyle::Style;
use swim_admin::routes::members::STATES;

use crate::demo::cluster::{AgentState, Cluster, DemoAgent};
use crate::output::failure::Failure;
use crate::output::style;

/// Maximum number of agents in the live table, so that it fits a terminal of 24 lines.
const MAX_ROWS: usize = 12;
/// Maximum number of members in a row, so that the row fits 80 columns. In a larger cluster, only
/// the last members are shown, because the steps change those members.
const MAX_SYMBOLS: usize = 20;
/// The symbol for each of the [`STATES`].
const SYMBOLS: [char; 4] = ['●', '◐', '✗', '○'];

/// Standard output.
pub(crate) struct Screen {
    /// Only on a terminal, printed lines can be replaced.
    pub(crate) is_terminal: bool,
    /// Number of lines of the table on the screen.
    table_height: usize,
}

impl Screen {
    pub(crate) fn new() -> Self {
        // `NO_COLOR` removes the sequences that move the cursor too.
        let has_sequences = AutoStream::choice(&std::io::stdout()) != ColorChoice::Never;
        Self { is_terminal: has_sequences && std::io::stdout().is_terminal(), table_height: 0 }
    }

    /// Prints permanent lines.
    pub(crate) fn print(&mut self, text: &str) -> Result<(), Failure> {
        self.write(&format!("{text}\n"), 0)
    }

    /// Redraws the table, if this is a terminal.
    pub(crate) fn draw(&mut self, cluster: &Cluster) -> Result<(), Failure> {
        if !self.is_terminal {
            return Ok(());
        }
        let table = table(cluster);
        let height = table.lines().count();
        self.write(&table, height)
    }

    /// Replaces the table on the screen by `text`. The last `table_height` lines of `text` are the
    /// new table.
    fn write(&mut self, text: &str, table_height: usize) -> Result<(), Failure> {
        let mut stdout = anstream::stdout().lock();
        if self.table_height > 0 {
            // Moves up to the start of the table, and clears everything below.
            write!(stdout, "\x1b[{}A\x1b[J", self.table_height)?;
        }
        self.table_height = table_height;
        write!(stdout, "{text}")?;
        Ok(stdout.flush()?)
    }
}

fn table(cluster: &Cluster) -> String {
    let bold = Style::new().bold();
    let symbols_width = cluster.agents.len().clamp("SEES".len(), MAX_SYMBOLS);
    let mut text = format!(
        "\n{bold}  {:<9} {:<17} {:<symbols_width$}  ALIVE SUSPECT DEAD LEFT{bold:#}\n",
        "AGENT", "ADDRESS", "SEES"
    );
    let hidden = cluster.agents.len().saturating_sub(MAX_ROWS);
    if hidden > 0 {
        text.push_str(&format!("  {hidden} more\n"));
    }
    for agent in cluster.agents.iter().skip(hidden) {
        text.push_str(&row(cluster, agent, symbols_width));
    }
    text
}

fn row(cluster: &Cluster, agent: &DemoAgent, symbols_width: usize) -> String {
    let name = &agent.name;
    let red = style("dead");
    let gray = style("left");
    let yellow = style("suspect");
    let node = match &agent.state {
        _ if agent.is_stalled => return format!("  {name:<9} {yellow}stalled{yellow:#}\n"),
        AgentState::Running(node) => node,
        AgentState::Crashed => return format!("  {name:<9} {red}crashed{red:#}\n"),
        AgentState::Left => return format!("  {name:<9} {gray}left{gray:#}\n"),
    };
    let members = node.members();
    let mut text = format!("  {name:<9} {:<17} ", node.advertise_addr().to_string());
    let mut counts = [0; 4];
    let hidden = cluster.agents.len().saturating_sub(MAX_SYMBOLS);
    for (index, other) in cluster.agents.iter().enumerate() {
        let state = members.get(&other.name).map_or("", |member| member.state.as_str());
        let column = STATES.iter().position(|known| *known == state);
        if let Some(column) = column {
            counts[column] += 1;
        }
        let symbol = column.map_or('·', |column| SYMBOLS[column]);
        if index >= hidden {
            let color = style(state);
            text.push_str(&format!("{color}{symbol}{color:#}"));
        }
    }
    let [alive, suspect, dead, left] = counts;
    let padding = symbols_width.saturating_sub(cluster.agents.len());
    text + &format!("{:padding$}  {alive:>5} {suspect:>7} {dead:>4} {left:>4}\n", "")
}
