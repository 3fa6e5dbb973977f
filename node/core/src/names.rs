//! Unicode normalization of names that are used for lookup.
//!
//! An accented letter such as é has two Unicode forms that look the same: keyboards compose it, and
//! macOS decomposes it in file names. Names are stored and compared in the composed form (NFC).
//! Lookups also find names that earlier versions stored in another form.
//!
//! The state machine cannot normalize: Unicode's tables change between versions, so nodes would
//! compute different states.

use unicode_normalization::UnicodeNormalization as _;

/// Returns a name in the form in which it is stored.
pub fn composed(name: &str) -> String {
    name.nfc().collect()
}

/// Returns the forms under which a name may be stored, the usual one first.
pub fn forms(name: &str) -> [String; 3] {
    [composed(name), name.to_owned(), name.nfd().collect()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decomposed_name_matches_composed_name() {
        let keyboard = "Übergröße é.txt";
        let mac = "U\u{308}bergro\u{308}ße e\u{301}.txt";
        assert_eq!(composed(mac), keyboard);
        assert_eq!(composed(keyboard), keyboard);
        assert!(forms(keyboard).contains(&mac.to_owned()));
        // Letters that only look alike stay apart.
        assert_ne!(composed("ﬁ"), "fi");
    }
}
