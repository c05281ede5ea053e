//! Checks the profiles with which the tests are built.

#[test]
fn only_dependencies_are_tested_without_debug_assertions() {
    let settings = [
        include_str!("../../../../Cargo.toml"),
        include_str!("../../../../.cargo/config.toml"),
        include_str!("../../../../.cargo/simulations.toml"),
    ];
    let (mut table, mut tables) = ("", Vec::new());
    for line in settings.iter().flat_map(|file| file.lines()) {
        if line.starts_with('[') {
            table = line;
        } else if line.contains("debug-assertions") && !line.starts_with('#') {
            tables.push(table);
        }
    }
    // `"*"` stands for the packages outside of the workspace.
    assert_eq!(tables, [r#"[profile.dev.package."*"]"#]);
}
