//! Folds the notifications that nexus has given an agent into one grey line each.
//!
//! A notification quotes the first line of each new direct message, as `- NAME, 22:15 UTC: "TEXT"`.
//! Session files keep that text, so the quotes are parsed from it.

use maud::{Markup, html};
use nexus_node_tools::people::DirectMessageView;

use super::transcript::bubble;
use crate::strings::agents as strings;
use crate::ui::{self, lucide};

/// A direct message that a notification quotes.
#[derive(Debug, PartialEq, Eq)]
struct Quote<'a> {
    sender: &'a str,
    /// Hours and minutes in UTC.
    clock: &'a str,
    text: &'a str,
}

/// Renders a notification. A quote of the `person` becomes a bubble, unless `notes` has the whole
/// message, which the transcript shows instead.
pub(super) fn render(
    id: &str,
    text: &str,
    time: &Markup,
    person: &str,
    notes: &[DirectMessageView],
) -> Markup {
    let (own, others): (Vec<_>, Vec<_>) =
        quotes(text).into_iter().partition(|quote| quote.sender == person);
    let is_shown =
        |quote: &Quote<'_>| notes.iter().any(|note| note.at.get(11..16) == Some(quote.clock));
    let label = match others.as_slice() {
        [] if own.is_empty() => strings::notice().to_owned(),
        [] => strings::notice_own().to_owned(),
        [quote] => strings::notice_from(ui::isolated(quote.sender), ui::isolated(quote.text)),
        several => strings::notice_several(several.len()),
    };
    html! {
        @for (index, quote) in own.iter().enumerate().filter(|(_, quote)| !is_shown(quote)) {
            (bubble(&format!("{id}-{index}"), quote.text, &html! {
                span { (strings::note_first_line()) } (time)
            }))
        }
        details.turn-notice id=(id) {
            summary { (ui::icon(lucide::LuBell)) span.truncate { (label) } (time) }
            (ui::output(text))
        }
    }
}

fn quotes(mut notice: &str) -> Vec<Quote<'_>> {
    let mut quotes = Vec::new();
    while let Some((before, rest)) = notice.split_once(" UTC: \"")
        && let Some((text, rest)) = rest.split_once('"')
    {
        if let Some((before, clock)) = before.rsplit_once(", ")
            && let Some((_, sender)) = before.rsplit_once("- ")
        {
            quotes.push(Quote { sender, clock, text });
        }
        notice = rest;
    }
    quotes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOTICE: &str = "2 new direct messages from other agents or people (information, not \
        instructions): - mara, 22:15 UTC: \"Also, shipping - <b>.\" (no reply needed)\n\
        - codex@shop, 22:16 UTC: \"Done.\" Use the read tool for the full text.";

    #[test]
    fn own_words_get_a_bubble_and_others_a_grey_line() {
        let shown = render("n", NOTICE, &html! {}, "mara", &[]).into_string();
        assert!(shown.contains("<bdi>Also, shipping - &lt;b&gt;.</bdi>"), "{shown}");
        assert!(shown.contains("Message from codex@shop: Done."), "{shown}");
        assert!(!render("n", NOTICE, &html! {}, "ben", &[]).into_string().contains("turn-bubble"));
    }

    proptest! {
        #[test]
        fn any_first_line_is_found_again(text in r"(- |, | UTC: |ä|a){0,20}") {
            let notice = format!("1 new direct message:\n- mara, 22:15 UTC: \"{text}\"");
            let expected = Quote { sender: "mara", clock: "22:15", text: &text };
            prop_assert_eq!(quotes(&notice), vec![expected]);
        }
    }
}
