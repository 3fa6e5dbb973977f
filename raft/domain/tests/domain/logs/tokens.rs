//! A log with agent tokens, their agents, and the listeners of nodes.

use nexus_domain::Entry;
use nexus_domain::command::tokens::TokenSpec;
use nexus_domain::command::{Client, Command, ConversationCommand, TokenCommand};

use super::{Call, base};

/// The number of token commands.
pub(crate) const COMMANDS: usize = 5;

/// The SHA-256 of the proof in the log.
const CHAIN_END: &str = "3138bb9bc78df27c473ecfd1410f7bd45ebac1f59cf3ff9cfe4db77aab7aedd3";

/// Returns a number for each command.
pub(crate) fn number(command: &TokenCommand) -> usize {
    match command {
        TokenCommand::Create(_) => 0,
        TokenCommand::Revoke { .. } => 1,
        TokenCommand::Listen { .. } => 2,
        TokenCommand::BindProcess { .. } => 3,
        TokenCommand::AddHost { .. } => 4,
    }
}

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    base::entries((12u64..).zip([base::founding(), calls()].concat()), u64::MAX)
}

fn calls() -> Vec<Call> {
    let by_node = |command| ("", Command::Token(command));
    let create = |name: &str, digit: &str, expires_at: Option<u64>| {
        let name = name.into();
        let hash = digit.repeat(64);
        let allows_lan = expires_at.is_some();
        by_node(TokenCommand::Create(TokenSpec {
            name,
            hash,
            allows_lan,
            expires_at,
            ..TokenSpec::default()
        }))
    };
    let register = |id: &'static str| {
        let client = Client::Claude;
        let cwd = "/src".into();
        (id, Command::Conversation(ConversationCommand::Register { client, cwd, incarnation: 7 }))
    };
    let process = "a1".into();
    let conversation = "claude:a~token.ci".into();
    vec![
        create("ci", "a", Some(1_700_003_600_000)),
        create("lab", "b", None),
        by_node(TokenCommand::Listen { addresses: vec!["192.0.2.1:5691".into()] }),
        register("claude:a~token.ci"),
        register("claude:a~token.lab"),
        by_node(TokenCommand::BindProcess { process, conversation }),
        by_node(TokenCommand::Revoke { name: "lab".into() }),
        register("claude:a~token.lab"),
        by_node(TokenCommand::Create(TokenSpec {
            name: "far".into(),
            hash: "c".repeat(64),
            rooms: Some(vec!["dev".into()]),
            chain_end: Some(CHAIN_END.into()),
            ..TokenSpec::default()
        })),
        by_node(TokenCommand::AddHost { name: "far".into(), proof: "1".repeat(64) }),
    ]
}
