//! Shows the oracle right and wrong values.

use std::collections::BTreeSet;

use bruit::BootId;
use bruit_sim::inserted::Inserted;

use super::ledger::Change;
use super::*;

/// The operations on a key, and what the one surviving process has shown of them.
struct Story {
    ledger: Ledger,
    survivor: Knowledge,
}

fn put(text: &str) -> Change {
    Change::Put(text.into())
}

fn bytes(text: &str) -> Value {
    Value::Bytes(text.into())
}

fn set(elements: &[&str]) -> Value {
    Value::Set(elements.iter().map(|element| element.as_bytes().to_vec()).inserted())
}

fn shown(value: Value) -> Shown {
    Shown { value, candidates: BTreeSet::new() }
}

impl Story {
    fn of(rule: MergeRule) -> Self {
        Self { ledger: Ledger { rule: Some(rule), ..Ledger::default() }, survivor: Knowledge::default() }
    }

    /// Adds an operation of the process `by`, whose node has shown `before`.
    fn op(mut self, by: u64, before: Value, change: Change) -> Self {
        let saw = self.ledger.read(&shown(before)).expect("a possible value");
        let writer = NodeId::from_u64(by);
        let (by, knew, wall_ms) = (BootId::from_u64(by), saw.sure.clone(), self.ledger.ops.len() as u64);
        self.ledger.ops.push(Op { change, by, writer, at: Instant::ZERO, wall_ms, ttl: None, saw, knew });
        self
    }

    /// Lets the last operation expire after a second.
    fn expiring(mut self) -> Self {
        self.ledger.ops.last_mut().expect("there is one").ttl = Some(Span::secs(1));
        self
    }

    fn survivor_shows(mut self, value: Value) -> Self {
        let reading = self.ledger.read(&shown(value)).expect("a possible value");
        self.ledger.learn(&reading, &mut self.survivor);
        self
    }

    /// Reports a dropped checkpoint, while a part of the cluster knows nothing.
    fn told(mut self) -> Self {
        self.ledger.note_part(&Knowledge::default());
        self.reported(None)
    }

    fn at_risk(mut self) -> Self {
        self.ledger.note_last_at_risk();
        self
    }

    fn reported(mut self, writer: Option<u64>) -> Self {
        self.ledger.note_report(writer.map(NodeId::from_u64));
        self
    }

    /// Checks the verdicts on final values: a part of the error message, or nothing for a right value.
    #[track_caller]
    fn judges<const N: usize>(self, cases: [(Value, &str); N]) -> Self {
        let verdict = Verdict::new(&self.ledger, &self.survivor, Instant::ZERO + Span::secs(9));
        for (value, expected) in cases {
            let (wrong, excuse) = verdict.judge(&shown(value.clone()));
            let wrong = Judgements::default().unless(wrong, excuse).unwrap_or_default();
            assert!(wrong.contains(expected) && wrong.is_empty() == expected.is_empty(), "{value:?}: {wrong}");
        }
        self
    }
}

use Change::{Add, Unset};
use Value::{Absent, Number};

#[test]
fn additions_count_exactly_once() {
    let story = Story::of(MergeRule::Counter).op(1, Absent, Add(1)).op(2, Absent, Add(-3)).op(3, Absent, Add(9));
    story
        .survivor_shows(Number(-2))
        .judges([(Number(-2), ""), (Number(7), ""), (Number(1), "-3 at 0 ms is lost"), (Absent, "lost")])
        .judges([(Number(-1), "1 at 0 ms counts twice"), (Number(-5), "-3 at 0 ms counts twice")])
        .judges([(Number(25), "nobody has added 27")])
        .told()
        .judges([(Number(1), ""), (Number(-1), "twice")]);
}

#[test]
fn equal_amounts_have_bounds() {
    let mut story = Story::of(MergeRule::Counter).op(1, Absent, Add(5)).op(2, Absent, Add(5));
    story.survivor.held.insert(0);
    story.judges([
        (Number(5), ""),
        (Number(10), ""),
        (Number(15), "between 0 and 10"),
        (Number(0), "between 5 and 10"),
    ]);
}

#[test]
fn an_unset_removes_what_it_has_seen() {
    let story = Story::of(MergeRule::Counter).op(1, Absent, Add(1)).op(2, Absent, Add(3)).op(3, Number(1), Unset);
    story
        .survivor_shows(Number(4))
        .judges([(Number(4), ""), (Number(3), ""), (Absent, "3 at 0 ms is lost")])
        .survivor_shows(Number(3))
        .judges([(Number(3), ""), (Number(4), "was removed")])
        .op(1, Absent, Add(9))
        .judges([(Number(12), ""), (Number(13), "was removed")])
        .op(1, Number(1), Add(27))
        .judges([(Number(30), ""), (Number(31), "was removed")]);
}

#[test]
fn no_concurrent_write_keeps_an_unset_maximum() {
    let story = Story::of(MergeRule::Max).op(1, Absent, put("5")).op(2, bytes("5"), Unset);
    story
        .survivor_shows(bytes("5"))
        .survivor_shows(Absent)
        .op(3, bytes("5"), put("1"))
        .judges([(bytes("1"), ""), (bytes("5"), "was removed")])
        .op(1, bytes("5"), put("2"))
        .judges([(bytes("2"), ""), (bytes("5"), "was removed")]);
}

#[test]
fn removed_elements_stay_removed() {
    let story = Story::of(MergeRule::Set).op(1, Absent, put("a")).op(1, set(&["a"]), put("b"));
    story
        .survivor_shows(set(&["a", "b"]))
        .op(2, set(&["a", "b"]), Change::Remove("a".into()))
        .op(1, set(&["a", "b"]), put("c"))
        .survivor_shows(set(&["b"]))
        .judges([(set(&["b", "c"]), ""), (set(&["a", "b", "c"]), "was removed"), (set(&["c"]), "lost")])
        .judges([(set(&["b", "x"]), "nobody has written x")])
        .op(3, Absent, put("a"))
        .judges([(set(&["a", "b"]), "")]);
}

#[test]
fn an_expired_value_uncovers_nothing() {
    for rule in [MergeRule::Conflict, MergeRule::Latest] {
        let story = Story::of(rule).op(1, Absent, put("old")).op(2, bytes("old"), put("new")).expiring();
        story
            .survivor_shows(bytes("new"))
            .judges([(Absent, ""), (bytes("old"), "was removed"), (bytes("new"), "has expired")])
            .told()
            .judges([(bytes("old"), "")]);
    }
}

#[test]
fn concurrent_values_follow_their_rule() {
    let both = Value::Conflict([b"1".to_vec(), b"2".to_vec()].into());
    for (rule, right, wrong) in [
        (MergeRule::Conflict, both, bytes("2")),
        (MergeRule::Latest, bytes("2"), bytes("1")),
        (MergeRule::Max, bytes("2"), bytes("1")),
        (MergeRule::Min, bytes("1"), bytes("2")),
    ] {
        let mut story = Story::of(rule).op(1, Absent, put("1")).op(2, Absent, put("2"));
        story.survivor.held.extend([0, 1]);
        story.judges([(right, ""), (wrong, "lost"), (Absent, "lost")]);
    }
}

#[test]
fn a_notice_excuses_no_later_write() {
    let story = Story::of(MergeRule::Max).op(1, Absent, put("1")).told().op(1, Absent, put("2"));
    story.survivor_shows(bytes("2")).judges([(bytes("1"), "lost")]);
}

#[test]
fn a_notice_excuses_only_endangered_writes_of_its_writer() {
    let story = Story::of(MergeRule::Counter).op(1, Absent, Add(1)).op(1, Number(1), Add(3)).at_risk();
    story
        .op(2, Number(1), Add(9))
        .at_risk()
        .survivor_shows(Number(13))
        .reported(Some(1))
        .judges([(Number(10), ""), (Number(9), "of 1 at 0 ms is lost"), (Number(4), "of 9 at 0 ms is lost")])
        .reported(None)
        .judges([(Number(1), ""), (Absent, "of 1 at 0 ms is lost")]);
}

#[test]
fn a_write_that_was_missing_before_a_lost_unset_may_stay() {
    let missing = || {
        Story::of(MergeRule::Set)
            .op(1, Value::Absent, put("a"))
            .survivor_shows(set(&["a"]))
            .survivor_shows(Value::Absent)
    };
    let unset = || missing().op(2, set(&["a"]), Change::Unset);
    assert!(unset().survivor.gone.is_empty());
    assert_eq!(unset().survivor_shows(Value::Absent).survivor.gone.len(), 1);
}

#[test]
fn no_value_may_outlast_an_expired_successor() {
    let story = Story::of(MergeRule::Conflict).op(1, Absent, put("a")).op(2, bytes("a"), put("b")).expiring();
    story.survivor_shows(bytes("b")).judges([(Absent, ""), (bytes("a"), "was removed")]);
}

#[test]
fn only_a_large_overwrite_can_be_cut_short() {
    let conflict = |values: [&str; 2]| Value::Conflict(values.map(|value| value.as_bytes().to_vec()).into());
    let (early, late) = (Instant::ZERO, Instant::ZERO + Span::secs(1));
    let cases = [
        (3, early, 40, false, true, "it had room for one of two values"),
        (3, early, 64, false, false, "it had room for both"),
        (3, late, 40, false, false, "it had settled"),
        (2, early, 40, false, false, "another process has crashed"),
        (3, early, 40, true, false, "a survivor has replaced the value"),
    ];
    for (crashed, unsettled_since, value_max, has_replaced, is_excused, why) in cases {
        let concurrent = Story::of(MergeRule::Conflict).op(1, Absent, put("a")).op(2, Absent, put("b"));
        let mut story = concurrent.op(3, conflict(["a", "b"]), put("c")).survivor_shows(conflict(["a", "c"]));
        if has_replaced {
            story = story.survivor_shows(bytes("c"));
        }
        story.ledger.note_crash(BootId::from_u64(crashed), unsettled_since, value_max);
        let (verdict, shown) = (Verdict::new(&story.ledger, &story.survivor, late), shown(conflict(["a", "c"])));
        assert!(verdict.judge(&shown).0.is_some());
        assert_eq!(verdict.keeps_only_cut_short(&shown), is_excused, "{why}");
    }
}
