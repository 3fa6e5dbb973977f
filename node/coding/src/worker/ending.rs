//! The end of a task's turn, from its structured result or else from its last message.

use nexus_contract::agents::Run;
use nexus_domain::tasks::{Outcome, Shortfall};

use crate::schemas::text_in;

/// The start of the line with which an agent chooses its commit message.
pub(crate) const COMMIT_MESSAGE: &str = "Commit message:";

const PARTIAL: &str = "The agent says that it has done only a part of the task.";
const UNCLEAR: &str =
    "The agent did not clearly say that it has finished, so the work may be incomplete.";

/// The outcome that an agent states.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    Done,
    Partial,
    Question,
    Waiting,
    GaveUp,
}

/// The end of a turn.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Ending {
    /// The outcome; `None` if it is missing or contradicts itself.
    pub(crate) claim: Option<Claim>,
    /// The final message, without a line that only names the outcome.
    pub(crate) words: String,
    pub(crate) commit_message: Option<String>,
    /// Sentences for the reviewer.
    pub(crate) warnings: Vec<String>,
    /// The person who has edited the files after the agent's last turn.
    pub(crate) editor: Option<String>,
}

impl Ending {
    /// Reads the end of a finished run.
    pub(crate) fn of(run: &Run) -> Self {
        let mut ending = Self::of_text(run.answer());
        if let Some(typed) = &run.ending {
            let claim = claim_of(text_in(typed, "outcome")).map(|(claim, _)| claim);
            let stated = stated_claims(run.answer());
            ending.claim = claim.filter(|claim| stated.iter().all(|other| other == claim));
            if ending.claim.is_none() {
                let outcome = text_in(typed, "outcome");
                ending.words = format!("{}\nOutcome: {outcome}", run.answer().trim());
            }
            let message = Some(text_in(typed, "commit_message").trim()).filter(|it| !it.is_empty());
            ending.commit_message = message.map(str::to_owned).or(ending.commit_message);
        }
        ending.warnings.extend(
            run.stopped_work.iter().map(|it| format!("nexus stopped a background command: {it}")),
        );
        ending
    }

    /// Reads a final message.
    pub(crate) fn of_text(text: &str) -> Self {
        let claims = stated_claims(text);
        let claim = claims.first().copied().filter(|first| claims.iter().all(|it| it == first));
        let mut is_code = false;
        let kept = text.lines().filter_map(|line| {
            is_code ^= line.matches("```").count() % 2 == 1;
            // Contradictory outcomes stay, so that people see them.
            if is_code || claim.is_none() {
                return Some(line);
            }
            match outcome_in(line) {
                Some(Statement { before, has_reason: false, .. }) => {
                    Some(before.trim_end_matches(is_markup)).filter(|rest| !rest.is_empty())
                }
                Some(_) | None => Some(line),
            }
        });
        Self {
            claim,
            words: Vec::from_iter(kept).join("\n").trim().to_owned(),
            commit_message: commit_message(text),
            ..Self::default()
        }
    }

    /// Takes work that a person has directed as done, unless its agent says otherwise.
    pub(crate) fn directed(self) -> Self {
        let asks = self.claim.is_none() && self.ends_with_question();
        Self { claim: self.claim.or((!asks).then_some(Claim::Done)), ..self }
    }

    /// Replaces an ending with the one that was asked to clarify it, which may be only an outcome.
    pub(crate) fn clarified_by(self, second: Self) -> Self {
        let words = if second.words.is_empty() { self.words } else { second.words };
        let mut warnings = [self.warnings, second.warnings].concat();
        warnings.dedup();
        let commit_message = second.commit_message.or(self.commit_message);
        Self { claim: second.claim, words, commit_message, warnings, editor: self.editor }
    }

    /// Returns the outcome of a submission, and the reason why it may be unfinished.
    pub(crate) fn judge(&self, has_changes: bool) -> (Outcome, Option<Shortfall>) {
        let work = if has_changes { Outcome::Result } else { Outcome::Answer };
        match self.claim {
            Some(Claim::Done) => (work, None),
            Some(Claim::Partial) => (work, Some(Shortfall::Partial)),
            Some(Claim::Question | Claim::Waiting) => (Outcome::Question, None),
            Some(Claim::GaveUp) => (Outcome::GaveUp, None),
            None if !has_changes && self.ends_with_question() => (Outcome::Question, None),
            None => (work, Some(Shortfall::Unclear)),
        }
    }

    /// Returns the warnings for the reviewer of a submission.
    pub(crate) fn all_warnings(&self, shortfall: Option<Shortfall>) -> Vec<String> {
        let mut all = Vec::from_iter(shortfall.map(|shortfall| match shortfall {
            Shortfall::Partial => PARTIAL.to_owned(),
            Shortfall::Unclear => UNCLEAR.to_owned(),
        }));
        if shortfall == Some(Shortfall::Unclear) && self.ends_with_question() {
            let question = self.words.lines().next_back().unwrap_or_default();
            all.push(format!("The agent ends with a question: {question}"));
        }
        all.extend(self.warnings.iter().cloned());
        all
    }

    /// Returns what the task's history has to say of a submission, which it credits to the agent.
    pub(crate) fn history_note(&self, shortfall: Option<Shortfall>) -> Option<String> {
        match (&self.editor, shortfall) {
            (Some(name), _) => Some(format!("{name} made the last changes by hand.")),
            (None, Some(Shortfall::Partial)) => Some("The work is partly done.".to_owned()),
            (None, Some(Shortfall::Unclear)) => Some("The work may be unfinished.".to_owned()),
            (None, None) => None,
        }
    }

    /// Returns whether an agent says that nobody needs to read its answer. The words must stand
    /// alone: after "Nothing to report for npm", a finding may follow.
    pub(crate) fn is_idle(&self) -> bool {
        let words = self.words.trim_start_matches(|letter: char| !letter.is_alphanumeric());
        let opening = words.split(['.', ':', '。', '：', '\n']).next().unwrap_or_default();
        let opening = opening.trim_end_matches(is_markup).to_lowercase();
        self.claim == Some(Claim::Done)
            && ["nothing to report", "nothing to do"].contains(&opening.as_str())
            && !self.ends_with_question()
    }

    pub(crate) fn ends_with_question(&self) -> bool {
        self.words.trim_end_matches(is_markup).ends_with(['?', '？'])
    }
}

/// Returns the sentence for a submission that is neither a result nor an answer.
pub(crate) fn unfinished_sentence(outcome: Outcome) -> Option<&'static str> {
    match outcome {
        Outcome::Result | Outcome::Answer => None,
        Outcome::Question => Some("The agent has a question."),
        Outcome::GaveUp => Some("The agent gave up."),
    }
}

/// An outcome in a line.
struct Statement<'a> {
    claim: Claim,
    /// The sentences before it in the line.
    before: &'a str,
    /// True if further words follow it.
    has_reason: bool,
}

fn is_markup(letter: char) -> bool {
    letter.is_whitespace() || "*_#`".contains(letter)
}

fn letters(text: &str) -> String {
    text.to_lowercase().replace(|letter: char| !letter.is_alphanumeric(), "")
}

/// Returns the outcomes that a text states outside code blocks.
fn stated_claims(text: &str) -> Vec<Claim> {
    let prose = text.split("```").step_by(2).flat_map(str::lines);
    prose.filter_map(outcome_in).map(|statement| statement.claim).collect()
}

/// Finds "Outcome: …" at the start of a line, or after the end of a sentence.
fn outcome_in(line: &str) -> Option<Statement<'_>> {
    let at = line.to_ascii_lowercase().rfind("outcome")?;
    let (before, rest) = line.split_at(at);
    let lead = before.trim_end_matches(is_markup);
    let is_own_sentence = lead.trim_start_matches(|it| is_markup(it) || it == '-').is_empty()
        || lead.ends_with(['.', '?', '!', '。', '？', '！']);
    let (_, value) =
        rest.split_once([':', '：']).filter(|(label, _)| letters(label) == "outcome")?;
    if !is_own_sentence {
        return None;
    }
    let (claim, has_reason) = claim_of(value)?;
    let before = if letters(lead).is_empty() { "" } else { before };
    Some(Statement { claim, before, has_reason })
}

/// Reads an outcome's name, and whether further words follow. "Done" with a reservation is unclear.
fn claim_of(value: &str) -> Option<(Claim, bool)> {
    let all = letters(value);
    if let Some(reason) = all.strip_prefix("gaveup").or_else(|| all.strip_prefix("giveup")) {
        return Some((Claim::GaveUp, !reason.is_empty()));
    }
    let first = letters(value.split([',', '.', ':', ';', '(', '-', '–', '—']).next()?);
    let claim = match first.as_str() {
        "done" | "result" if first == all => Claim::Done,
        "partial" => Claim::Partial,
        "question" => Claim::Question,
        "waiting" => Claim::Waiting,
        _ => return None,
    };
    Some((claim, first != all))
}

/// Returns the last commit message that an agent has given, without Markdown around it.
fn commit_message(answer: &str) -> Option<String> {
    let is_markup = |letter: char| letter.is_whitespace() || letter == '*';
    let block = answer.rsplit_once(COMMIT_MESSAGE)?.1.trim_start_matches(is_markup);
    if let Some((_language, text)) = block.strip_prefix("```").and_then(|it| it.split_once('\n')) {
        return Some(text.split("```").next()?.trim().to_owned()).filter(|it| !it.is_empty());
    }
    let lines = Vec::from_iter(answer.lines());
    let (at, label_line) = lines.iter().enumerate().rev().find_map(|(at, line)| {
        Some((at, unquoted(line.trim_matches(is_markup)).strip_prefix(COMMIT_MESSAGE)?))
    })?;
    let later = lines.into_iter().skip(at + 1).take_while(|line| outcome_in(line).is_none());
    let mut lines =
        [label_line].into_iter().chain(later).skip_while(|line| line.chars().all(is_markup));
    let subject = unquoted(lines.next()?.trim_matches(is_markup));
    // As in git, a body follows an empty line. A line directly below is part of the answer.
    let has_body = lines.next().is_some_and(|line| line.trim().is_empty());
    let body = if has_body { Vec::from_iter(lines).join("\n") } else { String::new() };
    Some(format!("{subject}\n\n{}", body.trim()).trim().to_owned()).filter(|it| !it.is_empty())
}

/// Removes the backticks or quotation marks that enclose a whole text.
fn unquoted(text: &str) -> &str {
    let inside = |quote: char| {
        text.strip_prefix(quote)?.strip_suffix(quote).filter(|inside| !inside.contains(quote))
    };
    inside('`').or_else(|| inside('"')).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_is_idle_only_if_it_begins_with_that_statement_alone() {
        for (text, expected) in [
            ("**Nothing to report.** I checked 12 packages.\nOutcome: done", true),
            ("Nothing to do: all are current.\nOutcome: done", true),
            ("Nothing to report for npm. CRITICAL: pip has a hole.\nOutcome: done", false),
            ("CRITICAL: pip has a hole. Nothing to report for npm.\nOutcome: done", false),
            ("Nothing to report.\nOutcome: partial", false),
        ] {
            assert_eq!(Ending::of_text(text).is_idle(), expected, "{text}");
        }
    }

    #[test]
    fn outcome_is_read_in_any_markup_and_line_ending() {
        let names = [
            ("done", Claim::Done),
            ("Partial", Claim::Partial),
            ("QUESTION", Claim::Question),
            ("waiting", Claim::Waiting),
            ("gave up", Claim::GaveUp),
            ("gave_up", Claim::GaveUp),
        ];
        for form in
            ["Outcome: X", "**OUTCOME:** X.", " `outcome:X`\r\n", "**Outcome**: X", "Outcome：X"]
        {
            for separator in ["\n", "\r\n\r\n", " "] {
                for (name, claim) in names {
                    let text = format!("Net?{separator}{}", form.replace('X', name));
                    let ending = Ending::of_text(&text);
                    assert_eq!((ending.claim, &*ending.words), (Some(claim), "Net?"), "{text:?}");
                }
            }
        }
    }

    #[test]
    fn line_with_a_reason_stays_in_the_message() {
        for (line, claim) in [
            ("Outcome: gave-up because no key exists", Claim::GaveUp),
            ("**Outcome:** question (see above)", Claim::Question),
        ] {
            let ending = Ending::of_text(line);
            assert_eq!((ending.claim, &*ending.words), (Some(claim), line));
        }
    }

    #[test]
    fn missing_cut_foreign_or_contradictory_ending_is_never_done() {
        for text in [
            "",
            "Now I'll write the second half.",
            "Outcome: do",
            "结果：完成",
            "Ergebnis: fertig",
            "Outcome: done\nOutcome: question",
            "Outcome: done, except for the tests",
            "I cannot say \"Outcome: done\" yet.",
            "```\nOutcome: done\n```",
            "> Outcome: done",
            "Outcome: question marks are escaped",
            r#"{"outcome": "done", "summary": "I wro"#,
        ] {
            assert_eq!(Ending::of_text(text).claim, None, "{text}");
        }
    }

    #[test]
    fn clarification_keeps_the_first_message() {
        let first = Ending::of_text("I added the cart.\nCommit message: Add a cart");
        let both = first.clone().clarified_by(Ending::of_text("Outcome: done"));
        assert_eq!(both, Ending { claim: Some(Claim::Done), ..first });
    }

    #[test]
    fn commit_message_in_a_code_block_keeps_its_body() {
        let answer = "**Commit message:**\n```text\nAdd a cart\n\nIt sums.\n```\nDone.";
        assert_eq!(commit_message(answer).unwrap(), "Add a cart\n\nIt sums.");
    }

    #[test]
    fn commit_message_without_a_code_block_keeps_its_body_and_trailers() {
        let message = "feat!: use cents\n\nIt sums.\n\nBREAKING CHANGE: no floats";
        for label in ["Commit message: ", "**Commit message:**\n", "Commit message:\r\n\r\n"] {
            let answer = format!("All is written.\n{label}{message}\n\nOutcome: done\n");
            assert_eq!(commit_message(&answer).unwrap(), message, "{label}");
        }
    }

    #[test]
    fn last_commit_message_of_an_answer_counts() {
        for line in [
            "Commit message: feat: add a cart",
            "**Commit message:** `feat: add a cart`",
            "`Commit message: feat: add a cart`",
            "  Commit message: \"feat: add a cart\" ",
        ] {
            let answer = format!("Commit message: earlier\n{line}\nThe tests pass.");
            assert_eq!(commit_message(&answer).unwrap(), "feat: add a cart", "{line}");
        }
        assert_eq!(commit_message("Commit message: `a` calls `b`").unwrap(), "`a` calls `b`");
        assert_eq!(commit_message("I chose no Commit message: sorry"), None);
        assert_eq!(commit_message("Commit message:"), None);
    }
}
