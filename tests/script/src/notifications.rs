//! The language of the scripts: webhooks, and the items that were seen or sent.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::NotificationCommand;
use nexus_domain::command::notifications::{Format, SecretUrl, Webhook};
use nexus_domain::{MemoryStore, notifications};

use super::team::{given, list, words};
use super::{Result, key, position};

/// Parses a notification command; `None` if the word is not one.
pub(super) fn command(
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<NotificationCommand>> {
    Ok(Some(match name {
        "webhook-add" => NotificationCommand::Add(Webhook {
            url: SecretUrl(words(args)),
            format: Format::Json,
            link: given(args, "link", "http://127.0.0.1:5688"),
            omits_text: false,
            sealed_url: None,
        }),
        "webhook-remove" => NotificationCommand::Remove { target: position(args, "target")? },
        "items-seen" => {
            NotificationCommand::Seen { person: words(args), keys: list(args, "keys", "a") }
        }
        "items-claim" => NotificationCommand::Claim {
            target: position(args, "target")?,
            keys: list(args, "keys", "a"),
        },
        "items-record" => NotificationCommand::Record {
            target: position(args, "target")?,
            keys: list(args, "keys", "a"),
            error: key(args, "error")?,
            will_retry: key(args, "retry")?.unwrap_or(false),
        },
        _ => return Ok(None),
    }))
}

/// Answers the query `webhooks`; `None` for any other word.
pub(super) fn query(
    state: &MemoryStore,
    name: &str,
    _args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    if name != "webhooks" {
        return Ok(None);
    }
    let mut output = String::new();
    for target in notifications::targets(state)? {
        let sender = notifications::sender(state, &target)?;
        let deliveries = notifications::deliveries(state, target.id)?;
        output.push_str(&format!("{target:?}\n  sender {sender:?}, {deliveries:?}\n"));
    }
    Ok(Some(output))
}
