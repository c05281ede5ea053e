//! Names the program's flags for the settings in errors and log events of the libraries.

/// Returns the end of a message for operators, such as ` (--advertise; --max-members)`. The methods
/// of the builder in `setting` are separated by commas. Most have the name of their key.
pub fn hint(setting: Option<&str>) -> String {
    let Some(setting) = setting else { return String::new() };
    let flag = |name| match name {
        "seal" => "keyring_file, --keyring-file".to_owned(),
        "reload_keys" => "swim reload".to_owned(),
        key => format!("--{}", key.replace('_', "-")),
    };
    format!(" ({})", setting.split(',').map(flag).collect::<Vec<_>>().join("; "))
}
