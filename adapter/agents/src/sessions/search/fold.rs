//! Folding: the form of a text in which letter case and the encoding of accents do not matter.

use std::sync::LazyLock;

use unicode_normalization::char::decompose_canonical;

/// No character from here on has a lower case or a decomposition.
const FOLDED_END: char = '\u{30000}';

/// All characters that folding changes, sorted by their folded form.
static CHANGED: LazyLock<Vec<(String, char)>> = LazyLock::new(|| {
    let mut changed = Vec::new();
    for letter in '\0'..FOLDED_END {
        let mut is_changed = false;
        fold_char(letter, |folded| is_changed |= folded != letter);
        if is_changed {
            changed.push((fold(letter.encode_utf8(&mut [0; 4])), letter));
        }
    }
    changed.sort_unstable();
    changed
});

/// Returns a text in lower case, with its accents decomposed.
pub(super) fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut folded = String::with_capacity(text.len());
    text.chars().for_each(|letter| fold_char(letter, |letter| folded.push(letter)));
    folded
}

pub(super) fn fold_char(letter: char, mut each: impl FnMut(char)) {
    if letter.is_ascii() {
        each(letter.to_ascii_lowercase());
    } else {
        letter.to_lowercase().for_each(|letter| decompose_canonical(letter, &mut each));
    }
}

/// Returns the characters with which a text that folds to `folded` can start, each with the part
/// of `folded` that remains after it.
pub(super) fn first_chars(folded: &str) -> Vec<(char, &str)> {
    let Some(first) = folded.chars().next() else { return Vec::new() };
    let (prefix, rest) = folded.split_at(first.len_utf8());
    let from = CHANGED.partition_point(|(form, _)| form.as_str() < prefix);
    let forms = CHANGED.iter().skip(from).take_while(|(form, _)| form.starts_with(first));
    let others = forms.filter_map(|(form, letter)| {
        let rest = folded.strip_prefix(form.as_str());
        Some((*letter, rest.or_else(|| form.starts_with(folded).then_some(""))?))
    });
    [(first, rest)].into_iter().chain(others).collect()
}

/// Returns whether a folded character can be the tail of another one, as an accent is.
pub(super) fn is_tail(letter: char) -> bool {
    !letter.is_ascii()
        && CHANGED.iter().any(|(form, _)| form.chars().skip(1).any(|it| it == letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_covers_all_characters_that_fold() {
        for letter in FOLDED_END..=char::MAX {
            fold_char(letter, |folded| assert_eq!(folded, letter));
        }
        assert!(CHANGED.iter().all(|(form, _)| form.chars().skip(1).all(|it| !it.is_ascii())));
    }
}
