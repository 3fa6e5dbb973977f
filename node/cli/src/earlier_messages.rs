//! A person's earlier direct messages, for `nexus chat NAME` and `nexus search`.

use nexus_contract::inbox::{EarlierMessage, EarlierMessages, PATH_MESSAGES};
use nexus_contract::mail::Receipt;
use nexus_node_format::names::shown_name;
use nexus_node_format::time::local_text;

use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Failure, LocalArgs, percent_encoded};

/// Returns the person's newest messages, oldest first; with `words`, those that match.
pub(crate) async fn load(
    words: Option<&str>,
    person: &PersonArgs,
    local: &LocalArgs,
) -> Result<Vec<EarlierMessage>, Failure> {
    let search = words.map(|it| format!("&words={}", percent_encoded(it))).unwrap_or_default();
    let path = format!("{PATH_MESSAGES}?by={}{search}", percent_encoded(&person.id(local)));
    let list: EarlierMessages = local.node()?.get(&path).await?;
    Ok(list.messages)
}

/// Returns whether the other side of a message has an address, with or without its machine.
pub(crate) fn is_with(message: &EarlierMessage, address: &str) -> bool {
    let name = shown_name(&message.with, &message.name).to_lowercase();
    let address = address.to_lowercase();
    let is_qualified = name.strip_prefix(&address).is_some_and(|rest| rest.starts_with('@'));
    is_qualified || name == address || message.with.to_lowercase() == address
}

/// Prints a message with its direction and its time.
pub(crate) fn print(message: &EarlierMessage, out: &mut Out) {
    let name = shown_name(&message.with, &message.name);
    let direction = if message.is_received { "From" } else { "To" };
    let state = match message.state {
        Some(Receipt::Queued) => " (queued, not sent yet)",
        Some(_) => " (not sent)",
        None => "",
    };
    out.line(&format!("{direction} {name}, {}{state}", local_text(&message.at)));
    message.text.lines().for_each(|line| out.line(&format!("  {line}")));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message() -> EarlierMessage {
        EarlierMessage {
            id: "dm-000000000001".to_owned(),
            with: "codex:a".to_owned(),
            name: "codex@api@lap".to_owned(),
            at: String::new(),
            text: "The Fee is 200.".to_owned(),
            is_received: true,
            state: None,
        }
    }

    #[test]
    fn address_may_leave_out_the_machine() {
        for address in ["codex@api@lap", "Codex@API", "codex", "codex:a"] {
            assert!(is_with(&message(), address), "{address}");
        }
        for address in ["codex@a", "api", "codex@api@desk", ""] {
            assert!(!is_with(&message(), address), "{address}");
        }
    }
}
