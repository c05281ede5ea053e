use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// The view of the member `a`. Each member's name is one letter.
struct Node {
    losses: Losses,
    /// The ages are those at `now`.
    roster: Roster,
    suspects: String,
    outlook: Outlook,
    now: Instant,
}

fn name(letter: char) -> Arc<str> {
    letter.to_string().into()
}

fn ago(seconds: u32) -> Duration {
    seconds * SECOND
}

fn counts(roster: &Roster, suspect: usize) -> Counts {
    let count = |has: fn(&Presence) -> bool| roster.values().filter(|state| has(state)).count();
    Counts {
        alive: count(|it| *it == Presence::Live) - suspect,
        suspect,
        dead: count(|it| matches!(it, Presence::Dead(_))),
        missing: count(|it| matches!(it, Presence::Missing(_))),
    }
}

impl Node {
    fn restarted(stored: &[(&str, Presence)]) -> Self {
        let mut roster = Roster::from([(name('a'), Presence::Live)]);
        for (members, state) in stored {
            roster.extend(members.chars().map(|it| (name(it), *state)));
        }
        let now = Instant::now();
        let outlook = Outlook { awaits_members: true, has_recent_loss: true, ..Outlook::default() };
        let losses = Losses::new(counts(&roster, 0), &roster, now);
        Self { losses, roster, suspects: String::new(), outlook, now }
    }

    fn with(others: &str) -> Self {
        let mut node = Self::restarted(&[]);
        node.join(others).end_wait();
        node
    }

    fn follow(&mut self) -> &mut Self {
        let counts = counts(&self.roster, self.suspects.len());
        self.losses.follow(counts, self.outlook, self.now, || self.roster.clone());
        self
    }

    /// Gives these members a state, one after another.
    fn set(&mut self, members: &str, state: Presence) -> &mut Self {
        for member in members.chars() {
            self.suspects.retain(|it| it != member);
            self.roster.insert(name(member), state);
            self.follow();
        }
        self
    }

    fn join(&mut self, members: &str) -> &mut Self {
        self.set(members, Presence::Live)
    }

    fn kill(&mut self, members: &str) -> &mut Self {
        self.set(members, Presence::Dead(Duration::ZERO))
    }

    fn remove(&mut self, members: &str) -> &mut Self {
        self.set(members, Presence::Gone(Duration::ZERO))
    }

    fn suspect(&mut self, members: &str) -> &mut Self {
        self.suspects += members;
        self.follow()
    }

    /// The members fail together, and the loss ends.
    fn lose(&mut self, members: &str) -> &mut Self {
        self.suspect(members).wait(5).kill(members).wait(1)
    }

    fn end_wait(&mut self) -> &mut Self {
        self.wait(10).outlook.awaits_members = false;
        for state in self.roster.values_mut().filter(|it| matches!(it, Presence::Awaited(_))) {
            *state = Presence::Missing(Duration::ZERO);
        }
        self.follow().wait(1)
    }

    fn wait(&mut self, seconds: u32) -> &mut Self {
        for _ in 0..seconds {
            self.now += SECOND;
            for state in self.roster.values_mut() {
                if let Presence::Missing(age) | Presence::Dead(age) | Presence::Gone(age) = state {
                    *age += SECOND;
                }
            }
            self.follow();
        }
        self
    }

    fn lost(&self) -> String {
        self.losses.lost().iter().map(|it| &**it).collect()
    }
}

#[test]
fn half_counts_from_two_members_on() {
    for (others, failing, expected) in [
        ("b", "b", ""),
        ("bc", "c", ""),
        ("bc", "bc", "bc"),
        ("bcd", "cd", "cd"),
        ("bcde", "de", ""),
        ("bcde", "cde", "cde"),
        ("bcdef", "def", "def"),
    ] {
        assert_eq!(Node::with(others).lose(failing).lost(), expected, "{failing} of a{others}");
    }
}

#[test]
fn first_death_counts_beside_suspects() {
    let mut node = Node::with("bcde");
    assert_eq!(node.suspect("cde").wait(5).lost(), "");
    assert_eq!(node.kill("c").lost(), "c");
    assert_eq!(node.join("de").lost(), "");
}

#[test]
fn single_deaths_and_leaves_are_no_loss() {
    let mut node = Node::with("bcdefgh");
    assert_eq!(node.remove("efgh").lost(), "");
    for member in ["d", "c", "b"] {
        assert_eq!(node.lose(member).lost(), "", "{member}");
    }
}

#[test]
fn later_deaths_do_not_prolong_a_loss() {
    let mut node = Node::with("bcde");
    node.lose("cde");
    for member in ["x", "y", "z"] {
        assert_eq!(node.join(member).wait(5).lose(member).lost(), "cde");
    }
    assert_eq!(node.remove("cde").lost(), "");
}

#[test]
fn returned_member_that_dies_again_is_not_lost() {
    let mut node = Node::with("bcdef");
    assert_eq!(node.lose("cdef").join("c").wait(3).lose("c").lost(), "def");
}

#[test]
fn returned_members_count_until_their_keys_arrive() {
    let mut node = Node::with("bcde");
    assert_eq!(node.lose("cde").join("cde").wait(2).lost(), "cde");
    assert!(node.losses.is_returning());
    assert_eq!(node.wait(1).lost(), "");
    assert!(node.losses.is_current(counts(&node.roster, 0)));
}

#[test]
fn newcomers_replace_the_lost_despite_later_deaths() {
    let mut node = Node::with("bcde");
    assert_eq!(node.lose("cde").lose("b").join("xy").wait(5).lost(), "cde");
    assert_eq!(node.join("z").wait(3).lost(), "");
    assert_eq!(node.lose("z").lost(), "");
}

#[test]
fn restarted_survivor_is_no_replacement() {
    let mut node = Node::with("bcd");
    assert_eq!(node.lose("cd").remove("b").join("bx").wait(5).lost(), "cd");
}

#[test]
fn each_loss_ends_by_itself() {
    let mut node = Node::with("bcdefgh");
    assert_eq!(node.lose("efgh").lose("cd").lost(), "cdefgh");
    assert_eq!(node.remove("efgh").lost(), "cd");
}

#[test]
fn steady_churn_is_no_loss() {
    let mut node = Node::with("bcdefg");
    node.suspect("b");
    // A member is always suspected, and each replacement comes late.
    for dying in b'b'..b't' {
        let [dying, next, new] = [0, 1, 6].map(|step| char::from(dying + step).to_string());
        assert_eq!(node.suspect(&next).wait(2).kill(&dying).lost(), "", "{dying}");
        node.wait(1).join(&new);
    }
}

#[test]
fn members_that_stay_away_after_restart_are_lost() {
    let mut node = Node::restarted(&[("bcde", Presence::Awaited(ago(100)))]);
    assert_eq!(node.join("b").lost(), "");
    assert_eq!(node.end_wait().lost(), "cde");
}

#[test]
fn restart_continues_an_interrupted_loss() {
    for (age, expected) in [(2, "cde"), (3_600, "")] {
        let stored = [("bc", Presence::Awaited(ago(9_000))), ("de", Presence::Dead(ago(age)))];
        assert_eq!(Node::restarted(&stored).join("b").end_wait().lost(), expected, "{age}");
    }
}

#[test]
fn stored_losses_are_judged_one_by_one() {
    let (dead, missing) = (|age| Presence::Dead(ago(age)), |age| Presence::Missing(ago(age)));
    for (stored, expected) in [
        (&[("cde", dead(100))][..], "cde"),
        (&[("cd", missing(100))], "cd"),
        (&[("c", dead(100)), ("de", dead(103))], "cde"),
        (&[("cde", dead(900)), ("x", dead(100))], "cde"),
        (&[("cde", dead(100)), ("xy", Presence::Gone(ago(900)))], "cde"),
        (&[("cde", dead(9_000)), ("xy", Presence::Gone(ago(8_000)))], ""),
        (&[("c", dead(100)), ("d", missing(200)), ("e", dead(300))], ""),
    ] {
        let mut node =
            Node::restarted(&[stored, &[("b", Presence::Awaited(ago(10_000)))]].concat());
        assert_eq!(node.join("b").end_wait().lost(), expected, "{stored:?}");
    }
}

#[test]
fn members_of_earlier_boots_stay_replaced() {
    for earlier in [Presence::Missing(ago(10)), Presence::Dead(ago(20))] {
        let mut node = Node::restarted(&[("bc", earlier), ("de", Presence::Awaited(ago(15)))]);
        assert_eq!(node.join("xy").end_wait().lost(), "", "{earlier:?}");
    }
}

#[test]
fn replacement_from_before_the_restart_counts() {
    let stored = [
        ("b", Presence::Awaited(ago(900))),
        ("cde", Presence::Dead(ago(200))),
        ("x", Presence::Awaited(ago(100))),
    ];
    let mut node = Node::restarted(&stored);
    assert_eq!(node.join("bxy").end_wait().lost(), "cde");
    assert_eq!(node.join("z").wait(3).lost(), "");
}
