//! Links and mentions in running text.

use maud::{Markup, html};
use nexus_rt::terminal::escaped;

/// The beginnings of the external URLs that a link may have.
const EXTERNAL: [&str; 3] = ["https://", "http://", "mailto:"];
/// Punctuation that is not part of a URL at its end.
const TRAILING_PUNCTUATION: &[char] = &['.', ',', ';', ':', '!', '?', ']', '\'', '*'];
/// The characters besides white space that end a URL.
const URL_ENDS: &str = "<>\"|\\^`{}，。；：！？、（）“”";

/// The kind of a part of a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Text,
    Url,
    Mention,
}

/// The target of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    /// A website or an email address.
    External,
    /// A page of the web UI.
    Page,
    /// Anything else, such as a script or a file on the author's machine. It is not linked.
    Other,
}

impl Target {
    /// Classifies a URL.
    pub(super) fn of(url: &str) -> Self {
        let has_prefix = |prefix: &&str| {
            url.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
        };
        let path = url.split(['?', '#']).next().unwrap_or_default();
        if escaped(url) != url {
            Self::Other
        } else if EXTERNAL.iter().any(has_prefix) {
            Self::External
        } else if path.starts_with('/') && !path.starts_with("//") && crate::is_page(path) {
            Self::Page
        } else {
            Self::Other
        }
    }
}

/// Renders text, with its URLs as links and its mentions highlighted.
pub(super) fn render(text: &str) -> Markup {
    html! {
        @for (kind, part) in split(text) {
            @match kind {
                Part::Text => { (escaped(part).as_ref()) }
                Part::Url => { a href=(part) rel="noreferrer" target="_blank" { (part) } }
                Part::Mention => { span.mention { (part) } }
            }
        }
    }
}

/// Splits a text into URLs, mentions and the text between them.
pub(super) fn split(text: &str) -> Vec<(Part, &str)> {
    let mut parts = Vec::new();
    let mut done = 0;
    for (at, _) in text.match_indices(['h', '@']) {
        if at < done {
            continue;
        }
        let (before, rest) = text.split_at(at);
        let begins_word = !before.ends_with(is_in_name);
        let found = url(rest)
            .map(|url| (Part::Url, url))
            .or_else(|| begins_word.then(|| mention(rest))?.map(|name| (Part::Mention, name)));
        if let Some((kind, part)) = found {
            parts.extend([(Part::Text, before.get(done..).unwrap_or_default()), (kind, part)]);
            done = at + part.len();
        }
    }
    parts.push((Part::Text, text.get(done..).unwrap_or_default()));
    parts.retain(|(_, part)| !part.is_empty());
    parts
}

/// Returns the URL at the start of a text.
fn url(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"))?;
    let mut depth = 0_usize;
    let end = rest.find(|character: char| {
        match character {
            '(' => depth += 1,
            ')' if depth == 0 => return true,
            ')' => depth -= 1,
            _ => {}
        }
        let is_escaped = escaped(character.encode_utf8(&mut [0; 4])).len() > character.len_utf8();
        character.is_whitespace() || is_escaped || URL_ENDS.contains(character)
    });
    let place = rest.get(..end.unwrap_or(rest.len()))?.trim_end_matches(TRAILING_PUNCTUATION);
    if place.is_empty() { None } else { text.get(..text.len() - rest.len() + place.len()) }
}

/// Returns the mention at the start of a text, as the state machine finds it.
fn mention(text: &str) -> Option<&str> {
    let rest = text.strip_prefix('@')?;
    let name = rest.split(|character| !is_in_name(character)).next()?.trim_end_matches('.');
    if name.is_empty() { None } else { text.get(..=name.len()) }
}

fn is_in_name(character: char) -> bool {
    nexus_domain::names::is_allowed(character)
}
