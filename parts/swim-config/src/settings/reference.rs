//! Keeps the reference in the manual equal to the table. `SWIM_ACCEPT=1` rewrites it.

use std::path::Path;
use std::{env, fs};

use crate::settings::choices::Profile;
use crate::settings::setting::{About, Reload};
use crate::settings::table::{TABLE, TUNABLES};

const END: &str = "<!-- end of the generated part -->";

fn settings() -> String {
    let mut text = String::new();
    for group in TABLE.all().chunk_by(|one, other| one.group == other.group) {
        text += &format!("\n### {}\n\n", group[0].group);
        text += "| setting | value | default | reload | meaning |\n|---|---|---|---|---|\n";
        text.extend(group.iter().map(|about| row(about)));
    }
    text + "\n"
}

fn row(about: &About) -> String {
    let is_derived = |flag: &&String| flag.replace('-', "_") == about.key && !about.is_flag_only;
    let flag = about.flag.as_ref().filter(|flag| !is_derived(flag)).map(|it| format!("--{it}"));
    let key = (!about.is_flag_only).then(|| about.header.unwrap_or(about.key).to_owned());
    let names: Vec<_> = key.into_iter().chain(flag).map(|name| format!("`{name}`")).collect();
    let choices: Vec<_> =
        about.form.choices.iter().map(|it| format!("`{}`", it.get_name())).collect();
    let value = match &about.form.range {
        Some(range) => range.clone(),
        None if choices.is_empty() => about.form.value_name.to_owned(),
        None => choices.join(", "),
    };
    let reload = match about.reload {
        Reload::NeedsRestart => "",
        Reload::Applies => "yes",
        Reload::ReadsFile => "contents",
    };
    let cells = [&names.join(", "), &value, about.default, reload, about.help];
    let cells = cells.map(|cell| cell.replace('|', "\\|").replace('*', "\\*"));
    format!("| {} |\n", cells.join(" | "))
}

fn protocol() -> String {
    let mut text = "\n| key | lan | wan | local | meaning |\n|---|---|---|---|---|\n".to_owned();
    for tunable in TUNABLES.iter() {
        let defaults = [Profile::Lan, Profile::Wan, Profile::Local].map(|profile| {
            let value = (tunable.show)(&profile.options());
            if value.starts_with("Mechanisms") { "all".to_owned() } else { value }
        });
        text += &format!("| `{}` | {} |{} |\n", tunable.key, defaults.join(" | "), tunable.help);
    }
    text + "\n"
}

#[test]
fn manual_has_the_reference_of_the_table() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    if package.join("Cargo.toml.orig").exists() {
        // The test harness would hide the output of `eprintln!`.
        let line = "SKIPPED: manual_has_the_reference_of_the_table: a package has no manual\n";
        return std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes()).unwrap();
    }
    let path = package.join("../../docs/reference/configuration.md");
    let page = fs::read_to_string(&path).unwrap().replace("\r\n", "\n");
    let mut expected = page.clone();
    for (name, part) in [("settings", settings()), ("protocol", protocol())] {
        let marker =
            format!("<!-- generated from parts/swim-config/src/settings/table.rs: {name} -->\n");
        let start = expected.find(&marker).expect("the start of a generated part") + marker.len();
        let end = start + expected[start..].find(END).expect("its end");
        expected.replace_range(start..end, &part);
    }
    if env::var_os("SWIM_ACCEPT").is_some() {
        fs::write(path, expected).unwrap();
    } else {
        assert!(page == expected, "the reference is outdated: run this test with SWIM_ACCEPT=1");
    }
}
