//! The linearizability check, one object at a time, and the report of a violation.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use porcupine_rs::CheckResult;

use crate::{Entry, Op, Outcome, model};

/// The number of recent operations in a report.
const CONTEXT_OPERATIONS: usize = 10;

/// A failed check. Its text names the object and lists the relevant operations.
#[derive(Clone, PartialEq, Eq)]
pub struct Violation(String);

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Prints the plain text, so that `unwrap` shows a readable report.
impl fmt::Debug for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Violation {}

/// Checks a history whose entries are in the order of their starts.
pub(crate) fn check(entries: Vec<Entry>, limit: Duration) -> Result<(), Violation> {
    #[expect(clippy::disallowed_methods, reason = "the limit is real time, also in a simulation")]
    let since = Instant::now();
    let search = |entries: &[Entry]| {
        let left = limit.saturating_sub(since.elapsed());
        if left.is_zero() {
            return CheckResult::Unknown;
        }
        porcupine_rs::check_operations_timeout(&model::operations(entries), left)
    };
    let mut objects: BTreeMap<String, Vec<Entry>> = BTreeMap::new();
    for entry in entries {
        let (kind, name) = entry.op.object();
        objects.entry(format!("{kind} {name:?}")).or_default().push(entry);
    }
    for (object, entries) in &objects {
        validate(entries)
            .map_err(|why| Violation(format!("invalid history of {object}: {why}")))?;
        match search(entries) {
            CheckResult::Ok => {}
            CheckResult::Illegal => {
                let is_illegal = |time| search(&until(entries, time)) == CheckResult::Illegal;
                let operations = report(entries, is_illegal);
                return Err(Violation(format!("{object} is not linearizable:\n{operations}")));
            }
            CheckResult::Unknown => {
                return Err(Violation(format!(
                    "the check timed out after {limit:?} at {object}, which has {} operations: \
                     use more keys or fewer clients",
                    entries.len()
                )));
            }
        }
    }
    Ok(())
}

/// Checks the rules for recording, on which the model relies.
fn validate(entries: &[Entry]) -> Result<(), String> {
    let mut values = BTreeSet::new();
    for entry in entries.iter().filter(|entry| entry.outcome != Outcome::NoEffect) {
        if entry.op.written().is_some_and(|value| !values.insert(value)) {
            return Err(format!("the value is not unique: {}", describe(entry)));
        }
        if let Outcome::Done(result) = entry.outcome
            && model::completed(&entry.op, result).is_none()
        {
            return Err(format!("the result has the wrong type: {}", describe(entry)));
        }
    }
    Ok(())
}

/// Returns the history without the results that arrived after `time`.
fn until(entries: &[Entry], time: i64) -> Vec<Entry> {
    let mut entries: Vec<Entry> = entries.iter().filter(|it| it.start < time).cloned().collect();
    for entry in &mut entries {
        if entry.end > time && entry.outcome != Outcome::NoEffect {
            entry.outcome = Outcome::Unknown;
        }
    }
    entries
}

/// Finds the first impossible result by bisection. Lists that operation, the latest ones before its
/// end, and the write whose value it saw.
fn report(entries: &[Entry], is_illegal: impl Fn(i64) -> bool) -> String {
    let mut done: Vec<&Entry> =
        entries.iter().filter(|entry| matches!(entry.outcome, Outcome::Done(_))).collect();
    done.sort_by_key(|entry| entry.end);
    let first = done.partition_point(|entry| !is_illegal(entry.end));
    let culprit = done.get(first).or(done.last()).expect("only a result can be impossible");
    let seen = model::observed(culprit);
    let recent = entries.iter().rev().filter(|entry| entry.start < culprit.end);
    let recent = recent.filter(|entry| entry.outcome != Outcome::NoEffect);
    let recent: Vec<i64> = recent.take(CONTEXT_OPERATIONS).map(|entry| entry.start).collect();
    let line = |entry: &Entry| {
        if entry.start == culprit.start {
            return Some(format!("> {}  <- impossible", describe(entry)));
        }
        let is_source = seen.is_some() && entry.op.written() == seen;
        (is_source || recent.contains(&entry.start)).then(|| format!("  {}", describe(entry)))
    };
    entries.iter().filter_map(line).collect::<Vec<_>>().join("\n")
}

fn describe(entry: &Entry) -> String {
    let op = match entry.op {
        Op::Append { value, .. } => format!("append {value}"),
        Op::Write { value, .. } => format!("write {value}"),
        Op::CompareAndSet { expected, value, .. } => format!("swap {expected:?} for {value}"),
        Op::ReadList { .. } | Op::Read { .. } => "read".to_owned(),
    };
    let (end, outcome) = match entry.outcome {
        Outcome::Done(result) => (entry.end.to_string(), format!("{result:?}")),
        Outcome::NoEffect => (entry.end.to_string(), "no effect".to_owned()),
        Outcome::Unknown => (String::new(), "unknown".to_owned()),
    };
    format!("events {}..{end}, client {}: {op} -> {outcome}", entry.start, entry.client)
}
