//! Hand-written histories, and random ones that are compared with an exhaustive search.

use super::*;

const LIMIT: Duration = Duration::from_secs(120);
const OK: Outcome = Outcome::Done(Value::None);

fn append(value: u64) -> Op {
    Op::Append { list: "room".to_owned(), value }
}

fn write(value: u64) -> Op {
    Op::Write { key: "plan".to_owned(), value }
}

fn swap(expected: Option<u64>, value: u64) -> Op {
    Op::CompareAndSet { key: "plan".to_owned(), expected, value }
}

fn at(position: u64) -> Outcome {
    Outcome::Done(Value::Position(position))
}

fn swapped(is_swapped: bool) -> Outcome {
    Outcome::Done(Value::Swapped(is_swapped))
}

fn read(value: Option<u64>) -> (Op, Outcome) {
    (Op::Read { key: "plan".to_owned() }, Outcome::Done(Value::Register(value)))
}

fn tail(length: u64, last: Option<u64>) -> (Op, Outcome) {
    (Op::ReadList { list: "room".to_owned() }, Outcome::Done(Value::Tail { length, last }))
}

/// Records operations that do not overlap.
fn record(history: &History, operations: &[(Op, Outcome)]) {
    for (op, outcome) in operations {
        history.begin(0, op.clone()).end(*outcome);
    }
}

fn check(operations: &[(Op, Outcome)]) -> Result<(), Violation> {
    let history = History::default();
    record(&history, operations);
    history.check(LIMIT)
}

/// Asserts that only the last operation makes the history invalid.
#[track_caller]
fn assert_last_is_impossible(operations: &[(Op, Outcome)]) {
    check(operations.split_last().unwrap().1).unwrap();
    let report = check(operations).unwrap_err().to_string();
    assert!(report.ends_with("<- impossible"), "{report}");
}

#[test]
fn a_concurrent_write_takes_effect_at_one_moment() {
    let history = History::default();
    let pending = history.begin(1, write(1));
    record(&history, &[read(None), read(Some(1))]);
    history.check(LIMIT).unwrap();
    record(&history, &[read(None)]);
    pending.end(OK);
    assert!(history.check(LIMIT).is_err());
}

#[test]
fn stale_reads_are_rejected() {
    assert_last_is_impossible(&[(write(1), OK), (write(2), OK), read(Some(1))]);
    assert_last_is_impossible(&[(append(1), at(1)), (append(2), at(2)), tail(1, Some(1))]);
}

#[test]
fn lost_writes_are_rejected() {
    assert_last_is_impossible(&[(write(1), OK), read(None)]);
    assert_last_is_impossible(&[(append(1), at(1)), (append(2), at(1))]);
    assert_last_is_impossible(&[(swap(None, 1), swapped(true)), (swap(None, 2), swapped(true))]);
}

#[test]
fn doubled_appends_are_rejected() {
    assert_last_is_impossible(&[(append(1), at(1)), tail(2, Some(1))]);
    assert_last_is_impossible(&[(append(1), Outcome::Unknown), (append(2), at(3))]);
}

#[test]
fn a_refused_write_must_not_appear() {
    assert_last_is_impossible(&[(write(1), Outcome::NoEffect), read(Some(1))]);
    assert_last_is_impossible(&[(append(1), Outcome::NoEffect), (append(2), at(2))]);
}

#[test]
fn an_unknown_write_may_appear_late_but_only_once() {
    assert_last_is_impossible(&[
        (write(1), Outcome::Unknown),
        (write(2), OK),
        read(Some(2)),
        read(Some(1)),
        (write(3), OK),
        read(Some(1)),
    ]);
}

#[test]
fn an_unknown_write_cannot_appear_before_it_starts() {
    assert!(check(&[read(Some(1)), (write(1), Outcome::Unknown)]).is_err());
    assert!(check(&[(append(1), OK), (append(2), Outcome::Unknown), tail(2, Some(1))]).is_err());
}

#[test]
fn an_unseen_unknown_write_explains_one_gap_or_failed_swap() {
    assert_last_is_impossible(&[
        (append(1), Outcome::Unknown),
        (append(2), at(1)),
        (append(3), at(3)),
        (append(4), at(5)),
    ]);
    assert_last_is_impossible(&[
        (write(1), Outcome::Unknown),
        (swap(None, 2), swapped(false)),
        (write(3), OK),
        (swap(Some(3), 4), swapped(false)),
    ]);
}

#[test]
fn a_report_names_the_key_and_the_operations_near_the_violation() {
    let mut operations: Vec<_> = (1..=100).map(|value| (write(value), OK)).collect();
    operations.insert(50, read(Some(7)));
    let report = check(&operations).unwrap_err().to_string();
    let lines: Vec<&str> = report.lines().collect();
    assert_eq!(lines.len(), 12, "{report}");
    assert_eq!(lines[0], "register \"plan\" is not linearizable:");
    assert_eq!(lines[1], "  events 13..14, client 0: write 7 -> None");
    assert_eq!(lines[11], "> events 101..102, client 0: read -> Register(Some(7))  <- impossible");
}

#[test]
fn recording_mistakes_and_timeouts_are_errors() {
    let error = |result: Result<(), Violation>| result.unwrap_err().to_string();
    assert!(error(check(&[(write(1), OK), (write(1), OK)])).contains("not unique"));
    assert!(error(check(&[(write(1), at(1))])).contains("wrong type"));
    let history = History::default();
    record(&history, &[(write(1), OK)]);
    assert!(error(history.check(Duration::ZERO)).contains("timed out"));
}

#[test]
fn a_dropped_operation_counts_as_unknown() {
    let history = History::default();
    drop(history.begin(0, write(1)));
    record(&history, &[(write(2), Outcome::NoEffect), read(Some(1))]);
    assert_eq!(history.counts(), Counts { done: 1, no_effect: 1, unknown: 1 });
    history.check(LIMIT).unwrap();
}

/// A seeded linear congruential generator.
struct Rng(u64);

impl Rng {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % bound
    }
}

/// Executes an operation on the values that were written so far.
fn execute(values: &mut Vec<u64>, op: &Op) -> Value {
    let length = u64::try_from(values.len()).unwrap();
    let last = values.last().copied();
    let result = match *op {
        Op::CompareAndSet { expected, .. } if expected != last => return Value::Swapped(false),
        Op::CompareAndSet { .. } => Value::Swapped(true),
        Op::Append { .. } => Value::Position(length + 1),
        Op::Write { .. } => Value::None,
        Op::ReadList { .. } => Value::Tail { length, last },
        Op::Read { .. } => Value::Register(last),
    };
    values.extend(op.written());
    result
}

/// Records four clients of one object. One in `timeout_odds` requests times out, and is executed
/// later or never. If `is_faulty`, the server sometimes loses or repeats a write, and clients
/// expect values that they have not read.
fn random_history(seed: u64, steps: u64, timeout_odds: u64, is_faulty: bool) -> History {
    let history = History::default();
    let mut rng = Rng(seed);
    let mut values = Vec::new();
    let mut delayed = Vec::new();
    let mut last_read = None;
    let mut clients: [Option<(Pending, Op, Option<Value>)>; 4] = Default::default();
    for value in 1..=steps {
        match rng.below(12) {
            0 if !delayed.is_empty() => _ = execute(&mut values, &delayed.remove(0)),
            1 if is_faulty => values.truncate(values.len().saturating_sub(1)),
            2 if is_faulty => values.extend(values.first().copied()),
            _ => {}
        }
        let client = &mut clients[usize::try_from(rng.below(4)).unwrap()];
        *client = match client.take() {
            None => {
                let op = match (seed.is_multiple_of(2), rng.below(4)) {
                    (true, 0) => tail(0, None).0,
                    (true, _) => append(value),
                    (false, 0) => read(None).0,
                    (false, 1) => write(value),
                    (false, _) if is_faulty => swap(values.last().copied(), value),
                    (false, _) => swap(last_read, value),
                };
                Some((history.begin(0, op.clone()), op, None))
            }
            Some((_, op, None)) if rng.below(timeout_odds) == 0 => {
                delayed.push(op);
                None
            }
            Some((pending, op, None)) => {
                let result = execute(&mut values, &op);
                Some((pending, op, Some(result)))
            }
            Some((pending, _, Some(result))) => {
                if let Value::Register(value) = result {
                    last_read = value;
                }
                let hides_position = matches!(result, Value::Position(_)) && rng.below(3) == 0;
                pending.end(if hides_position { OK } else { Outcome::Done(result) });
                None
            }
        };
    }
    history
}

/// Tries every order of the entries, straight from the definition of linearizability.
fn has_valid_order(entries: &[&Entry], values: &[u64]) -> bool {
    let done = entries.iter().filter(|entry| entry.outcome != Outcome::Unknown);
    let Some(first_end) = done.map(|entry| entry.end).min() else { return true };
    entries.iter().filter(|entry| entry.start < first_end).any(|next| {
        let mut values = values.to_vec();
        let result = Outcome::Done(execute(&mut values, &next.op));
        let rest: Vec<&Entry> =
            entries.iter().copied().filter(|entry| entry.start != next.start).collect();
        [result, OK, Outcome::Unknown].contains(&next.outcome) && has_valid_order(&rest, &values)
    })
}

#[test]
fn verdicts_agree_with_an_exhaustive_search() {
    let mut rejected = 0;
    for seed in 0..2_000 {
        let history = random_history(seed, 20, 4, true);
        let entries = history.lock().entries.clone();
        let is_valid = has_valid_order(&entries.iter().collect::<Vec<_>>(), &[]);
        assert_eq!(history.check(LIMIT).is_ok(), is_valid, "seed {seed}: {entries:#?}");
        rejected += u32::from(!is_valid);
    }
    assert!((50..1_950).contains(&rejected), "both verdicts must be common: {rejected} rejected");
}

#[test]
fn long_histories_with_hundreds_of_unknown_outcomes_are_decided() {
    for seed in 0..2_u64 {
        let history = random_history(seed, 6_000, 8, false);
        assert!(history.counts().unknown > 200);
        history.check(LIMIT).unwrap();
        record(&history, &[if seed.is_multiple_of(2) { tail(0, None) } else { read(None) }]);
        let report = history.check(LIMIT).unwrap_err().to_string();
        assert!(report.ends_with("<- impossible"), "seed {seed}: {report}");
    }
}
