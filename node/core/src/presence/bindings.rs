//! Maps tool uses to conversations, and tracks the instances that recently had a conversation.
//!
//! Claude Code sends a tool use id with each call, and its hook reports that id and the
//! conversation just before. If an instance recently had a conversation and its call has none, the
//! hook was probably late, so the call must not be attributed to the instance.

use std::collections::{BTreeMap, VecDeque};

/// The lifetime of a binding before the tool runs. A permission prompt may stay open for hours.
const BINDING_TTL_MILLIS: u64 = 24 * 60 * 60 * 1_000;
/// The lifetime of a binding after the tool has run, which covers retries of the call.
const FINISHED_TTL_MILLIS: u64 = 5 * 60 * 1_000;
/// The time for which an instance is expected to have a conversation again.
const IDENTIFIED_TTL_MILLIS: u64 = 30 * 60 * 1_000;
/// The maximum number of bindings: an hour of fifty busy conversations. The oldest is evicted.
pub(super) const BINDINGS_MAX: usize = 16_384;
/// The maximum number of instances. The oldest is evicted.
pub(super) const INSTANCES_MAX: usize = 4_096;

/// A tool use id and its process, which is empty if unknown. Some models number their tool uses
/// from zero, so ids can repeat across processes.
type ToolUseKey = (String, String);

/// The binding of one tool use.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Binding {
    /// The conversation.
    id: String,
    /// The time of the hook's report, or of the tool's completion.
    at: u64,
    /// Set once the tool has run.
    is_done: bool,
}

impl Binding {
    /// Returns whether the binding has expired. A time in the future is from before a reboot.
    fn is_expired(&self, now: u64) -> bool {
        let max = if self.is_done { FINISHED_TTL_MILLIS } else { BINDING_TTL_MILLIS };
        now.checked_sub(self.at).is_none_or(|age| age >= max)
    }
}

/// The bindings that this node knows. Times are in milliseconds since the machine booted.
#[derive(Debug, Default)]
pub(super) struct Bindings {
    bound: BTreeMap<ToolUseKey, Binding>,
    /// The uses, oldest first.
    order: VecDeque<ToolUseKey>,
    identified: BTreeMap<String, u64>,
}

impl Bindings {
    /// Binds a tool use to a conversation, replacing any earlier binding.
    pub(super) fn bind(&mut self, tool_use: &str, process: Option<&str>, id: &str, now: u64) {
        while let Some(oldest) = self.order.front() {
            let expired = self.bound.get(oldest).is_none_or(|bound| bound.is_expired(now));
            if !expired && self.order.len() < BINDINGS_MAX {
                break;
            }
            if let Some(oldest) = self.order.pop_front() {
                self.bound.remove(&oldest);
            }
        }

        let key = (tool_use.to_owned(), process.unwrap_or_default().to_owned());
        let binding = Binding { id: id.to_owned(), at: now, is_done: false };
        if self.bound.insert(key.clone(), binding).is_none() {
            self.order.push_back(key);
        }
    }

    /// Notes that a tool has run.
    pub(super) fn finish(&mut self, tool_use: &str, process: Option<&str>, now: u64) {
        let key = (tool_use.to_owned(), process.unwrap_or_default().to_owned());
        if let Some(bound) = self.bound.get_mut(&key) {
            bound.at = now;
            bound.is_done = true;
        }
    }

    /// Returns the conversation that a tool use belongs to. `process` is the caller's client
    /// process, if the call names it.
    pub(super) fn conversation_of(
        &self,
        tool_use: &str,
        process: Option<&str>,
        now: u64,
    ) -> Option<&str> {
        let uses = self.bound.range((tool_use.to_owned(), String::new())..);
        let uses = uses.take_while(|((id, _), _)| id == tool_use);
        let fits = |of: &str| of.is_empty() || process.is_none_or(|process| process == of);
        let alive = uses.filter(|((_, of), bound)| fits(of) && !bound.is_expired(now));
        alive.max_by_key(|(_, bound)| bound.at).map(|(_, bound)| bound.id.as_str())
    }

    /// Records that an instance made a call from a conversation.
    pub(super) fn note_identified(&mut self, instance: &str, now: u64) {
        if self.identified.len() >= INSTANCES_MAX && !self.identified.contains_key(instance) {
            let oldest = self.identified.iter().min_by_key(|(_, at)| **at);
            if let Some(oldest) = oldest.map(|(instance, _)| instance.clone()) {
                self.identified.remove(&oldest);
            }
        }
        self.identified.insert(instance.to_owned(), now);
    }

    /// Returns whether an instance had a conversation recently.
    pub(super) fn was_identified(&self, instance: &str, now: u64) -> bool {
        let age = self.identified.get(instance).and_then(|at| now.checked_sub(*at));
        age.is_some_and(|age| age < IDENTIFIED_TTL_MILLIS)
    }

    /// Returns the newest `uses_max` uses, oldest first, and all instances.
    pub(super) fn to_saved(&self, uses_max: usize) -> SavedBindings {
        let skipped = self.order.len().saturating_sub(uses_max);
        let uses = self.order.iter().skip(skipped).filter_map(|key| {
            let Binding { id, at, is_done } = self.bound.get(key)?.clone();
            let (tool_use, process) = key.clone();
            Some(SavedUse { tool_use, process, id, at, is_done })
        });
        let identified = self.identified.iter().map(|(instance, at)| (instance.clone(), *at));
        SavedBindings { bound: Vec::new(), uses: uses.collect(), identified: identified.collect() }
    }

    /// Restores the bindings that were saved before a restart.
    pub(super) fn restore(saved: SavedBindings) -> Self {
        let mut bindings = Self::default();
        for (tool_use, id, at) in saved.bound {
            bindings.bind(&tool_use, None, &id, at);
        }
        for SavedUse { tool_use, process, id, at, is_done } in saved.uses {
            let process = Some(process.as_str());
            bindings.bind(&tool_use, process, &id, at);
            if is_done {
                bindings.finish(&tool_use, process, at);
            }
        }
        for (instance, at) in saved.identified {
            bindings.note_identified(&instance, at);
        }
        bindings
    }
}

/// The bindings as they are saved for a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct SavedBindings {
    /// Uses with their conversation and time, as earlier versions saved them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    bound: Vec<(String, String, u64)>,
    #[serde(default)]
    uses: Vec<SavedUse>,
    /// Instances with their time.
    identified: Vec<(String, u64)>,
}

/// A saved binding.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct SavedUse {
    tool_use: String,
    process: String,
    id: String,
    at: u64,
    is_done: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binding_lasts_a_day_or_five_minutes_after_use() {
        let mut bindings = Bindings::default();
        assert_eq!(bindings.conversation_of("t-1", None, 0), None);
        bindings.bind("t-1", None, "claude:a", 1_000);
        bindings.bind("t-1", None, "claude:b", 2_000);
        let end = 2_000 + BINDING_TTL_MILLIS;
        assert_eq!(bindings.conversation_of("t-1", None, end - 1), Some("claude:b"), "the newest");
        assert_eq!(bindings.conversation_of("t-1", None, end), None);
        assert_eq!(bindings.conversation_of("t-1", None, 1_999), None, "bound before a reboot");
        bindings.bind("t-1", None, "claude:a", end);
        bindings.finish("t-1", None, end + 9);
        let done = end + 9 + FINISHED_TTL_MILLIS;
        assert_eq!(bindings.conversation_of("t-1", None, done - 1), Some("claude:a"));
        assert_eq!(bindings.conversation_of("t-1", None, done), None);
    }

    #[test]
    fn bindings_are_separate_for_each_process() {
        let mut bindings = Bindings::default();
        bindings.bind("call_0", Some("p/1/1"), "claude:a", 1);
        bindings.bind("call_0", Some("p/2/1"), "claude:b", 2);
        let of = |process| bindings.conversation_of("call_0", process, 9);
        assert_eq!((of(Some("p/1/1")), of(Some("p/2/1"))), (Some("claude:a"), Some("claude:b")));
        assert_eq!((of(Some("p/3/1")), of(None)), (None, Some("claude:b")));
    }

    #[test]
    fn oldest_bindings_are_evicted() {
        let mut bindings = Bindings::default();
        for number in 0..=BINDINGS_MAX {
            bindings.bind(&number.to_string(), None, "claude:a", 0);
        }
        assert_eq!((bindings.order.len(), bindings.bound.len()), (BINDINGS_MAX, BINDINGS_MAX));
        assert_eq!(bindings.conversation_of("0", None, 0), None);
        assert_eq!(bindings.conversation_of("1", None, 0), Some("claude:a"));
        bindings.bind("new", None, "claude:b", BINDING_TTL_MILLIS);
        assert_eq!((bindings.order.len(), bindings.bound.len()), (1, 1));
    }

    #[test]
    fn instance_expects_a_conversation_for_thirty_minutes() {
        let mut bindings = Bindings::default();
        assert!(!bindings.was_identified("mcp-a", 0));
        bindings.note_identified("mcp-a", 5);
        assert!(bindings.was_identified("mcp-a", 5) && !bindings.was_identified("mcp-b", 5));
        assert!(bindings.was_identified("mcp-a", 4 + IDENTIFIED_TTL_MILLIS));
        assert!(!bindings.was_identified("mcp-a", 5 + IDENTIFIED_TTL_MILLIS));
        for number in 0..INSTANCES_MAX {
            bindings.note_identified(&number.to_string(), 10);
        }
        assert!(!bindings.was_identified("mcp-a", 10) && bindings.was_identified("0", 10));
    }

    #[test]
    fn newest_bindings_are_saved() {
        let mut bindings = Bindings::default();
        for number in 0..5 {
            bindings.bind(&number.to_string(), None, "claude:a", number);
        }
        bindings.finish("4", None, 5);
        bindings.note_identified("mcp-a", 3);
        let after = Bindings::restore(bindings.to_saved(2));
        let of = |tool_use| after.conversation_of(tool_use, None, 9);
        assert_eq!((of("2"), of("3")), (None, Some("claude:a")));
        assert!(after.was_identified("mcp-a", 9));
        assert_eq!(after.to_saved(9), bindings.to_saved(2));
    }

    #[test]
    fn reads_the_earlier_saved_format() {
        let saved = r#"{"bound": [["toolu_1", "claude:a", 7]], "identified": [["mcp-a", 7]]}"#;
        let bindings = Bindings::restore(serde_json::from_str(saved).unwrap());
        assert_eq!(bindings.conversation_of("toolu_1", Some("p/1/1"), 8), Some("claude:a"));
        assert!(bindings.was_identified("mcp-a", 8));
    }
}
