//! Groups the commands in `swim --help`.

use std::fmt::Write as _;

use clap::Command;

/// The headings, each with its commands. A command that is in no group comes last, under [`OTHER`].
const GROUPS: [(&str, &[&str]); 7] = [
    ("Set up a host", &["init", "invite"]),
    ("Run an agent", &["agent", "check-config", "ready", "reload", "maintenance", "leave", "demo"]),
    (
        "Inspect the cluster",
        &["members", "info", "top", "monitor", "reachability", "rtt", "versions", "debug"],
    ),
    ("Change the members", &["join", "force-leave"]),
    ("Share data", &["meta", "kv", "service", "services", "event", "query"]),
    ("Update services", &["deploy", "deploys"]),
    ("Encrypt", &["keygen", "keys", "tls"]),
];
const OTHER: &str = "Other";

/// Gives the program a help that lists its commands under the headings.
pub fn with_groups(program: Command) -> Command {
    let help = Command::new("help").about("Print this message, or the help of a command");
    let commands = program.get_subcommands().chain([&help]);
    let mut commands: Vec<_> = commands.map(|it| (place(it), it)).collect();
    commands.sort_by_key(|(place, _)| *place);
    let width = commands.iter().map(|(_, it)| it.get_name().len()).max().unwrap_or_default();
    let (header, literal) = (program.get_styles().get_header(), program.get_styles().get_literal());

    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for group in commands.chunk_by(|(a, _), (b, _)| a.0 == b.0) {
        let ((index, _), _) = group[0];
        let heading = GROUPS.get(index).map_or(OTHER, |(heading, _)| heading);
        // Writing to a string cannot fail.
        let _ = writeln!(text, "\n{header}{heading}:{header:#}");
        for (_, command) in group {
            let (name, about) = (command.get_name(), command.get_about().cloned());
            let about = about.unwrap_or_default();
            let _ = writeln!(text, "  {literal}{name:<width$}{literal:#}  {about}");
        }
    }
    let template = format!("{text}\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}

/// Returns the index of the group of a command, and its index in that group.
fn place(command: &Command) -> (usize, usize) {
    let found = GROUPS.iter().enumerate().find_map(|(group, (_, names))| {
        Some((group, names.iter().position(|name| *name == command.get_name())?))
    });
    found.unwrap_or((GROUPS.len(), 0))
}
