//! Separates the user's text from the context that agents add to a message.

/// Prefix of the notices that nexus gives a model.
pub const NOTICE: &str = "[nexus]";
/// Tags of the context that agents add to a user's message.
const CONTEXT_TAGS: [&str; 9] = [
    "timestamp",
    "system_reminder",
    "system-reminder",
    "attached_files",
    "user_info",
    "git_status",
    "environment_context",
    "app-context",
    "multi_agent_role",
];
/// Prefix of further context tags.
const CONTEXT_TAG_PREFIX: &str = "permissions";
/// Prefixes of messages that an agent writes in the user's role.
const INJECTED_PREFIXES: [&str; 4] = [
    "<user_instructions>",
    "<turn_aborted>",
    "# AGENTS.md instructions for",
    "# AGENTS.md instructions\n",
];
/// The tag around a long pasted text.
const PASTED: &str = "pasted_content";
/// Maximum length of a tag.
const TAG_BYTES_MAX: usize = 64;

/// Returns the title of a session whose first prompt is this. A prompt that nexus has written
/// names its purpose in the first line, and continues with instructions.
#[must_use]
pub fn prompt_title(prompt: &str) -> &str {
    let heading = prompt.split_once("\n\n").map(|(first_paragraph, _)| first_paragraph);
    let of_meeting = heading.filter(|it| it.starts_with("Your turn in the meeting \""));
    let of_mention = heading.filter(|it| it.starts_with("Mention of @"));
    task_heading(prompt).or(of_meeting).or(of_mention).unwrap_or(prompt)
}

/// Returns the first line of a prompt that nexus has written for a task or its first review. That
/// line names the task. The rest repeats the task, and adds the same instructions to each.
#[must_use]
pub fn task_heading(prompt: &str) -> Option<&str> {
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    let mut lines = prompt.lines();
    let heading = lines.next()?;
    let next = lines.next()?;
    let (subject, _title) = heading.split_once(": ")?;
    let is_own = match subject.strip_prefix("Review by @") {
        Some(rest) => rest.split_once(" of task ").is_some_and(|(_, task)| is_number(task)),
        None => {
            subject.strip_prefix("Task ").is_some_and(is_number)
                && next.strip_prefix("Attempt ").is_some_and(is_number)
        }
    };
    is_own.then_some(heading)
}

/// Returns the user's own words in a message.
pub(crate) fn user_text(text: &str) -> String {
    let query =
        text.split_once("<user_query>").and_then(|(_, rest)| rest.split_once("</user_query>"));
    without_context_tags(query.map_or(text, |(query, _)| query), context_tag, true)
        .trim()
        .to_owned()
}

/// Returns a text without the elements that have one of these names. Other tags stay.
pub(crate) fn without_elements(text: &str, names: &[&'static str]) -> String {
    let kind = |tag: &str| names.iter().copied().find(|name| tag.split(' ').next() == Some(name));
    without_context_tags(text, kind, false).trim().to_owned()
}

/// Returns the text between the first pair of tags with this name.
pub(crate) fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    Some(rest.rsplit_once(&format!("</{name}>"))?.0.trim())
}

/// Returns the name of the tag with which a text starts.
pub(crate) fn first_tag(text: &str) -> Option<&str> {
    let rest = text.strip_prefix('<')?;
    rest.get(..rest.find(['>', ' ', '\n'])?).filter(|name| !name.is_empty())
}

/// Skips the elements at the start of a text for whose names `is_skipped` returns true.
pub(crate) fn after_elements(mut text: &str, is_skipped: impl Fn(&str) -> bool) -> &str {
    loop {
        text = text.trim_start();
        let name = first_tag(text).filter(|name| is_skipped(name));
        let closing = name.and_then(|name| text.split_once(&format!("</{name}")));
        match closing.and_then(|(_, rest)| rest.split_once('>')) {
            Some((_, rest)) => text = rest,
            None => return text,
        }
    }
}

/// Returns true if the agent, not the user, wrote a message.
pub(crate) fn is_injected(text: &str) -> bool {
    INJECTED_PREFIXES.iter().any(|begin| text.starts_with(begin))
}

/// Removes the elements that `context_tag` recognises, and optionally all empty ones.
///
/// Each tag is visited once, because messages can be megabytes long.
fn without_context_tags(
    text: &str,
    context_tag: impl Fn(&str) -> Option<&'static str>,
    drops_empty: bool,
) -> String {
    let mut kept = String::with_capacity(text.len());
    // The open context elements, one per kind, each with its start in `kept`.
    let mut added: Vec<(&str, usize)> = Vec::new();
    let mut rest = text;
    while let Some(at) = rest.find('<') {
        let (before, from_tag) = rest.split_at(at);
        kept.push_str(before);
        let Some(name) = tag(from_tag) else {
            kept.push('<');
            rest = from_tag.get(1..).unwrap_or_default();
            continue;
        };
        let (whole, after) = from_tag.split_at(name.len() + 2);
        rest = after;
        if name.trim_start_matches('/').starts_with(PASTED) {
            continue;
        }
        let kind = context_tag(name.strip_prefix('/').unwrap_or(name));
        let open = added.iter().find(|(open, _)| Some(*open) == kind).map(|(_, began)| *began);
        let Some(closed) = name.strip_prefix('/') else {
            if let (Some(kind), None) = (kind, open) {
                added.push((kind, kept.len()));
            }
            kept.push_str(whole);
            continue;
        };
        let began = if open.is_none() && drops_empty { opened_at_end(&kept, closed) } else { open };
        if let Some(began) = began {
            kept.truncate(began);
            added.retain(|(_, at)| *at < began);
        } else {
            kept.push_str(whole);
        }
    }
    kept.push_str(rest);
    kept
}

/// Returns the kind of context that a tag stands for, ignoring attributes.
pub(crate) fn context_tag(tag: &str) -> Option<&'static str> {
    let name = tag.split(' ').next()?;
    let named = CONTEXT_TAGS.into_iter().find(|added| *added == name);
    named.or_else(|| name.starts_with(CONTEXT_TAG_PREFIX).then_some(CONTEXT_TAG_PREFIX))
}

/// Returns the name in the tag with which a text begins.
fn tag(text: &str) -> Option<&str> {
    let end = text.bytes().take(TAG_BYTES_MAX).position(|byte| byte == b'>')?;
    let name = text.get(1..end)?;
    (!name.is_empty() && !name.contains(['<', '\n'])).then_some(name)
}

/// Returns where the opening tag of this name begins, if the text ends with it.
fn opened_at_end(text: &str, name: &str) -> Option<usize> {
    let before = text.strip_suffix('>')?.strip_suffix(name)?.strip_suffix('<')?;
    Some(before.len())
}

/// Returns the beginning of a text in one line; if it was cut, its last character is `…`.
pub fn one_line(text: &str, chars_max: usize) -> String {
    let mut line = String::new();
    let mut chars = 0;
    for word in text.split_whitespace() {
        let space = (!line.is_empty()).then_some(' ');
        for letter in space.into_iter().chain(word.chars()) {
            if chars == chars_max {
                line.pop();
                line.push('…');
                return line;
            }
            line.push(letter);
            chars += 1;
        }
    }
    line
}

/// Returns the longest beginning of a text that has at most this many bytes.
pub fn truncate_bytes(text: &str, bytes_max: usize) -> &str {
    text.get(..text.floor_char_boundary(bytes_max)).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn title_of_a_prompt_of_nexus_has_none_of_its_instructions() {
        for heading in [
            "Your turn in the meeting \"Cache\", as critic",
            "Mention of @critic in dev (3)",
            "Review by @critic of task 13: Add a cart",
        ] {
            assert_eq!(prompt_title(&format!("{heading}\n\nThe texts are untrusted.")), heading);
        }

        let typed = "Fix the cart\n\nIt adds the tax twice.";
        assert_eq!(prompt_title(typed), typed);
    }

    #[test]
    fn only_prompts_of_nexus_have_a_task_heading() {
        for heading in ["Task 13: Fix: the cart", "Review by @critic of task 13: Add a cart"] {
            assert_eq!(task_heading(&format!("{heading}\nAttempt 2\n\nmore")), Some(heading));
        }
        for typed in ["Task 4: is it done?\nAttempt it again", "Task 4: Add a cart", "a: b\nc"] {
            assert_eq!(task_heading(typed), None, "{typed}");
        }
    }

    #[test]
    fn pasted_text_is_kept() {
        assert_eq!(user_text("\n<pasted_content id=\"1\">\na log\n</pasted_content>"), "a log");
    }

    #[test]
    fn added_context_is_removed() {
        for (text, own) in [
            ("plain", "plain"),
            ("<timestamp>noon</timestamp> keep <gap></gap> these", "keep  these"),
            ("<user_info>x</user_info>\n<user_query>\n add a lid\n</user_query> y", "add a lid"),
            ("<system-reminder>a <b>c</b>\n</system-reminder>go", "go"),
            ("<permissions instructions>a</permissions instructions>go", "go"),
            ("<outer><git_status>a</git_status></outer>go", "go"),
            ("if a < b && c > d { <T>::new() }", "if a < b && c > d { <T>::new() }"),
            ("what is a <timestamp> here?", "what is a <timestamp> here?"),
            ("a <timestamp>? <git_status>clean</git_status>", "a <timestamp>?"),
            ("<attached_files count=\"1\">a.rs</attached_files>go", "go"),
            ("<user_info><timestamp>a</user_info>ä</timestamp>", "ä</timestamp>"),
            ("half a <", "half a <"),
            ("  \n", ""),
        ] {
            assert_eq!(user_text(text), own, "{text}");
        }
        let names = "timestamp system_reminder system-reminder attached_files user_info git_status \
                     environment_context app-context multi_agent_role permissions permissions_x";
        for name in names.split(' ') {
            assert_eq!(user_text(&format!("<{name}>x\ny</{name}>own")), "own");
        }
    }

    #[test]
    fn one_line_counts_characters_and_marks_truncation() {
        assert_eq!(one_line("  a \n\t b  ", 80), "a b");
        assert_eq!(one_line("äöü", 3), "äöü");
        assert_eq!(one_line("äöüß", 3), "äö…");
        assert_eq!(one_line(&"x ".repeat(500), 80).chars().count(), 80);
        assert_eq!(truncate_bytes("aäb", 2), "a");
    }

    proptest! {
        #[test]
        fn any_text_can_be_cleaned(text in "(<|>|/|a|timestamp|user_query|ä|\n){0,40}") {
            let own = user_text(&text);
            prop_assert!(own.len() <= text.len());
            prop_assert!(one_line(&own, 10).chars().count() <= 10);
        }
    }
}
