//! Invite codes. The only part is the text that a user pastes.

use std::path::Path;

use nexus_transport::identity::InviteCode;

use crate::input::text;

/// An error must not repeat this many characters of a code, which may be half of its secret.
const LEAK_BYTES: usize = 16;

pub(crate) fn run(parts: &[&[u8]]) -> bool {
    let [pasted] = parts else { return false };
    let pasted = text(pasted);
    let normalized = pasted.split_whitespace().collect::<String>().to_ascii_lowercase();
    match InviteCode::parse(&pasted) {
        Ok(code) => {
            assert_eq!(code.encode(), normalized, "a code has one spelling");
            assert_eq!(InviteCode::parse(&normalized), Ok(code));
            true
        }
        Err(error) => {
            let message = error.to_string();
            let mut words = message.split(|letter: char| !letter.is_ascii_alphanumeric());
            let leak = words.find(|word| word.len() >= LEAK_BYTES && normalized.contains(word));
            assert_eq!(leak, None, "{message}");
            false
        }
    }
}

pub(crate) fn seeds(_root: &Path) -> Vec<Vec<u8>> {
    let authority = "q".repeat(52);
    let secret = "mfrggzdf".repeat(4);
    let code = |role| format!("nexus1.{role}.{authority}.abc234.\n  {secret}\n").into_bytes();
    ["voter", "LEARNER", "auto"].map(code).into()
}
