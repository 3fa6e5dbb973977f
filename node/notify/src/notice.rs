//! The contents of a notification, which are the same for every kind of target.

use nexus_contract::inbox::{Item, ItemKind};
use nexus_node_format::inbox::headline;
use serde::Serialize;

/// The maximum length of a title or a name.
const TITLE_CHARS_MAX: usize = 120;
/// The maximum length of a text.
const TEXT_CHARS_MAX: usize = 200;
/// The number of items that a summary names.
const SUMMARIZED_MAX: usize = 3;

/// The settings of a target that determine what its notifications say.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Style<'a> {
    /// The base URL of the web UI, without a final slash.
    pub(crate) link: &'a str,
    /// True to leave out all names and titles, also from the link.
    pub(crate) omits_text: bool,
}

/// A notification. Its JSON is what commands and webhooks of the format `json` get.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Notice {
    /// The kind of the item, `summary` or `test`.
    pub(crate) kind: &'static str,
    /// The headline.
    pub(crate) title: String,
    /// The item's title or first line; may be empty.
    pub(crate) text: String,
    /// The name of the agent or person that the item comes from; may be empty.
    pub(crate) from: String,
    /// The URL of the item's page.
    pub(crate) link: String,
    /// The number of items.
    pub(crate) count: usize,
    /// True if an agent is blocked until the person answers.
    pub(crate) urgent: bool,
}

impl Notice {
    /// Creates the notification for one item, or the summary of several.
    pub(crate) fn of(items: &[Item], style: Style<'_>) -> Self {
        let is_urgent = |item: &Item| matches!(item.kind, ItemKind::Approval | ItemKind::Question);
        let (kind, title) = match items {
            [item] if item.is_repository => ("escalation", "A repository needs attention"),
            [item] if item.is_schedule => ("escalation", "A schedule creates no tasks"),
            [item] if item.is_plan => ("confirmation", "A plan needs your confirmation"),
            [item] => describe(item.kind),
            _ => ("summary", ""),
        };
        let bare = Self {
            kind,
            title: title.to_owned(),
            text: String::new(),
            from: String::new(),
            link: format!("{}/", style.link),
            count: items.len(),
            urgent: items.iter().any(is_urgent),
        };
        match items {
            [_] if style.omits_text => bare,
            [item] => Self {
                title: one_line(&headline(item), TITLE_CHARS_MAX),
                text: one_line(&item.title, TEXT_CHARS_MAX),
                from: one_line(&item.from, TITLE_CHARS_MAX),
                link: format!("{}{}", style.link, encode_path(&item.link)),
                ..bare
            },
            _ => {
                let named = if style.omits_text { 0 } else { SUMMARIZED_MAX };
                let headlines: Vec<_> = items.iter().take(named).map(headline).collect();
                let text = one_line(&headlines.join("; "), TEXT_CHARS_MAX);
                Self { title: format!("{} new items in your Inbox", items.len()), text, ..bare }
            }
        }
    }

    /// Creates the notification of `nexus notify test`.
    pub(crate) fn test(style: Style<'_>) -> Self {
        let title = "Test from nexus".to_owned();
        let text = "Notifications work.".to_owned();
        Self { kind: "test", title, text, ..Self::of(&[], style) }
    }

    /// Returns the text, or a placeholder for a receiver that needs one.
    pub(crate) fn body(&self) -> &str {
        if self.text.is_empty() { "Open nexus to see it." } else { &self.text }
    }
}

/// Returns the name of a kind, and its title without any text of users.
fn describe(kind: ItemKind) -> (&'static str, &'static str) {
    match kind {
        ItemKind::Approval => ("approval", "An agent needs approval"),
        ItemKind::Question => ("question", "An agent has a question"),
        ItemKind::Escalation => ("escalation", "A task needs a person"),
        ItemKind::Confirmation => ("confirmation", "A task needs approval to start"),
        ItemKind::AccessRequest => ("access_request", "A machine requests access"),
        ItemKind::Consent => ("consent", "A change needs your consent"),
        ItemKind::Review => ("review", "A task is ready for review"),
        ItemKind::Vote => ("vote", "A vote is open"),
        ItemKind::Draft => ("draft", "A draft needs your opinion"),
        ItemKind::Message => ("message", "You have a new message"),
        ItemKind::Assignment => ("assignment", "A task is assigned to you"),
    }
}

/// Returns at most `chars_max` characters of a text, without control or bidirectional characters.
pub(crate) fn one_line(text: &str, chars_max: usize) -> String {
    let text = text.trim();
    let fits = text.chars().nth(chars_max).is_none();
    let start = nexus_text::truncate(text, if fits { chars_max } else { chars_max - 1 });
    let is_mark = |it: char| matches!(it, '\u{61c}' | '\u{200e}' | '\u{200f}');
    let plain = nexus_rt::terminal::plain(&start).replace(is_mark, "");
    plain.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Percent-encodes the characters of a path that could end a link in a header or in markup.
pub(crate) fn encode_path(path: &str) -> String {
    let mut encoded = String::with_capacity(path.len());
    for byte in path.bytes() {
        if byte.is_ascii_graphic() && !b"<>|\"\\`".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push_str(&format!("%{byte:02X}"));
        }
    }
    encoded
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    pub(crate) const STYLE: Style<'static> = Style { link: "https://desk:5690", omits_text: false };

    /// Returns a message from ada.
    pub(crate) fn item(key: &str, title: &str) -> Item {
        Item {
            is_worker: false,
            is_cluster: false,
            is_refused_action: false,
            is_saved_change: false,
            may_be_unfinished: false,
            is_repository: false,
            is_storage: false,
            is_warning: false,
            is_plan: false,
            is_schedule: false,
            is_paused: false,
            tasks: Vec::new(),
            plan: None,
            outcome: None,
            key: key.to_owned(),
            kind: ItemKind::Message,
            is_risky: false,
            title: title.to_owned(),
            from_id: "claude:ada".to_owned(),
            from: "ada".to_owned(),
            at: String::new(),
            link: "/chat/with/claude:ada".to_owned(),
        }
    }

    #[test]
    fn notice_links_to_its_item_and_a_summary_to_the_inbox() {
        let one = Notice::of(&[item("a", "hello")], STYLE);
        assert_eq!([&one.text, &one.link], ["hello", "https://desk:5690/chat/with/claude:ada"]);
        let two = Notice::of(&[item("a", "hello"), item("b", "again")], STYLE);
        assert_eq!([&two.title, &two.link], ["2 new items in your Inbox", "https://desk:5690/"]);
    }

    #[test]
    fn notice_without_text_has_no_name_or_title() {
        let items = [item("a", "hello"), item("b", "hello")];
        for items in [&items[..1], &items[..]] {
            let notice = Notice::of(items, Style { omits_text: true, ..STYLE });
            let json = serde_json::to_string(&notice).unwrap();
            assert!(!json.contains("ada") && !json.contains("hello"), "{json}");
        }
    }

    #[test]
    fn long_line_is_shortened() {
        let notice = Notice::of(&[item("a", &"ü".repeat(1 << 19))], STYLE);
        assert_eq!(notice.text, format!("{}…", "ü".repeat(TEXT_CHARS_MAX - 1)));
    }

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(28), ..Config::default() })]

        #[test]
        fn any_text_becomes_one_plain_line(
            text in "[a <|\\x00\r\n\u{202e}\u{2066}\u{200f}\u{2028}ü]{0,40}",
        ) {
            let line = one_line(&text, 20);
            prop_assert!(line.chars().count() <= 20);
            prop_assert!(line.chars().all(|it| "a <|ü…".contains(it)), "{line:?}");
            prop_assert!(encode_path(&text).chars().all(|it| it == '%' || it.is_alphanumeric()));
        }
    }
}
