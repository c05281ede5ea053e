//! The judge on histories with planted mistakes.

use swim_core::MemberState::{Alive, Dead, Left, Suspect};
use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Reason, Time};
use swim_node::RequestError;

use super::paths::Paths;
use super::rejections::Rejections;
use super::violation::{Kind, Violation};
use super::{accuracy, closed_ports, completeness, deliveries, leader, leaves, revivals, standing};
use crate::nodes::identity::name;
use crate::search::history::{History, Listing, Marks, Process, Request, SentEvent};
use crate::search::schedule::{Comeback, Ending, Schedule};

fn second(second: u64) -> Time {
    Time(second * 1_000_000)
}

fn process(host: u32, started: u64, comeback: Comeback) -> Process {
    Process {
        host: MemberIdx(host),
        name: name(MemberIdx(host)),
        incarnations: vec![1 + started],
        started: second(started),
        comeback,
        ended: None,
        began_leave: None,
        listings: Vec::new(),
        marks: Vec::new(),
        removals: Vec::new(),
        received: Default::default(),
        requests: Vec::new(),
        events: Vec::new(),
        answers: [].into(),
    }
}

/// An entry about the first process of host 1.
fn listing(at: u64, state: MemberState) -> Listing {
    let (name, reason) = (name(MemberIdx(1)), Some(Reason::Crashed));
    Listing {
        at: second(at),
        name,
        host: MemberIdx(1),
        incarnation: 1,
        state: Some(state),
        reason,
        by: None,
    }
}

fn about(host: u32, at: u64, state: MemberState) -> Listing {
    Listing { name: name(MemberIdx(host)), host: MemberIdx(host), ..listing(at, state) }
}

/// Four hosts, of which 0 lists 1 in this state from this second on.
fn history(at: u64, state: MemberState) -> History {
    let mut hosts: Vec<_> = (0..4).map(|host| vec![process(host, 0, Comeback::Fresh)]).collect();
    hosts[0][0].listings = vec![listing(0, Alive), listing(at, state)];
    History { hosts, end: second(200), ..History::default() }
}

/// Four hosts that list each other as alive.
fn formed() -> History {
    let mut history = history(0, Alive);
    for process in history.hosts.iter_mut().flatten() {
        let alive = |host| about(host, 0, Alive);
        process.listings = (0..4).map(alive).collect();
    }
    history
}

fn schedule(steps: &str) -> Schedule {
    format!("members=4 tolerate=5s; {steps}").parse().unwrap()
}

fn kinds(violations: &[Violation]) -> Vec<Kind> {
    violations.iter().map(|violation| violation.kind).collect()
}

fn death_at_20(steps: &str) -> Vec<Kind> {
    kinds(&accuracy::judge(&Paths::new(&schedule(steps)), &history(20, Dead)))
}

#[test]
fn death_after_the_pause_apart_is_right() {
    for steps in [
        "15s+5s pause 1",
        "14s+5s pause 0",
        "15s drop=all 1 in",
        "15s drop=all 1 except=2",
        "15s+2s pause 0; 18s drop=all 1",
        "15s loss=50 1 out",
        "15s drop=udp 0; 15s reject=tcp 1",
    ] {
        assert_eq!(death_at_20(steps), [], "{steps}");
    }
}

#[test]
fn any_other_death_is_false() {
    for steps in [
        "16s pause 1",
        "5s+10s pause 1",
        "5s drop=all 0-1",
        "5s drop=all 1 except=0",
        "10s+4s pause 1; 16s+4s pause 1",
        "5s loss=20 1",
        "5s drop=udp 1",
        "19s reject=all 1",
    ] {
        assert_eq!(death_at_20(steps), [Kind::FalseDeath], "{steps}");
    }
}

#[test]
fn only_a_transparent_proxy_may_imitate_a_crash() {
    assert_eq!(death_at_20("19s proxy-restart 1 transparent"), []);
    for steps in [
        "19s proxy-restart 1",
        "19s proxy-restart 1 in",
        "19s proxy-restart 2 transparent",
        "19s proxy-restart 1 transparent; 19.1s request=0 1 to=0-3",
        "19s crash 2; 19s reject=all 1",
    ] {
        assert_eq!(death_at_20(steps), [Kind::FalseDeath], "{steps}");
    }
}

#[test]
fn time_for_a_report_follows_the_faults() {
    for (steps, ending, in_time) in [
        ("20s crash 1", Ending::Crash, 22),
        ("20s power-off 1", Ending::PowerOff, 37),
        ("20s power-off 1; 20s+1s pause 2", Ending::PowerOff, 55),
        ("20s power-off 1; 20s+80s drop=all 0", Ending::PowerOff, 135),
    ] {
        let late = [in_time, in_time + 1].map(|at| {
            let mut history = history(at, Dead);
            history.hosts[1][0].ended = Some((second(20), ending));
            kinds(&completeness::judge(&Paths::new(&schedule(steps)), &history).violations)
        });
        assert_eq!(late, [vec![], vec![Kind::LateReport]], "{steps}");
    }
}

#[test]
fn only_a_data_directory_remembers_a_leave() {
    let found = [Comeback::Stored, Comeback::Fresh].map(|comeback| {
        let mut history = history(20, Left);
        history.hosts[1][0].began_leave = Some(second(20));
        let listings = vec![listing(40, Dead)];
        history.hosts[0].push(Process { listings, ..process(0, 30, comeback) });
        kinds(&leaves::judge(&Paths::new(&schedule("20s leave 1")), &history))
    });
    assert_eq!(found, [vec![Kind::DeadAfterLeave], vec![]]);
}

#[test]
fn old_death_must_not_replace_a_newer_process() {
    let mut history = history(20, Dead);
    history.hosts[1][0].ended = Some((second(10), Ending::Crash));
    history.hosts[1].push(process(1, 11, Comeback::Stored));
    let schedule = schedule("10s+1s crash 1");
    assert_eq!(accuracy::judge(&Paths::new(&schedule), &history), []);
    history.hosts[0][0].listings.insert(1, Listing { incarnation: 12, ..listing(12, Alive) });
    assert_eq!(kinds(&accuracy::judge(&Paths::new(&schedule), &history)), [Kind::FalseDeath]);
}

#[test]
fn request_runs_once_at_its_receiver() {
    for (runners, result, expected) in [
        (&[2][..], Some(Ok(7)), None),
        (&[2, 2], Some(Ok(7)), Some(Kind::RanTwice)),
        (&[3], Some(Ok(7)), Some(Kind::WrongReceiver)),
        (&[2], Some(Ok(8)), Some(Kind::WrongResult)),
        (&[], Some(Ok(7)), Some(Kind::WrongResult)),
        (&[2], None, Some(Kind::WrongResult)),
        (&[], Some(Err(RequestError::TimedOut)), Some(Kind::WrongResult)),
        (&[], Some(Err(RequestError::Overloaded)), Some(Kind::WrongResult)),
    ] {
        let mut history = formed();
        let receiver = name(MemberIdx(2));
        history.hosts[0][0].requests.push(Request {
            number: 7,
            sent: second(5),
            bytes: 0,
            receiver,
            result,
        });
        for &host in runners {
            let runner: &mut Vec<Process> = &mut history.hosts[host];
            runner[0].received.entry(7).or_default().push(second(6));
        }
        let found = deliveries::judge(&Paths::new(&schedule("5s pause 1")), &history);
        assert_eq!(kinds(&found), expected.as_slice(), "{runners:?}");
    }
}

#[test]
fn event_reaches_each_member_that_is_well() {
    let mut history = formed();
    history.hosts[0][0].events.push(SentEvent {
        number: 7,
        sent: second(20),
        bytes: 0,
        is_query: false,
    });
    for host in &mut history.hosts[..3] {
        host[0].received.insert(7, vec![second(20)]);
    }
    let is_lost = ["19s+2s pause 3", "5s+2s pause 3", "19s+2s pause 2", "5s drop=udp 3"]
        .map(|steps| !deliveries::judge(&Paths::new(&schedule(steps)), &history).is_empty());
    assert_eq!(is_lost, [false, true, true, true]);
}

#[test]
fn lead_is_unclear_only_near_a_fault() {
    let (pause, cut) = ("20s+6s pause 0", "20s+6s drop=all 0");
    let cases = [
        (pause, 30, 0, false),
        (pause, 32, 0, true),
        (pause, 28, 2, false),
        (pause, 30, 2, true),
        (cut, 32, 2, false),
        (cut, 99, 2, true),
    ];
    for (fault, at, leaders, is_wrong) in cases {
        let history = History { leaders: vec![(second(at), leaders)], ..formed() };
        assert_eq!(leader::judge(&schedule(fault), &history).is_some(), is_wrong, "{fault}, {at}");
    }
}

#[test]
fn member_with_a_closed_port_stays_dead() {
    let (schedule, mut history) = (schedule("10s drop=port 1 in"), history(20, Dead));
    assert_eq!(closed_ports::judge(&schedule, &history), None);
    history.hosts[0][0].listings.push(listing(100, Alive));
    assert_eq!(closed_ports::judge(&schedule, &history).map(|it| it.at), Some(second(100)));
}

#[test]
fn one_member_leads_during_a_lasting_fault() {
    for (steps, in_time) in [
        ("20s leave 0", 25),
        ("20s crash 0", 25),
        ("20s power-off 0", 37),
        ("20s+120s pause 0", 37),
        ("20s+120s drop=all 0", 37),
    ] {
        for leaders in [0, 2] {
            let is_wrong = [in_time, in_time + 1].map(|at| {
                let history = History { leaders: vec![(second(at), leaders)], ..formed() };
                leader::judge(&schedule(steps), &history).is_some()
            });
            assert_eq!(is_wrong, [false, true], "{steps}: {leaders}");
        }
    }
}

/// Returns true if a silent host 1 is reported too late.
fn is_late(steps: &str, mut history: History) -> bool {
    history.hosts[1][0].ended = Some((second(20), Ending::PowerOff));
    !completeness::judge(&Paths::new(&schedule(steps)), &history).violations.is_empty()
}

#[test]
fn former_members_give_a_report_no_more_time() {
    for (leave, has_successors) in [("5s leave 2-3", false), ("5s+1s leave 2-3 successor", true)] {
        let mut history = history(56, Dead);
        for (host, processes) in (0..).zip(&mut history.hosts).skip(2) {
            processes[0].ended = Some((second(5), Ending::Leave));
            if has_successors {
                let name = format!("{}-2", processes[0].name);
                processes.push(Process { name, ..process(host, 6, Comeback::Successor) });
            }
        }
        assert!(is_late(&format!("{leave}; 20s power-off 1"), history), "{leave}");
    }
}

#[test]
fn only_a_sign_of_life_restarts_the_time() {
    let found = [Alive, Dead].map(|state_at_source| {
        let mut history = history(70, Dead);
        let reason = Some(Reason::Refutation);
        let refutation = Listing { incarnation: 2, reason, ..listing(45, Alive) };
        history.hosts[0][0].listings.insert(1, refutation);
        let record = Listing { incarnation: 2, ..listing(19, state_at_source) };
        history.hosts[2][0].listings = vec![record, listing(50, Dead)];
        is_late("20s power-off 1; 20s+1s pause 2", history)
    });
    assert_eq!(found, [false, true]);
}

#[test]
fn leave_in_a_calm_cluster_is_no_death() {
    let mut history = history(21, Dead);
    history.hosts[1][0].ended = Some((second(20), Ending::Leave));
    let found = leaves::judge(&Paths::new(&schedule("20s leave 1")), &history);
    assert_eq!(kinds(&found), [Kind::DeadAfterLeave]);
}

#[test]
fn process_of_long_ago_must_not_return() {
    let found = [(Dead, 90), (Dead, 91), (Suspect, 91)].map(|(before, at)| {
        let mut history = history(26, before);
        history.hosts[1][0].ended = Some((second(20), Ending::Crash));
        history.hosts[0][0].listings.push(listing(at, Alive));
        kinds(&revivals::judge(&schedule("20s crash 1").cluster, &history))
    });
    assert_eq!(found, [vec![], vec![Kind::Revival], vec![]]);
}

#[test]
fn revival_gives_a_report_no_more_time() {
    let found = [1, 2].map(|incarnation| {
        let mut history = history(30, Dead);
        let revival =
            [(60, Alive), (70, Dead)].map(|(at, it)| Listing { incarnation, ..listing(at, it) });
        history.hosts[0][0].listings.extend(revival);
        is_late("20s power-off 1; 20s+1s pause 2", history)
    });
    assert_eq!(found, [true, false]);
}

#[test]
fn absent_host_excuses_no_other_observer() {
    let mut history = history(20, Left);
    history.hosts[1][0].began_leave = Some(second(20));
    history.hosts[1][0].ended = Some((second(21), Ending::Leave));
    history.hosts[0][0].listings.push(listing(100, Dead));
    history.hosts[2][0].listings.push(listing(100, Dead));
    let found = leaves::judge(&Paths::new(&schedule("10s+80s drop=all 2; 20s leave 1")), &history);
    assert_eq!(Vec::from_iter(found.iter().map(|it| it.observer)), [MemberIdx(0)]);
}

#[test]
fn only_a_removal_makes_a_crash_a_leave() {
    let found = [None, Some(25)].map(|removal| {
        let mut history = history(30, Left);
        history.hosts[1][0].ended = Some((second(20), Ending::Crash));
        history.hosts[2][0].removals.extend(removal.map(|at| (second(at), name(MemberIdx(1)))));
        kinds(&leaves::judge(&Paths::new(&schedule("20s crash 1")), &history))
    });
    assert_eq!(found, [vec![Kind::FalseLeave], vec![]]);
}

const READY: Marks = Marks { has_joined: true, is_ready: true, is_stale: false };
const OUTSIDE: Marks = Marks { has_joined: true, is_ready: false, is_stale: true };

/// Judges a full cluster in which 3 takes the place of 1. Host 1 returns at 60 s.
fn after_replacement(change: impl FnOnce(&mut History)) -> Vec<Kind> {
    let schedule: Schedule =
        "members=4 max-members=3; 20s+40s pause 1; 30s start 3 via=0".parse().unwrap();
    let mut history = formed();
    for process in history.hosts.iter_mut().flatten() {
        process.listings.pop();
        process.marks.push((second(1), READY));
    }
    for host in [0, 2] {
        history.hosts[host][0].listings.extend([listing(26, Dead), about(3, 30, Alive)]);
    }
    let listings = vec![about(0, 30, Alive), about(2, 30, Alive)];
    history.hosts[3][0] = Process { listings, ..process(3, 30, Comeback::Fresh) };
    history.hosts[1][0].marks.push((second(90), OUTSIDE));
    change(&mut history);
    let rejections = Rejections::of(&schedule.cluster, &history);
    kinds(&standing::judge(&Paths::new(&schedule), &history, &rejections))
}

#[test]
fn rejected_agent_must_show_it_in_time() {
    assert_eq!(after_replacement(|_| {}), []);
    for marks in [(second(91), OUTSIDE), (second(70), Marks { is_stale: true, ..READY })] {
        let found = after_replacement(|history| history.hosts[1][0].marks[1] = marks);
        assert_eq!(found, [Kind::HiddenRejection], "{marks:?}");
    }
}

#[test]
fn accepted_agent_must_show_no_rejection() {
    let found = after_replacement(|history| history.hosts[2][0].marks.push((second(70), OUTSIDE)));
    assert_eq!(found, [Kind::FalseRejection]);
}

#[test]
fn rejected_agent_must_remove_nobody() {
    let found = [1, 3].map(|remover: usize| {
        after_replacement(|history| {
            history.hosts[remover][0].removals.push((second(70), name(MemberIdx(2))));
            let removal = Listing { reason: Some(Reason::Removed), ..about(2, 71, Left) };
            history.hosts[0][0].listings.extend([removal, about(2, 71, Alive)]);
        })
    });
    assert_eq!(found, [vec![Kind::ChangeByRejected], vec![]]);
}

#[test]
fn rejected_agent_must_learn_of_nobody() {
    let found = after_replacement(|history| history.hosts[1][0].listings.push(about(3, 61, Alive)));
    assert_eq!(found, [Kind::LeakedList]);
}
