//! Derives the title of a task from a prompt.

use nexus_contract::limits::TASK_TITLE_CHARS_MAX;

/// The length of a derived title, which also becomes the subject of a commit.
const DERIVED_CHARS_MAX: usize = 72;
/// The length below which a sentence, such as "Hi." or "See e.g.", is too short for a title.
const SENTENCE_CHARS_MIN: usize = 12;
/// The starts of clauses that a long sentence can do without.
const ASIDES: [&str; 7] =
    [" so that ", ", so ", " because ", ", which ", " in order to ", "; ", " ("];

/// A title, and the description that goes with it.
#[derive(Debug, PartialEq, Eq)]
pub struct Request {
    /// The title.
    pub title: String,
    /// The whole prompt, unless it is the title, and then the given description.
    pub text: Option<String>,
}

impl Request {
    /// Takes what a person typed as a title. A text that cannot be one becomes the description.
    pub fn of_title(typed: &str, text: Option<String>) -> Self {
        Self::new(typed, text, usize::try_from(TASK_TITLE_CHARS_MAX).unwrap_or(usize::MAX))
    }

    /// Takes a prompt, which is its own title only if it is short.
    pub fn of_prompt(typed: &str, text: Option<String>) -> Self {
        Self::new(typed, text, DERIVED_CHARS_MAX)
    }

    fn new(typed: &str, text: Option<String>, title_chars_max: usize) -> Self {
        let prompt = typed.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        let prompt = prompt.trim();
        if !prompt.contains('\n') && prompt.chars().count() <= title_chars_max {
            return Self { title: prompt.to_owned(), text };
        }
        let paragraphs: Vec<_> = std::iter::once(prompt).chain(text.as_deref()).collect();
        Self { title: derive(prompt), text: Some(paragraphs.join("\n\n")) }
    }
}

/// Returns the first sentence of a prompt's first line. A long one loses its reason, or its end.
fn derive(prompt: &str) -> String {
    let has_words = |line: &&str| line.contains(char::is_alphanumeric) && !line.starts_with("```");
    let line = prompt.lines().find(has_words).unwrap_or(prompt);
    let line = line.replace(char::is_control, " ");
    let mut words: Vec<_> = line.split_whitespace().collect();
    if words.len() > 1 && words.first().is_some_and(|it| it.chars().all(|it| "#-*>".contains(it))) {
        words.remove(0);
    }
    let line = words.join(" ");
    let ends_sentence = |(at, sign): &(usize, char)| {
        let is_last_of_word = line.split_at(at + sign.len_utf8()).1.starts_with(' ');
        "。？！".contains(*sign) || (".?!".contains(*sign) && is_last_of_word)
    };
    let end = line.char_indices().skip(SENTENCE_CHARS_MIN).find(ends_sentence);
    let sentence = end.map_or(line.as_str(), |(at, sign)| line.split_at(at + sign.len_utf8()).0);
    let sentence = Some(sentence.trim_end_matches(['.', '。', ':', ' ']))
        .filter(|trimmed| !trimmed.is_empty())
        .unwrap_or(sentence);
    if sentence.chars().count() <= DERIVED_CHARS_MAX {
        return sentence.to_owned();
    }
    let start: String = sentence.chars().take(DERIVED_CHARS_MAX - 1).collect();
    let clauses = ASIDES.iter().filter_map(|aside| Some(start.split_once(aside)?.0));
    let whole = clauses.filter(|it| it.len() >= 2 * SENTENCE_CHARS_MIN).min_by_key(|it| it.len());
    if let Some(clause) = whole {
        return clause.trim_end_matches(',').to_owned();
    }
    let words = start.rsplit_once(' ').map(|(words, _)| words);
    let words = words.filter(|words| words.len() > start.len() / 2).unwrap_or(&start);
    format!("{}…", words.trim_end_matches([',', ';', ':', ' ']))
}

#[cfg(test)]
mod tests {
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    #[test]
    fn title_that_fits_is_kept_as_typed() {
        let typed = format!("Add a cart. {}", "a".repeat(188));
        assert_eq!(Request::of_title(&typed, None), Request { title: typed.clone(), text: None });
        assert_eq!(Request::of_prompt(" Add a cart.\n", None).title, "Add a cart.");
    }

    #[test]
    fn title_is_the_first_sentence_or_line() {
        let rest = "It sums the prices, and rounds the total to cents. ".repeat(3);
        for (prompt, title) in [
            (format!("Add a cart to shop.py. {rest}"), "Add a cart to shop.py"),
            (format!("\u{feff}# Add a cart\r\n\r\n{rest}"), "Add a cart"),
            (format!("Why is the login slow? {rest}"), "Why is the login slow?"),
            (
                format!("给商店加一个购物车，并且计算总价。{rest}"),
                "给商店加一个购物车，并且计算总价",
            ),
            (
                format!("Add a cart to the shop page so that {}", "we ".repeat(30)),
                "Add a cart to the shop page",
            ),
            ("word ".repeat(50), &format!("{}…", ["word"; 14].join(" "))),
        ] {
            assert_eq!(Request::of_prompt(&prompt, None).title, title);
        }
        let both = Request::of_title("Add a cart\nIt sums.", Some("See cart.png".to_owned()));
        assert_eq!(both.text.unwrap(), "Add a cart\nIt sums.\n\nSee cart.png");
    }

    proptest::proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(68), ..Config::default() })]

        #[test]
        fn any_prompt_gets_a_short_line_and_loses_nothing(typed in r"x(\PC|\n|\. |。| ){0,300}") {
            let Request { title, text } = Request::of_prompt(&typed, None);
            assert!((1..=DERIVED_CHARS_MAX).contains(&title.chars().count()), "{title:?}");
            assert!(!title.contains('\n'));
            assert_eq!(text.unwrap_or(title), typed.trim());
        }
    }
}
