//! Translates messages of the library, which name its methods, for readers who have flags.

/// Phrases of the library that stand for something else in this program.
const PHRASES: [(&str, &str); 5] = [
    ("the node has stopped", "the agent has stopped"),
    ("the node is leaving its cluster", "the agent is leaving its cluster"),
    ("NodeBuilder::seal", "keyring_file, --keyring-file"),
    ("Node::reload_keys", "SIGHUP"),
    ("`force` does it anyway", "--force does it anyway"),
];
/// Path of a setting in messages of the library.
const SETTING: &str = "NodeBuilder::";

/// Replaces each setting of the library by the key and the flag of the same name:
/// `NodeBuilder::max_members` becomes `max_members, --max-members`.
pub fn with_flags(message: &str) -> String {
    let mut message = message.to_owned();
    for (phrase, replacement) in PHRASES {
        if message.contains(phrase) {
            message = message.replace(phrase, replacement);
        }
    }
    while let Some((before, after)) = message.split_once(SETTING) {
        let is_part = |char: char| char.is_ascii_lowercase() || char == '_';
        let (key, rest) = after.split_at(after.find(|char| !is_part(char)).unwrap_or(after.len()));
        message = format!("{before}{key}, --{}{rest}", key.replace('_', "-"));
    }
    message
}
