//! The token counts of the model's answers in one session file.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;

use jiff::Timestamp;
use nexus_contract::agents::Usage;
use nexus_contract::usage::Cost;

/// Number of answers kept per file, the newest ones. That is months of uninterrupted work.
const ANSWERS_MAX: usize = 200_000;
/// Number of the latest answers that a line can continue. Lines of concurrent answers alternate.
const CONCURRENT_ANSWERS_MAX: usize = 64;
/// Maximum length of a model's name. A longer one counts as unknown.
const MODEL_BYTES_MAX: usize = 256;

/// One answer of a model.
#[derive(Debug, Clone)]
pub struct Answer {
    /// Identifies the answer across forks of its session.
    pub key: u64,
    /// The time of arrival, in milliseconds since 1970.
    pub at: u64,
    /// The tokens, and the time since the previous answer or message.
    pub cost: Cost,
    /// The model's name, if the file records it.
    pub model: Option<Arc<str>>,
}

/// The answers in a file, and the parser's state between lines.
#[derive(Debug, Clone, Default)]
pub struct Ledger {
    /// The answers, oldest first.
    pub answers: VecDeque<Answer>,
    /// The start of the last turn.
    pub turn_at: u64,
    /// The start of the wait for the next answer.
    pub waits_since: Option<u64>,
    /// The session that this one was forked from.
    pub parent: Option<String>,
    /// For a subagent, the session that started it and is charged for it.
    pub part_of: Option<String>,
    /// The turn or session within which running totals identify an answer.
    pub(crate) scope: String,
    /// The latest running total.
    pub(crate) total: Option<Usage>,
    /// True if the file has a record for each answer, which makes the totals redundant.
    pub(crate) is_itemized: bool,
    /// The model of the next answer.
    model: Option<Arc<str>>,
}

impl Ledger {
    /// Records the start of a turn.
    pub fn begin_turn(&mut self, at: u64) {
        self.turn_at = at;
        self.waits_since = Some(at);
    }

    /// Sets the model of the following answers. An empty name changes nothing.
    pub fn set_model(&mut self, name: &str) {
        if !name.is_empty() && self.model.as_deref() != Some(name) {
            self.model = (name.len() <= MODEL_BYTES_MAX).then(|| name.into());
        }
    }

    /// Records an answer. If it spans several lines with one id, the last count wins. After
    /// another answer, a line without more output tokens is a repetition, and is ignored.
    pub fn record(&mut self, id: impl Hash, at: u64, usage: Option<Usage>) {
        let mut hasher = DefaultHasher::new();
        id.hash(&mut hasher);
        let key = hasher.finish();
        let mut recent = self.answers.iter().enumerate().rev().take(CONCURRENT_ANSWERS_MAX);
        let earlier = recent.find(|(_, it)| it.key == key).map(|(index, it)| (index, it.cost));
        if let Some((index, known)) = earlier
            && index + 1 < self.answers.len()
            && usage.map(|it| it.output_tokens) <= known.usage.map(|it| it.output_tokens)
        {
            return;
        }
        let duration_ms = self.waits_since.replace(at).map(|since| at.saturating_sub(since));
        let mut cost = Cost { usage, sum: None, duration_ms, incomplete: usage.is_none() };
        if let Some(begun) = earlier.and_then(|(index, _)| self.answers.remove(index)) {
            cost.add(Cost { duration_ms: begun.cost.duration_ms, ..Cost::default() });
        }
        if self.answers.len() >= ANSWERS_MAX {
            self.answers.pop_front();
        }
        self.answers.push_back(Answer { key, at, cost, model: self.model.clone() });
    }

    /// Parses an RFC 3339 time into milliseconds since 1970.
    pub(crate) fn millis(time: &str) -> Option<u64> {
        time.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok()
    }
}
