//! Tests of whole screens, drawn into a buffer.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::buffer::Buffer;
use ratatui::style::{Color, Modifier};
use serde_json::{Value, json};
use swim_admin::routes::info::{InfoBody, MemberCounts};
use swim_admin::routes::members::MemberDetailBody;

use super::{Theme, draw_screen};
use crate::commands::event_line::EventLine;
use crate::commands::top::fixtures::{four_members, info, instance, members};
use crate::commands::top::keys::{Action, Movement};
use crate::commands::top::state::TopState;

const COLOR: Theme = Theme { color: true };

fn event(time: &str, kind: &str, details: &str) -> EventLine {
    EventLine::new(Some(time), kind, details.to_owned())
}

/// Returns the details of a member that was suspected.
fn details(name: &str) -> MemberDetailBody {
    let incident = |second: u8, kind: &str, by: Option<&str>, probe: Value| {
        json!({
            "time": format!("2026-11-24T12:00:0{second}.123Z"), "age_ms": (3 - u64::from(second)) * 1000,
            "type": kind, "name": name, "by": by, "reason": by.map(|_| "rumor"), "state": null,
            "incarnation": null, "address": null, "old_address": null, "probe": probe,
        })
    };
    let probe = json!({"pings_ms": [700, 400], "asked_ms": 300, "relays": [], "stream": null, "silence": false});
    let history = [
        incident(1, "suspected", Some("n3"), Value::Null),
        incident(0, "probe_failed", None, probe),
    ];
    let details = json!({"agent": "n1", "member": null, "history": history});
    serde_json::from_value(details).unwrap()
}

/// The time of each screen. It lies ahead, because on Windows no `Instant` lies before the boot.
static NOW: LazyLock<Instant> = LazyLock::new(|| Instant::now() + Duration::from_secs(3_600));

fn buffer(state: &mut TopState, (width, height): (u16, u16), theme: &Theme) -> Buffer {
    let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
    terminal.draw(|frame| draw_screen(frame, state, theme, *NOW)).unwrap();
    terminal.backend().buffer().clone()
}

/// Returns the screen as text, without spaces at the ends of lines.
fn screen(state: &mut TopState, size: (u16, u16)) -> Vec<String> {
    let buffer = buffer(state, size, &COLOR);
    let row = |cells: &[ratatui::buffer::Cell]| {
        cells.iter().map(|cell| cell.symbol()).collect::<String>().trim_end().to_owned()
    };
    match size.0 {
        0 => Vec::new(),
        width => buffer.content().chunks(width.into()).map(row).collect(),
    }
}

#[test]
fn wide_screen_shows_columns_and_events() {
    let mut state = four_members();
    state.on_answer(info(12_000, 50), members(&[("n1", "alive"), ("n2", "suspect")]));
    state.on_event(event("2026-11-24T12:00:00.123Z", "joined", "n1  127.0.0.1:1"));
    state.on_event(event("2026-11-24T12:00:01.123Z", "suspected", "n2  127.0.0.1:1"));
    let shown = screen(&mut state, (120, 20));
    let expected = [
        "TROUBLE: 1 member dead, 1 member suspect",
        "2 alive  1 suspect  1 dead  0 left",
        "agent n1  cluster swim  up 12s  local health normal",
        "per s: out 25.0 (2500 B)  in 0.0 (0 B)  probes 0.0 failed 0.0  waiting 0",
        "NAME  ADDRESS      STATE    AGE    SEEN  RTT     STREAM   METADATA",
        "n2    127.0.0.1:1  suspect  1m 1s  1s    0.2 ms  failing  role=db",
        "n1    127.0.0.1:1  alive    1m 1s  0s    0.0 ms  failing  role=db",
    ];
    assert_eq!(shown[..7], expected, "{shown:#?}");
    let expected = [
        "Events, the latest first",
        "12:00:01.123Z  suspected  n2  127.0.0.1:1",
        "12:00:00.123Z  joined     n1  127.0.0.1:1",
    ];
    assert_eq!(shown[13..16], expected, "{shown:#?}");
    assert_eq!(shown[19], "by state  ? help  q quit  / filter  s sort  e events");
}

#[test]
fn small_screen_shows_names_and_states() {
    let mut state = four_members();
    let expected = [
        "TROUBLE: 1 member dead, 1 member suspect",
        "2 alive  1 suspect  1 dead  0 left",
        "agent n1  cluster swim  up 10s  local h\u{2026}",
        "per s: out - (-)  in - (-)  probes - fa\u{2026}",
        "NAME  ADDRESS      STATE    SEEN  RTT",
        "n3    127.0.0.1:1  dead     2s    0.5 ms",
        "n2    127.0.0.1:1  suspect  1s    0.2 ms",
        "n1    127.0.0.1:1  alive    0s    0.0 ms",
        "web   127.0.0.1:1  alive    3s    0.8 ms",
        "by state  ? help  q quit  / filter  s s\u{2026}",
    ];
    assert_eq!(screen(&mut state, (40, 10)), expected);
}

/// Returns the state of an agent whose cluster has three live members, and one that has left.
fn untroubled_info() -> InfoBody {
    let members = MemberCounts { alive: 3, suspect: 0, dead: 0, left: 1 };
    InfoBody { members, ..info(11_000, 0) }
}

#[test]
fn local_health_does_not_change_the_headline() {
    let mut state = four_members();
    state.on_answer(InfoBody { local_health: 2, ..untroubled_info() }, members(&[]));
    let shown = screen(&mut state, (80, 10));
    assert_eq!(shown[0], "OK: all 3 members alive");
    assert_eq!(shown[2], "agent n1  cluster swim  up 11s  local health degraded (2 of 8)");
}

#[test]
fn header_says_what_another_user_lacks() {
    let mut state = four_members();
    state.on_answer(InfoBody { restricted: true, ..untroubled_info() }, members(&[]));
    let expected = "hidden from you: keys, payloads and the output of checks; use sudo";
    assert_eq!(screen(&mut state, (80, 10))[4], expected);
}

#[test]
fn headline_has_the_colour_of_its_severity() {
    let mut state = four_members();
    for (suspect, dead, color) in [(0, 0, Color::Green), (1, 0, Color::Yellow), (1, 1, Color::Red)]
    {
        let counts = MemberCounts { alive: 3, suspect, dead, left: 0 };
        state.on_answer(InfoBody { members: counts, ..untroubled_info() }, members(&[]));
        assert_eq!(buffer(&mut state, (80, 10), &COLOR)[(0, 0)].fg, color);
    }
}

#[test]
fn unready_agent_shows_its_reason() {
    let mut state = four_members();
    let unready = Some("no seed has answered".to_owned());
    state.on_answer(InfoBody { unready, ..untroubled_info() }, members(&[]));
    let expected = ["TROUBLE: this agent is not ready", "no seed has answered"];
    assert_eq!(screen(&mut state, (80, 10))[..2], expected);
}

#[test]
fn lost_agent_is_not_shown_as_ok() {
    let mut state = four_members();
    state.on_answer(untroubled_info(), members(&[]));
    state.on_error("refused".to_owned(), *NOW);
    assert!(!screen(&mut state, (80, 10)).concat().contains("OK"));
}

#[test]
fn panes_fit_every_screen_size() {
    let mut state = four_members();
    state.on_event(event("2026-11-24T12:00:00.123Z", "died", "n1  127.0.0.1:1"));
    state.on_error("refused".to_owned(), *NOW);
    state.on_instances(&[instance("db", "n1", "passing"), instance("web", "n2", "critical")]);
    for key in [
        Action::Filter,
        Action::Accept,
        Action::Open,
        Action::Events,
        Action::Help,
        Action::Services,
    ] {
        state.on_action(key);
        state.on_action(Action::Move(Movement::End));
        for size in [(0, 0), (1, 1), (1, 50), (50, 1), (7, 3), (40, 10), (500, 200)] {
            screen(&mut state, size);
        }
    }
}

#[test]
fn ten_thousand_members_can_be_drawn() {
    let all: Vec<_> = (0..10_000).map(|n| format!("n{n:05}")).collect();
    let all: Vec<_> = all.iter().map(|name| (name.as_str(), "alive")).collect();
    let mut state = TopState::new(String::new());
    state.on_answer(info(1, 0), members(&all));
    state.on_action(Action::Move(Movement::End));
    let shown = screen(&mut state, (40, 10));
    assert!(shown[7].starts_with("n09999 "), "{shown:#?}");
    assert_eq!(shown[8].trim(), "(3 of 10000 rows)");
    assert!(screen(&mut state, (40, 7))[4].ends_with(" (1 of 10000 rows)"));
}

#[test]
fn states_are_readable_without_colours() {
    let mut state = four_members();
    let at = (19, 6);
    let colored = buffer(&mut state, (40, 10), &COLOR);
    assert_eq!((colored[at].symbol(), colored[at].fg), ("s", Color::Yellow));
    let plain = buffer(&mut state, (40, 10), &Theme { color: false });
    assert!(plain.content().iter().all(|cell| cell.fg == Color::Reset));
    // The selection is visible without colours.
    assert!(plain[(0, 5)].modifier.contains(Modifier::REVERSED));
    assert!(!plain[(0, 6)].modifier.contains(Modifier::REVERSED));
}

#[test]
fn member_details_include_the_history() {
    let mut state = four_members();
    state.on_action(Action::Move(Movement::Down));
    state.on_action(Action::Open);
    assert_eq!(state.open_member(), Some("n2"));
    assert_eq!(screen(&mut state, (60, 21))[13], "  loading");
    state.on_details("n2".to_owned(), Err("no such path\x07".to_owned()));
    assert_eq!(screen(&mut state, (60, 21))[13], r"  no such path\u{7}");
    state.on_details("n2".to_owned(), Ok(Box::new(details("n2"))));
    // An answer about another member, or a later error, changes nothing.
    state.on_details("n2".to_owned(), Err("gone".to_owned()));
    assert!(state.details("n3").is_none());
    let shown = screen(&mut state, (80, 22));
    let expected = [
        "n2",
        "address       127.0.0.1:1",
        "state         suspect, incarnation 7, since 1m 1s ago",
        "last seen     1s ago",
        "round trip    0.2 ms",
        "datagrams     unknown",
        "streams       failing: refused, 0s ago",
        "metadata      role=db",
        "History, the latest first",
        "  12:00:01.123Z       2s ago  suspected     n2",
        "      (learned by gossip, suspected by n3)",
        "      the agent n3 has the details of the probe",
        "  12:00:00.123Z       3s ago  probe_failed  n2",
        "      pinged 700, 400 ms before, no answer",
        "",
    ];
    assert_eq!(shown[4..19], expected, "{shown:#?}");
    // The agent has removed the member meanwhile.
    state.on_answer(info(11_000, 0), members(&[]));
    assert_eq!(screen(&mut state, (60, 21))[5], "state         no longer listed");
}

#[test]
fn control_characters_are_escaped_in_every_pane() {
    let mut state = TopState::new("unix:/a\x1b[2J".to_owned());
    let name = "\u{1b}[2J\u{202e}x\n";
    state.on_answer(info(1, 0), members(&[(name, "al\rive")]));
    state.on_error("\u{7}why".to_owned(), *NOW);
    for (key, place) in [(Action::Accept, 5), (Action::Open, 4)] {
        state.on_action(key);
        let shown = screen(&mut state, (140, 20));
        assert!(shown.concat().chars().all(|char| !char.is_control() && char != '\u{202e}'));
        assert!(shown[place].starts_with(r"\u{1b}[2J\u{202e}x"), "{shown:#?}");
        assert!(shown[0].contains(r"unix:/a\u{1b}[2J") && shown[0].ends_with(r"\u{7}why"));
    }
}

#[test]
fn outage_of_the_agent_is_shown() {
    let mut state = four_members();
    let start = *NOW - Duration::from_secs(75);
    state.on_error("Connection refused".to_owned(), start);
    let expected = "no answer from 127.0.0.1:7373 for 1m 15s, trying again: Connection refused";
    assert_eq!(screen(&mut state, (100, 10))[0], expected);
    state.on_answer(info(11_000, 0), members(&[]));
    assert!(!screen(&mut state, (100, 10)).concat().contains("no answer"));
}

#[test]
fn filter_is_shown_while_typing_and_after() {
    let mut state = four_members();
    state.on_action(Action::Filter);
    for char in "dead".chars() {
        state.on_action(Action::Type(char));
    }
    let typing = screen(&mut state, (60, 10));
    assert_eq!(typing[9], "/dead_  Enter applies the filter, Esc clears it");
    assert!(typing[5].starts_with("n3 ") && typing[6].is_empty(), "{typing:#?}");
    state.on_action(Action::Accept);
    let kept = screen(&mut state, (60, 10));
    assert!(kept[9].starts_with("1 of 4 with dead  by state  "), "{kept:#?}");
}

#[test]
fn first_screen_has_failing_instances_first() {
    let mut state = four_members();
    state.on_instances(&[
        instance("api", "n1", "passing"),
        instance("api", "n2", "critical"),
        instance("db", "n1", "maintenance"),
        instance("shop", "n3", "critical"),
    ]);
    let shown = screen(&mut state, (56, 24));
    let expected = [
        "SERVICE  MEMBER  STATUS       TAGS   REASON",
        "shop     n3      critical     v2,eu  http: HTTP 500",
        "api      n2      critical     v2,eu  http: HTTP 500",
        "db       n1      maintenance  v2,eu",
        "api      n1      passing      v2,eu",
    ];
    assert_eq!(shown[10..15], expected, "{shown:#?}");
    let wide = screen(&mut state, (80, 24));
    assert!(wide[12].contains("1/2      n2      critical     127.0.0.1:80"), "{wide:#?}");
    assert!(wide[23].ends_with("v services"), "{wide:#?}");
}

#[test]
fn roles_show_while_the_agent_reports_a_choice() {
    let mut state = four_members();
    let mut all = [instance("api", "n1", "passing"), instance("api", "n2", "passing")];
    (all[0].role, all[1].role) = ("idle, other zone".to_owned(), "gets clients".to_owned());
    state.on_instances(&all);
    let expected = [
        "SERVICE  MEMBER  STATUS   ROLE              TAGS   REASON",
        "api      n2      passing  gets clients      v2,eu",
        "api      n1      passing  idle, other zone  v2,eu",
    ];
    assert_eq!(screen(&mut state, (60, 24))[10..13], expected);
    all[0].role = all[1].role.clone();
    state.on_instances(&all);
    assert!(!screen(&mut state, (60, 24)).concat().contains("ROLE"));
}

#[test]
fn ten_thousand_instances_scroll_filter_and_open() {
    let mut all: Vec<_> =
        (0..10_000).map(|n| instance(&format!("s{n:04}"), "n1", "passing")).collect();
    all[7_000] = instance("s7000", "n2", "critical");
    let mut state = four_members();
    state.on_instances(&all);
    let first = screen(&mut state, (80, 24));
    assert!(first[8].starts_with("web ") && first[11].starts_with("s7000 "), "{first:#?}");
    state.on_action(Action::Services);
    state.on_action(Action::Move(Movement::End));
    assert!(screen(&mut state, (80, 24))[21].starts_with("s9999 "));
    for action in [Action::Filter, Action::Type('n'), Action::Type('2'), Action::Accept] {
        state.on_action(action);
    }
    assert!(screen(&mut state, (80, 24))[23].starts_with("1 of 10000 with n2"));
    state.on_action(Action::Open);
    assert_eq!(state.open_member(), Some("n2"));
    // Esc returns to the services, clears the filter, returns to the members, and quits.
    assert_eq!([(); 4].map(|()| state.on_action(Action::Back)), [true, true, true, false]);
}

#[test]
fn narrow_screen_shows_every_problem() {
    let shown = screen(&mut four_members(), (30, 20));
    assert_eq!(shown[..2], ["TROUBLE: 1 member dead", "         1 member suspect"]);
}

#[test]
fn names_are_whole_where_the_table_fits() {
    let name = "ip-10-100-200-123.eu-central-1.compute.internal";
    let mut state = TopState::new(String::new());
    let mut body = members(&[(name, "alive")]);
    body.members[0].address = "[2001:db8:1234:5678::1]:7946".to_owned();
    body.members[0].standby = true;
    state.on_answer(untroubled_info(), body);
    state.on_instances(&[instance("web", name, "passing")]);
    let wide = screen(&mut state, (140, 24));
    let start = format!("{name}  [2001:db8:1234:5678::1]:7946  alive (standby)  ");
    assert!(wide[5].starts_with(&start) && wide[5].ends_with("role=db"), "{wide:#?}");
    let narrow = screen(&mut state, (80, 24));
    assert!(narrow[5].starts_with(name) && narrow[8].contains(name), "{narrow:#?}");
}

#[test]
fn cut_cell_ends_with_an_ellipsis() {
    let mut state = TopState::new(String::new());
    let mut body = members(&[("n1", "alive")]);
    body.members[0].metadata.insert("zone".to_owned(), "x".repeat(100));
    state.on_answer(untroubled_info(), body);
    let row = &screen(&mut state, (80, 10))[5];
    assert!(row.ends_with("xx\u{2026}") && row.chars().count() == 80, "{row}");
}

#[test]
fn long_reason_takes_several_lines() {
    let mut state = four_members();
    let why = "n2 cannot reach this agent at 10.0.0.1:7946: open that port, or set `advertise`";
    state.on_answer(InfoBody { unready: Some(why.to_owned()), ..untroubled_info() }, members(&[]));
    assert_eq!(screen(&mut state, (50, 10))[1..3].join(" "), why);
}

#[test]
fn events_fill_the_empty_lines() {
    let mut state = four_members();
    for _ in 0..100 {
        state.on_event(event("2026-11-24T12:00:00.123Z", "joined", &"x".repeat(100)));
    }
    let shown = screen(&mut state, (80, 40));
    assert!(shown[8].starts_with("web ") && shown[10].starts_with("Events"), "{shown:#?}");
    assert!(shown[11..39].iter().all(|line| line.ends_with("xx\u{2026}")), "{shown:#?}");
}

#[test]
fn cause_of_a_death_fits_80_columns() {
    let mut state = four_members();
    let long = "ip-10-100-200-123.eu-central-1.compute.internal";
    for (name, reason) in [(long, "rumor"), ("n2", "suspicion_expired"), ("n3", "crashed")] {
        let event = json!({
            "type": "died", "name": name, "address": "10.100.200.123:7946", "old_state": "suspect",
            "state": "dead", "incarnation": "7", "by": "n1", "reason": reason,
            "time": "2026-11-24T12:00:00.123Z", "changed": {},
        });
        state.on_event(EventLine::parse(&event.to_string()).unwrap());
    }
    let shown = screen(&mut state, (80, 24));
    assert_eq!(shown[18], "12:00:00.123Z  died       n3  crashed, reported by n1");
    assert_eq!(shown[19], "12:00:00.123Z  died       n2  went silent, suspected by n1");
    assert!(shown[20].ends_with("internal  went silent\u{2026}"), "{shown:#?}");
    assert!(screen(&mut state, (120, 24))[20].contains(long));
}

#[test]
fn instances_of_a_dead_member_share_a_line() {
    let mut state = four_members();
    state.on_event(event("2026-11-24T12:00:00.123Z", "died", "n3  crashed"));
    for number in 0..200 {
        let event = json!({
            "type": "service", "service": "web", "id": format!("web-{number}"), "member": "n3",
            "old_status": "passing", "status": "critical", "reason": "its member is dead",
            "time": "2026-11-24T12:00:00.124Z", "age_ms": 0,
        });
        state.on_event(EventLine::parse(&event.to_string()).unwrap());
    }
    let expected = [
        "12:00:00.124Z  service    200 instances on n3  critical (its member is dead)",
        "12:00:00.123Z  died       n3  crashed",
    ];
    assert_eq!(screen(&mut state, (80, 24))[18..20], expected);
}

#[test]
fn cause_of_a_failed_check_is_whole() {
    let mut state = four_members();
    let change = "web on n1  starting -> critical (tcp: Connection refused)";
    for _ in 0..9 {
        state.on_event(event("2026-11-24T12:00:00.123Z", "service", change));
    }
    let shown = screen(&mut state, (80, 24));
    let expected = [
        "12:00:00.123Z  service    web on n1  starting -> critical",
        "      (tcp: Connection refused)",
    ];
    assert_eq!(shown[11..23], expected.repeat(6), "{shown:#?}");
    assert_eq!(screen(&mut state, (80, 25))[23], "", "no event is shown in part");
}

#[test]
fn long_own_name_hides_no_local_health() {
    let mut state = four_members();
    let name = "ip-10-100-200-123.eu-central-1.compute.internal".to_owned();
    let line = format!("agent {name}");
    state.on_answer(InfoBody { name, ..untroubled_info() }, members(&[]));
    let shown = screen(&mut state, (80, 10));
    assert_eq!(shown[2..4], [&line, "cluster swim  up 11s  local health normal"]);
}
