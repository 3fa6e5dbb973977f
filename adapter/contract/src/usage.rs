//! The usage of coding agents, as they record it. Unrecorded usage is reported as unknown, and
//! never estimated.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::agents::Usage;
use crate::coding::AgentMachine;
use crate::marks::is_false;

/// `GET` the [`UsageReport`] of all machines, or of `device=`, with `per=` and `days=`.
pub const PATH_USAGE: &str = "/api/coding/usage";
/// `GET` the tokens [`Spent`] on this machine today, and by conversation `id=` since `since=`.
pub const PATH_SPENT: &str = "/api/coding/spent";
/// The default number of days in a report, including today.
pub const DAYS: u32 = 7;
/// The maximum number of days in a report.
pub const DAYS_MAX: u32 = 366;
/// The name of the row for usage whose model is not recorded.
pub const UNKNOWN_MODEL: &str = "unknown";

/// The grouping of a report's rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Grouping {
    /// One row per conversation, across machines.
    #[default]
    Conversation,
    /// One row per machine.
    Machine,
    /// One row per day, in each machine's local time.
    Day,
    /// One row per task that was worked on in the period, with its total usage.
    Task,
    /// One row per model, across machines.
    Model,
}

impl Grouping {
    /// All groupings.
    pub const ALL: [Self; 5] =
        [Self::Conversation, Self::Task, Self::Model, Self::Machine, Self::Day];

    /// Returns the grouping's name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Conversation => "conversation",
            Self::Machine => "machine",
            Self::Day => "day",
            Self::Task => "task",
            Self::Model => "model",
        }
    }
}

impl FromStr for Grouping {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|per| per.as_str().eq_ignore_ascii_case(text));
        found.ok_or("give conversation, task, model, machine or day")
    }
}

/// Tokens and time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Cost {
    /// The tokens, if any are recorded.
    pub usage: Option<Usage>,
    /// For a task, instead of `usage`: the sum of uncached input tokens and output tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sum: Option<u64>,
    /// The duration of the turns, including tools and questions, if it is recorded.
    pub duration_ms: Option<u64>,
    /// True if some work has no recorded tokens.
    #[serde(default, skip_serializing_if = "is_false")]
    pub incomplete: bool,
}

impl Cost {
    /// Returns the column headings for [`Self::cells`].
    #[must_use]
    pub fn headings(per: Grouping) -> &'static [&'static str] {
        if per == Grouping::Task {
            &["Tokens", "Time"]
        } else {
            &["In", "Out", "From cache", "Time"]
        }
    }

    /// Adds another cost.
    pub fn add(&mut self, more: Self) {
        if let Some(usage) = more.usage {
            self.usage.get_or_insert_default().add(usage);
        }
        if let Some(millis) = more.duration_ms {
            self.duration_ms = Some(self.duration_ms.unwrap_or(0).saturating_add(millis));
        }
        self.sum = self.sum.into_iter().chain(more.sum).reduce(u64::saturating_add);
        self.incomplete |= more.incomplete;
    }

    /// Returns the sum of uncached input tokens and output tokens.
    #[must_use]
    pub fn tokens(&self) -> Option<u64> {
        self.usage.map(|usage| uncached(usage).saturating_add(usage.output_tokens)).or(self.sum)
    }

    /// Formats the cost as table cells.
    #[must_use]
    pub fn cells(&self, per: Grouping) -> Vec<String> {
        let unknown = || "unknown".to_owned();
        let least = if self.incomplete { "at least " } else { "" };
        let count = |of: fn(Usage) -> u64| {
            self.usage.map_or_else(unknown, |usage| format!("{least}{}", of(usage)))
        };
        let time = self.duration_ms.map(clock_time);
        if per == Grouping::Task {
            let sum = self.sum.map(|sum| format!("{least}{sum}"));
            return [sum, time].map(|cell| cell.unwrap_or_else(unknown)).into();
        }
        vec![
            count(uncached),
            count(|usage| usage.output_tokens),
            count(|usage| usage.cached_input_tokens),
            time.unwrap_or_else(unknown),
        ]
    }
}

/// The usage of a conversation, a machine or a day.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct UsageRow {
    /// The id of the conversation, the name of the machine or the model, or the date; `others` for
    /// the sum of the conversations beyond the row limit.
    pub name: String,
    /// The title of a conversation.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// The usage.
    #[serde(flatten)]
    pub cost: Cost,
}

/// The usage on all machines that permit the caller to see it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct UsageReport {
    /// The rows: the latest day first, or else the highest usage first.
    pub rows: Vec<UsageRow>,
    /// Their sum.
    pub total: Cost,
    /// The queried machines. The usage of a machine that failed to answer is in no row.
    pub machines: Vec<AgentMachine>,
}

/// Token counts: uncached input tokens plus output tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spent {
    /// The tokens of this machine since its local midnight.
    pub today: u64,
    /// The tokens of the requested conversation, if they are recorded.
    pub conversation: Option<u64>,
}

/// Returns the seconds that every interface shows for a time of work. It rounds up, so that a short
/// piece of work does not look like none.
#[must_use]
pub fn whole_seconds(millis: u64) -> u64 {
    millis.div_ceil(1_000)
}

/// Formats a duration as hours, minutes and seconds: `1:02:03`.
#[must_use]
pub fn clock_time(millis: u64) -> String {
    let seconds = whole_seconds(millis);
    format!("{}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}

fn uncached(usage: Usage) -> u64 {
    usage.input_tokens.saturating_sub(usage.cached_input_tokens)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unrecorded_usage_is_shown_as_unknown() {
        let mut cost = Cost { incomplete: true, ..Cost::default() };
        assert_eq!(cost.cells(Grouping::Day), ["unknown"; 4]);
        let usage = Usage { input_tokens: 9, cached_input_tokens: 7, ..Usage::default() };
        cost.add(Cost { usage: Some(usage), duration_ms: Some(3_723_000), ..Cost::default() });
        assert_eq!(
            cost.cells(Grouping::Day),
            ["at least 2", "at least 0", "at least 7", "1:02:03"]
        );
    }
}
