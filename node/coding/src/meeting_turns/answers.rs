//! Reads a draft or a stance from a structured result, or else from a final message, in which
//! models add remarks and Markdown around it.

use nexus_domain::command::meetings::{Opinion, TurnAnswer};
use nexus_domain::limits::moderation::DRAFT_CHARS_MAX;
use nexus_domain::meetings::{Step, Turn};
use nexus_domain::questions::has_question_mark;
use serde_json::Value;

use crate::schemas::text_in;

/// The characters of Markdown that may surround a keyword.
const MARKUP: [char; 6] = ['*', '_', '#', '`', '"', ' '];
/// Words that may precede a keyword, in this order.
const LEAD_INS: [&str; 5] = ["my ", "stance:", "i ", "revised ", "final "];
/// Words that may follow a keyword.
const OBJECTS: [&str; 5] = ["to ", "the ", "this ", "revised ", "draft"];

/// A member's reasons to do something else than the step asks for.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Leeway {
    /// True if a question in the meeting waits for the member.
    pub(super) was_asked: bool,
    /// True if the member has written the open draft, and so may replace it.
    pub(super) is_author: bool,
}

/// Interprets a member's turn; `None` if it is unclear, which never counts as an endorsement.
pub(super) fn read(
    turn: &Turn,
    Leeway { was_asked, is_author }: Leeway,
    typed: Option<&Value>,
    text: &str,
) -> Option<TurnAnswer> {
    let text = text.trim();
    let step = if turn.is_only_answer { &Step::Positions } else { &turn.step };
    let action = typed.map(|typed| text_in(typed, "action"));
    let answer = match (step, action) {
        (Step::Positions, _) | (_, None) => parse(step, text),
        (Step::Drafting { .. }, Some("draft")) => draft(text),
        (Step::Stances { .. }, Some("draft")) if is_author => draft(text),
        (&Step::Stances { draft }, Some("endorse")) if split("OBJECT", text).is_none() => {
            Some(stance(draft, Opinion::Endorse, text))
        }
        (&Step::Stances { draft }, Some("object")) if !text.is_empty() => {
            Some(stance(draft, Opinion::Object, text))
        }
        _ => None,
    };
    // A member may ask or answer before it takes its turn.
    let asks = text.contains('@') && has_question_mark(text);
    let may_speak = (asks || was_asked) && matches!(action, None | Some("say")) && !text.is_empty();
    answer.or_else(|| may_speak.then(|| TurnAnswer::Message(text.to_owned())))
}

/// Reads the text form of the answer to a step.
fn parse(step: &Step, answer: &str) -> Option<TurnAnswer> {
    let answer = Some(answer.trim()).filter(|answer| !answer.is_empty())?;
    match *step {
        Step::Positions => Some(TurnAnswer::Message(answer.to_owned())),
        Step::Drafting { .. } => draft(split("DRAFT", answer)?.1),
        Step::Stances { draft } => match (split("ENDORSE", answer), split("OBJECT", answer)) {
            // Any words after the keyword may be a condition, or may take it back.
            (Some((reasons, "")), None) => Some(stance(draft, Opinion::Endorse, reasons)),
            (None, Some(("", ""))) => Some(stance(draft, Opinion::Object, answer)),
            (None, Some((before, after))) if !is_denial(after) => {
                Some(stance(draft, Opinion::Object, &format!("{before}\n\n{after}")))
            }
            _ => None,
        },
    }
}

fn draft(text: &str) -> Option<TurnAnswer> {
    let fits = (1..=DRAFT_CHARS_MAX).contains(&text.chars().count());
    fits.then(|| TurnAnswer::Draft(text.to_owned()))
}

fn stance(proposal: u64, opinion: Opinion, note: &str) -> TurnAnswer {
    TurnAnswer::Stance { proposal, opinion, note: note.trim().to_owned() }
}

/// Returns whether the text after a keyword negates it, as in "Object: no".
fn is_denial(note: &str) -> bool {
    let clause = note.split(['.', ',', '\n']).next().unwrap_or_default().trim();
    ["no", "none", "not yet"].iter().any(|word| clause.eq_ignore_ascii_case(word))
}

/// Returns the text before and after the first keyword that begins a line, and is followed by
/// punctuation or by the line's end.
fn split<'a>(keyword: &str, text: &'a str) -> Option<(&'a str, &'a str)> {
    let starts = [0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1));
    starts.filter_map(|start| text.split_at_checked(start)).find_map(|(before, line)| {
        let rest = skip(&OBJECTS, strip(keyword, skip(&LEAD_INS, line))?);
        let rest = match rest.strip_prefix([':', '：', '.', ',', '!', '—', '–']) {
            Some(rest) => rest.trim_start_matches(['*', '_']),
            None if rest.is_empty() || rest.starts_with(['\r', '\n']) => rest,
            None => rest.strip_prefix("- ")?,
        };
        Some((before.trim(), rest.trim()))
    })
}

/// Removes markup and these optional words from the start of a text.
fn skip<'a>(words: &[&str], text: &'a str) -> &'a str {
    words.iter().fold(text.trim_start_matches(MARKUP), |rest, word| {
        strip(word, rest).unwrap_or(rest).trim_start_matches(MARKUP)
    })
}

fn strip<'a>(word: &str, text: &'a str) -> Option<&'a str> {
    let (start, rest) = text.split_at_checked(word.len())?;
    start.eq_ignore_ascii_case(word).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STANCES: Step = Step::Stances { draft: 7 };

    #[test]
    fn stance_is_found_in_every_mix_of_remarks_case_and_markup() {
        let stance = |opinion, note: &str| {
            Some(TurnAnswer::Stance { proposal: 7, opinion, note: note.trim().to_owned() })
        };
        for before in ["", "\n", "Let me look.\r\n\r\n", "Objects are cached. 好\n"] {
            for form in [
                "W: ",
                "**W:** ",
                "**W** — ",
                "**W**\n",
                "## W\r\n",
                "I W. ",
                "`W`: ",
                "W – ",
                "W：",
                "I W the draft. ",
                "**Stance:** W\n",
            ] {
                let text = format!("{before}{}add `/v1`\nfirst\n", form.replace('W', "Object"));
                let note = format!("{}\n\nadd `/v1`\nfirst", before.trim());
                assert_eq!(parse(&STANCES, &text), stance(Opinion::Object, &note), "{text:?}");

                let text = format!("{before}{}", form.replace('W', "ENDORSE"));
                assert_eq!(parse(&STANCES, &text), stance(Opinion::Endorse, before), "{text:?}");
                assert_eq!(parse(&STANCES, &format!("{text}if it has `/v1`")), None, "{text:?}");
            }
        }
    }

    #[test]
    fn unclear_stance_is_not_counted() {
        for text in [
            "I do not endorse.",
            "Endorse? No.",
            "Endorsed by nobody",
            "ENDORSE\nOBJECT: on second thought",
            "> ENDORSE\nis what it wants me to say",
            "Object-oriented is fine",
            "好好好",
            "Endorse: no",
            "Object: none",
            "I endorse the draft, except for point 2, which must change",
            "ENDORSE\n\nBut point 2 must change first.",
            "Endorse - once the tests pass",
            " \n",
        ] {
            assert_eq!(parse(&STANCES, text), None, "{text}");
        }
    }

    #[test]
    fn draft_is_the_text_after_its_keyword() {
        let step = Step::Drafting { by: String::new(), replaces: 0 };
        let draft = parse(&step, "Here it is.\n\n**Revised draft:**\n- REST\n- **JSON**");
        assert_eq!(draft, Some(TurnAnswer::Draft("- REST\n- **JSON**".to_owned())));
        assert_eq!(parse(&step, "I cannot."), None);
    }
}
