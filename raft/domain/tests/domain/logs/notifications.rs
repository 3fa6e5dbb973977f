//! A log with webhooks, and items that are seen, claimed and sent.

use nexus_domain::Entry;
use nexus_domain::command::notifications::{Format, SecretUrl, Webhook};
use nexus_domain::command::{Command, NotificationCommand};

use super::{Call, base};

/// The number of notification commands.
pub(crate) const COMMANDS: usize = 5;

const ANNA: &str = "person:anna";

/// Returns a number for each command.
pub(crate) fn number(command: &NotificationCommand) -> usize {
    match command {
        NotificationCommand::Add(_) => 0,
        NotificationCommand::Remove { .. } => 1,
        NotificationCommand::Seen { .. } => 2,
        NotificationCommand::Claim { .. } => 3,
        NotificationCommand::Record { .. } => 4,
        // State version 17, far above the numbers of other families.
        NotificationCommand::Visit { .. } => 4_700,
        NotificationCommand::Seal { .. } => 8_000,
    }
}

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    base::entries((11u64..).zip([base::founding(), calls()].concat()), u64::MAX)
}

fn calls() -> Vec<Call> {
    let add = |name: &str, format| {
        let url = SecretUrl(format!("https://hooks.example/{name}"));
        let link = "https://alpha.local:5690".into();
        let webhook =
            Webhook { url, format, link, omits_text: format == Format::Slack, sealed_url: None };
        (ANNA, NotificationCommand::Add(webhook))
    };
    let keys = |key: &str| vec![key.to_owned()];
    let record = |target, error: Option<&str>| {
        let will_retry = error.is_some();
        let error = error.map(String::from);
        ("", NotificationCommand::Record { target, keys: keys("review-1"), error, will_retry })
    };
    let calls = [
        add("a", Format::Json),
        add("b", Format::Ntfy),
        add("c", Format::Slack),
        add("d", Format::Json),
        (ANNA, NotificationCommand::Remove { target: 4 }),
        ("", NotificationCommand::Seen { person: ANNA.into(), keys: keys("vote-1") }),
        ("", NotificationCommand::Claim { target: 1, keys: keys("review-1") }),
        record(1, None),
        record(2, Some("status 503")),
        ("", NotificationCommand::Claim { target: 2, keys: keys("review-1") }),
    ];
    calls.map(|(actor, command)| (actor, Command::Notification(command))).into()
}
