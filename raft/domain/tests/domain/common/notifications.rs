//! Generators of commands about notifications.

use nexus_domain::command::NotificationCommand;
use nexus_domain::command::notifications::{Format, SecretUrl, Webhook, WorkTotals};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::text;

/// Generates any command about notifications.
pub(super) fn command() -> BoxedStrategy<NotificationCommand> {
    let url = || prop_oneof![text(), Just("https://hooks.example/a".to_owned())];
    let keys = || vec(prop_oneof![text(), Just("item-1".to_owned())], 0..3);
    let person = || prop_oneof![text(), Just("person:0".to_owned())];
    prop_oneof![
        (url(), url(), any::<bool>()).prop_map(|(url, link, omits_text)| {
            let url = SecretUrl(url);
            NotificationCommand::Add(Webhook {
                url,
                format: Format::Ntfy,
                link,
                omits_text,
                sealed_url: None,
            })
        }),
        (0..3u64).prop_map(|target| NotificationCommand::Remove { target }),
        (0..3u64, 0..4u8).prop_map(|(target, key)| NotificationCommand::Seal {
            target,
            url: crate::logs::keys::sealed(key)
        }),
        (person(), 0..3u64).prop_map(|(person, done)| {
            let seen = WorkTotals { done, ..WorkTotals::default() };
            NotificationCommand::Visit { person, seen }
        }),
        (person(), keys()).prop_map(|(person, keys)| NotificationCommand::Seen { person, keys }),
        (0..3u64, keys()).prop_map(|(target, keys)| NotificationCommand::Claim { target, keys }),
        (0..3u64, keys(), option::of(text()), any::<bool>()).prop_map(
            |(target, keys, error, will_retry)| {
                NotificationCommand::Record { target, keys, error, will_retry }
            }
        ),
    ]
    .boxed()
}
