//! Continues a session that cannot be resumed, by quoting its end in a new one.

use nexus_contract::agents::{Role, SessionMessage};

use super::PriorSession;

const QUOTED_MESSAGES: usize = 2;
const QUOTED_CHARACTERS_MAX: usize = 800;

/// Returns a prompt that quotes the last messages of the earlier session.
pub(super) fn with_prior(session: &str, prior: Option<&PriorSession>, text: &str) -> String {
    let Some(prior) = prior.filter(|prior| !prior.last.is_empty()) else {
        return text.to_owned();
    };
    let from = prior.last.len().saturating_sub(QUOTED_MESSAGES);
    let source = format!("Run `nexus sessions {session}` to see them.");
    let quoted: String = prior.last.iter().skip(from).map(|it| quote(it, &source)).collect();
    let title = &prior.title;
    format!(
        "This message continues another session, \"{title}\", which cannot be resumed. That \
         session ended with:\n\n{quoted}The message:\n\n{text}"
    )
}

fn quote(message: &SessionMessage, source: &str) -> String {
    let role = match message.role {
        Role::User => "user",
        Role::Assistant => "assistant",
    };
    let text = nexus_text::shorten(&message.text, QUOTED_CHARACTERS_MAX, source);
    format!("{role}: {text}\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_session_quotes_the_last_exchange() {
        let say =
            |role, text: &str| SessionMessage { role, text: text.to_owned(), steps: Vec::new() };
        let last = vec![
            say(Role::Assistant, "too old"),
            say(Role::User, &"ü".repeat(900)),
            say(Role::Assistant, "Done."),
        ];
        let mut prior = PriorSession { title: "Kiln".to_owned(), last, ..PriorSession::default() };
        let text = with_prior("s1", Some(&prior), "and now?");
        let half = "ü".repeat(368);
        let note = "[164 characters omitted. Run `nexus sessions s1` to see them.]";
        let quoted = format!("user: {half}\n{note}\n{half}\n\nassistant: Done.\n\n");
        assert!(text.contains("\"Kiln\"") && text.contains(&quoted), "{text}");
        assert!(text.ends_with("\n\nand now?") && !text.contains("too old"), "{text}");
        prior.last.clear();
        assert_eq!(with_prior("s1", Some(&prior), "x"), "x");
        assert_eq!(with_prior("s1", None, "x"), "x");
    }
}
