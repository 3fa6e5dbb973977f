//! Keeps a turn from ending while its subagents work, or silently while its commands run.

use std::collections::BTreeMap;

use serde_json::Value;

use super::events::text_at;

/// The message for an agent that has ended its turn beside a running command.
const REMINDER: &str = "Background work of yours is still running. It is stopped when you end this \
                        turn, and nothing will wake you. If the result needs that work, wait for \
                        it now with a tool. Then give your whole final answer again, because it \
                        replaces the earlier one.";
/// The message for an agent that has ended its turn without the result of a subagent.
const SUBAGENTS_FINISHED: &str = "Your subagents have finished. Check their work. Then give your \
                                  whole final answer again, because it replaces the earlier one.";
/// The outcomes with which an agent stops before its result, so that no command can matter.
const UNFINISHED_OUTCOMES: [&str; 3] = ["question", "waiting", "gave_up"];
/// The texts of a structured result that a later one keeps if it leaves them empty.
const KEPT_FIELDS: [&str; 2] = ["summary", "commit_message"];
/// The maximum length of a description.
const DESCRIPTION_CHARS_MAX: usize = 120;

/// The kind of work that can outlast a model's answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkKind {
    /// A command, which may be a server that never ends.
    Command,
    /// A subagent, which ends by itself.
    Subagent,
}

/// The next step after the model has ended its turn.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum TurnEnd {
    /// Subagents still work.
    Wait,
    /// The turn continues with this message.
    Continue(&'static str),
    /// The turn is over, and these commands are stopped.
    Over(Vec<String>),
}

/// The commands and subagents of a turn that have not finished.
#[derive(Debug)]
pub(crate) struct BackgroundWork {
    running: BTreeMap<String, (WorkKind, String)>,
    /// An agent may leave a server running on purpose, so it is reminded only once.
    may_remind: bool,
    /// True from the end of a subagent until the model has been told of it.
    has_unreported_result: bool,
    /// The newest structured result since the model last tried to end its turn.
    ending: Option<Value>,
    /// The structured result with which the model last tried to end its turn.
    earlier_ending: Value,
}

impl BackgroundWork {
    pub(crate) fn new(is_task: bool) -> Self {
        Self {
            running: BTreeMap::new(),
            may_remind: is_task,
            has_unreported_result: false,
            ending: None,
            earlier_ending: Value::Null,
        }
    }

    pub(crate) fn start(&mut self, id: &str, kind: WorkKind, description: &str) {
        let words: Vec<_> = description.split_whitespace().collect();
        let description = words.join(" ").chars().take(DESCRIPTION_CHARS_MAX).collect();
        self.running.insert(id.to_owned(), (kind, description));
    }

    pub(crate) fn finish(&mut self, id: &str) {
        let finished = self.running.remove(id);
        self.has_unreported_result |= finished.is_some_and(|(kind, _)| kind == WorkKind::Subagent);
    }

    /// Records that the model gets a new request, which has the results so far.
    pub(crate) fn note_request(&mut self) {
        self.has_unreported_result = false;
    }

    /// Returns a structured result, completed with the texts of the one that it replaces.
    pub(crate) fn complete_ending(&mut self, mut ending: Value) -> Value {
        for name in KEPT_FIELDS {
            if let Some(earlier) = self.earlier_ending.get(name)
                && let Some(field) = ending.get_mut(name)
                && field.as_str().is_some_and(|text| text.trim().is_empty())
            {
                field.clone_from(earlier);
            }
        }

        self.ending = Some(ending.clone());
        ending
    }

    pub(crate) fn at_end_of_turn(&mut self) -> TurnEnd {
        if let Some(ending) = self.ending.take() {
            self.earlier_ending = ending;
        }
        let outcome = text_at(&self.earlier_ending, "/outcome");
        let needs_reminder = !self.running.is_empty() && !UNFINISHED_OUTCOMES.contains(&outcome);

        if self.running.values().any(|(kind, _)| *kind == WorkKind::Subagent) {
            TurnEnd::Wait
        } else if std::mem::take(&mut self.has_unreported_result) {
            TurnEnd::Continue(SUBAGENTS_FINISHED)
        } else if needs_reminder && std::mem::take(&mut self.may_remind) {
            TurnEnd::Continue(REMINDER)
        } else {
            TurnEnd::Over(self.running.values().map(|(_, text)| text.clone()).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn with_server() -> BackgroundWork {
        let mut work = BackgroundWork::new(true);
        work.start("a", WorkKind::Command, "serve");
        work
    }

    #[test]
    fn unfinished_outcome_causes_no_reminder() {
        for outcome in ["question", "waiting", "gave_up"] {
            let mut work = with_server();
            work.complete_ending(json!({"outcome": outcome, "summary": "Include tax?"}));
            assert_eq!(work.at_end_of_turn(), TurnEnd::Over(vec!["serve".to_owned()]), "{outcome}");
        }
    }

    #[test]
    fn result_after_a_reminder_keeps_the_texts_that_it_leaves_empty() {
        let result = |summary: &str, message: &str| -> Value {
            json!({"outcome": "done", "summary": summary, "commit_message": message})
        };
        let mut work = with_server();
        work.complete_ending(result("I will look.", "wip"));
        assert_eq!(work.complete_ending(result("Added.", "")), result("Added.", ""));
        work.complete_ending(result("Added.", "Add a cart"));
        assert_eq!(work.at_end_of_turn(), TurnEnd::Continue(REMINDER));

        assert_eq!(work.complete_ending(result(" ", "")), result("Added.", "Add a cart"));
        assert_eq!(work.complete_ending(result("Tested.", "")), result("Tested.", "Add a cart"));
    }

    #[test]
    fn turn_outlasts_its_subagents_and_names_the_commands_that_it_stops() {
        let mut work = BackgroundWork::new(true);
        work.start("a", WorkKind::Subagent, "write");
        work.start("b", WorkKind::Command, "npm  run\ndev");
        assert_eq!([work.at_end_of_turn(), work.at_end_of_turn()], [TurnEnd::Wait, TurnEnd::Wait]);
        work.finish("a");
        assert_eq!(work.at_end_of_turn(), TurnEnd::Continue(SUBAGENTS_FINISHED));
        assert_eq!(work.at_end_of_turn(), TurnEnd::Continue(REMINDER));
        assert_eq!(work.at_end_of_turn(), TurnEnd::Over(vec!["npm run dev".to_owned()]));
    }

    #[test]
    fn result_that_the_model_has_got_needs_no_further_turn() {
        let mut work = BackgroundWork::new(true);
        work.start("a", WorkKind::Subagent, "write");
        work.finish("a");
        work.note_request();
        assert_eq!(work.at_end_of_turn(), TurnEnd::Over(Vec::new()));
    }
}
