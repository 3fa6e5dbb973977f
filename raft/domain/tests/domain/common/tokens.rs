//! Generators of commands about agent tokens.

use nexus_domain::command::TokenCommand;
use nexus_domain::command::tokens::TokenSpec;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::text;

/// Generates any command about agent tokens.
pub(super) fn command() -> BoxedStrategy<TokenCommand> {
    let or_text = |valid: &str| prop_oneof![text(), Just(valid.to_owned())];
    let hash = prop_oneof![text(), (0..9u8).prop_map(|number| format!("{number:064x}"))];
    prop_oneof![
        (or_text("ci"), hash, any::<bool>(), option::of(any::<u64>())).prop_map(
            |(name, hash, allows_lan, expires_at)| {
                TokenCommand::Create(TokenSpec {
                    name,
                    hash,
                    allows_lan,
                    expires_at,
                    ..TokenSpec::default()
                })
            }
        ),
        or_text("ci").prop_map(|name| TokenCommand::Revoke { name }),
        (or_text("ci"), text()).prop_map(|(name, proof)| TokenCommand::AddHost { name, proof }),
        vec(or_text("192.0.2.1:5691"), 0..3)
            .prop_map(|addresses| TokenCommand::Listen { addresses }),
        (or_text("a1"), or_text("claude:a~token.ci")).prop_map(|(process, conversation)| {
            TokenCommand::BindProcess { process, conversation }
        }),
    ]
    .boxed()
}
