//! Tests of `swim demo`, also with `--keep`.

use crate::common::{Process, eventually, run, stderr, stdout, swim, until};

#[test]
fn demo_passes_all_its_checks() {
    let output = run(&["demo", "--members", "4"]);
    let text = stdout(&output);
    assert!(output.status.success(), "{}\n{text}", stderr(&output));
    for expected in [
        "every agent sees all 4",
        "node-3: its sockets are closed",
        "all 3 survivors see node-3 as dead",
        "all 4 agents know its new address",
        "node-4 stalls for 1.25 s",
        "all 3 others saw it leave",
        "RESULT",
        "the profile local tolerates 2.50 s",
        "Try next:",
    ] {
        assert!(text.contains(expected), "{expected:?} is not in:\n{text}");
    }
    let has_stayed = text.contains("node-4 stayed a member");
    assert_ne!(has_stayed, text.contains("this machine is busy"), "{text}");
    assert!(!text.contains('\x1b'), "no control sequences without a terminal");
}

#[test]
fn kept_demo_cluster_accepts_newcomers_until_ctrl_c() {
    let mut demo = Process::start(swim(&["demo", "--members", "3", "--keep"]));
    let offer = eventually("newcomers are invited", || {
        assert!(demo.is_running(), "{}", demo.stderr());
        let text = demo.stdout();
        text.lines().find(|line| line.contains("swim agent")).map(str::to_owned)
    });
    until("the web page is named", || demo.stdout().contains("web page is at http://127.0.0.1:"));
    let text = demo.stdout();
    let members = text.lines().find(|line| line.contains("swim members")).unwrap();
    let members: Vec<_> = members.split_whitespace().skip(1).collect();
    let newcomer: Vec<_> = offer.split_whitespace().skip(1).collect();
    let _guest = Process::start(swim(&newcomer));
    until("the guest is known", || {
        stdout(&run(&members)).lines().any(|line| line.starts_with("guest "))
    });
    #[cfg(unix)]
    {
        demo.signal(rustix::process::Signal::INT);
        assert_eq!(demo.wait().code(), Some(0));
    }
}
