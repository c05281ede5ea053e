//! Command line of `swim-sim`: every scenario runs, equal arguments give equal output, and invalid
//! arguments are rejected by name.

use std::process::{Command, Output};

use serde_json::Value;

fn swim_sim(args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_swim-sim"));
    command.args(args).output().expect("the command runs")
}

fn stdout(args: &[&str]) -> String {
    let output = swim_sim(args);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{args:?}: {stderr}");
    assert_eq!(stderr, "", "{args:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn json(args: &[&str]) -> Value {
    serde_json::from_str(&stdout(&[args, &["--format", "json"]].concat())).expect("JSON")
}

/// Runs a scenario quickly and checks that its tables have rows.
fn quick_report(args: &[&str]) -> Value {
    let report = json(&[args, &["--quick"]].concat());
    assert_eq!(report["name"], args[0]);
    let tables = report["tables"].as_array().expect("tables");
    assert!(!tables.is_empty(), "{args:?}");
    for table in tables {
        let rows = table["rows"].as_array().expect("rows");
        assert!(!rows.is_empty(), "{args:?}: {table}");
    }
    report
}

/// Expects one line that names each culprit, and exit code 2.
fn assert_rejected(args: &[&str], names: &[&str]) {
    let output = swim_sim(args);
    let stderr = String::from_utf8(output.stderr).expect("text");
    assert_eq!(output.status.code(), Some(2), "{args:?}: {stderr}");
    assert!(output.stdout.is_empty(), "{args:?}");
    assert_eq!(stderr.lines().count(), 1, "{args:?}: {stderr}");
    for name in names {
        assert!(stderr.contains(name), "{args:?}: {stderr}");
    }
}

#[test]
#[ignore = "needs --release"]
fn every_scenario_prints_tables() {
    let list = json(&["list"]);
    let rows = list["tables"][0]["rows"].as_array().expect("rows").clone();
    assert!(rows.len() > 20);
    for row in rows {
        // Long scenarios run with the smallest clusters that they accept.
        match row["scenario"].as_str().expect("a name") {
            "events" => quick_report(&["events", "--nodes", "12", "--length", "2s"]),
            name @ ("lifeguard" | "lifeguard-table") => quick_report(&[name, "--nodes", "16"]),
            name => quick_report(&[name]),
        };
    }
}

#[test]
fn output_depends_only_on_arguments_and_seed() {
    let args = |seed| ["crash", "--quick", "--nodes", "12", "--loss", "0.05", "--first-seed", seed];
    assert_eq!(stdout(&args("7")), stdout(&args("7")));
    assert_ne!(stdout(&args("7")), stdout(&args("8")));
}

#[test]
fn contenders_are_listed_next_to_swim() {
    let report =
        quick_report(&["crash", "--nodes", "12", "--against", "foca,memberlist", "--seeds", "1"]);
    let rows = report["tables"][0]["rows"].as_array().expect("rows");
    let names: Vec<_> = rows.iter().filter_map(|row| row["contender"].as_str()).collect();
    assert_eq!(names, ["swim", "foca", "memberlist"]);
}

#[test]
fn invalid_arguments_are_rejected_by_name() {
    assert_rejected(&["crush"], &["crush", "list"]);
    assert_rejected(&["crash", "--against", "swim,nobody"], &["--against", "nobody"]);
    assert_rejected(&["crash", "--nodes", "2"], &["--nodes", "2", "crash"]);
    assert_rejected(&["crash", "--nodes", "many"], &["--nodes", "many"]);
    assert_rejected(&["crash", "--loss", "1.5"], &["--loss", "1.5"]);
    assert_rejected(&["crash", "--length", "10"], &["--length", "10", "units"]);
    assert_rejected(&["crash", "--seeds", "0"], &["--seeds", "0"]);
    assert_rejected(&["crash", "--profile", "moon"], &["--profile", "moon", "wan"]);
    assert_rejected(&["crash", "--profile", "wan", "--against", "foca"], &["foca", "wan"]);
    assert_rejected(&["crash", "--format", "pdf"], &["--format", "pdf"]);
    assert_rejected(&["crash", "--only-long"], &["--only-long", "crash"]);
    assert_rejected(&["crash", "--depth", "3"], &["--depth"]);
    assert_rejected(&["crash", "crash"], &["crash"]);
}

#[test]
fn search_reports_its_schedules_and_tables() {
    let report = stdout(&["search", "--seeds", "3", "--nodes", "2-4"]);
    assert!(report.contains("broadcast queue") && report.contains("schedules"), "{report}");
    assert_rejected(&["search", "--nodes", "9-3"], &["--nodes", "9-3"]);
    assert_rejected(&["search", "--replay", "members=3; 5s nap 1"], &["--replay", "nap"]);
}

#[test]
fn violation_prints_a_line_that_replays_it() {
    let first = swim_sim(&["search", "--replay", "members=2; 5s drop=all 0"]);
    assert_eq!(first.status.code(), Some(1));
    let text = String::from_utf8_lossy(&first.stdout);
    assert!(text.contains("VIOLATION: 0 lists 1 dead"), "{text}");
    assert_eq!(swim_sim(&["search", "--replay", text.split('\'').nth(1).unwrap()]), first);
}
