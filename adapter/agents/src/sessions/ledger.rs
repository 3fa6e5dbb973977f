//! What the answers in one file have cost. Files only grow, so the next look reads what was added.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::io::Read as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use jiff::Timestamp;
use nexus_contract::agents::Usage;
use nexus_contract::usage::Cost;

use super::files::{Found, is_packed};
use super::lines::each_object;
use super::scan::mark;
use super::source::{UNPACKED_BYTES_MAX, open, open_all};
use crate::drivers;

/// How many answers of a file count: the last ones. That is months of work without a pause.
const ANSWERS_MAX: usize = 200_000;
/// How many files and answers are kept, in some 50 MB; beyond that all are forgotten, and read when
/// they are asked for.
const KEPT_MAX: usize = 500_000;

/// One answer of a model.
#[derive(Debug, Clone, Copy)]
pub struct Answer {
    /// The same in every copy of it.
    pub key: u64,
    /// When it came, in milliseconds since 1970.
    pub at: u64,
    /// Its tokens, and the time since the answer or the message before it.
    pub cost: Cost,
}

/// What was read of a file.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ledger {
    pub(super) answers: VecDeque<Answer>,
    /// When the last turn began.
    pub(super) turn_at: u64,
    /// Since when the next answer is waited for.
    pub(super) waits_since: Option<u64>,
    /// The session of which this is a copy.
    pub(super) parent: Option<String>,
    /// The session that has started this one, and pays for it.
    pub(super) part_of: Option<String>,
    /// The turn, or else the session, in which a program's running totals tell answers apart.
    pub(super) scope: String,
    /// The last of these totals.
    pub(super) total: Option<Usage>,
    /// Whether the program notes each answer besides: then the totals are not needed.
    pub(super) is_itemized: bool,
    /// Up to where the file was read, and what stands before that place.
    end: u64,
    mark: Vec<u8>,
}

impl Ledger {
    pub(super) fn begin_turn(&mut self, at: u64) {
        (self.turn_at, self.waits_since) = (at, Some(at));
    }

    /// Notes an answer. Of one that is spread over several lines, the last count is the whole.
    pub(super) fn note(&mut self, id: impl Hash, at: u64, usage: Option<Usage>) {
        let mut hasher = DefaultHasher::new();
        id.hash(&mut hasher);
        let key = hasher.finish();
        let duration_ms = self.waits_since.replace(at).map(|since| at.saturating_sub(since));
        let mut cost = Cost { usage, sum: None, duration_ms, incomplete: usage.is_none() };
        if let Some(begun) = self.answers.pop_back_if(|last| last.key == key) {
            cost.add(Cost { duration_ms: begun.cost.duration_ms, ..Cost::default() });
        }
        if self.answers.len() >= ANSWERS_MAX {
            self.answers.pop_front();
        }
        self.answers.push_back(Answer { key, at, cost });
    }

    /// Reads the lines that were added to a file, or all if it has become another one.
    pub(super) fn read_on(
        &mut self,
        file: &Found,
        count: fn(&mut Self, &[u8]) -> serde_json::Result<()>,
    ) -> std::io::Result<()> {
        if is_packed(&file.path) || mark(file, self.end)? != self.mark {
            *self = Self::default();
        }
        let lines = match is_packed(&file.path) {
            true => Box::new(open_all(&file.path)?.take(UNPACKED_BYTES_MAX)),
            false => open(&file.path, self.end, file.size)?,
        };
        self.end += each_object(lines, |object| count(self, object).is_ok());
        self.mark = mark(file, self.end)?;
        Ok(())
    }
}

/// The files that were read.
#[derive(Debug, Default)]
pub(super) struct Ledgers(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    files: BTreeMap<PathBuf, (Found, Arc<Ledger>)>,
    /// How many files and answers that is.
    count: usize,
}

impl Ledgers {
    /// Reads what has changed in a file. What one has cost that cannot be read is unknown.
    pub(super) fn read(&self, file: &Found) -> Arc<Ledger> {
        let before = nexus_rt::lock(&self.0).files.get(&file.path).cloned();
        let mut ledger = match before {
            Some((known, ledger)) if known == *file => return ledger,
            Some((_, ledger)) => Arc::unwrap_or_clone(ledger),
            None => Ledger::default(),
        };
        if drivers::of(file.agent).reader().count(&mut ledger, file).is_err() {
            ledger.waits_since = None;
            ledger.note(&file.path, file.modified_millis(), None);
            return Arc::new(ledger);
        }
        let (ledger, mut kept) = (Arc::new(ledger), nexus_rt::lock(&self.0));
        if kept.count >= KEPT_MAX {
            *kept = Kept::default();
        }
        let old = kept.files.insert(file.path.clone(), (file.clone(), Arc::clone(&ledger)));
        kept.count += 1 + ledger.answers.len();
        kept.count -= old.map_or(0, |(_, old)| 1 + old.answers.len());
        ledger
    }
}

/// Reads a time of a line, as milliseconds since 1970.
pub(super) fn millis(time: &str) -> Option<u64> {
    time.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok()
}
