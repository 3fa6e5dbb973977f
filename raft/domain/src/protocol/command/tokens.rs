//! Commands about agent tokens. Only nodes propose them.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::RepoId;

/// Commands about agent tokens.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum TokenCommand {
    /// Creates a token.
    #[n(0)]
    Create(#[n(0)] TokenSpec),
    /// Revokes the token with a name, and takes its agents offline.
    #[n(1)]
    Revoke {
        /// The token's name.
        #[n(0)]
        name: String,
    },
    /// Records the addresses at which the proposing node accepts tokens over TLS.
    #[n(2)]
    Listen {
        /// The addresses as `HOST:PORT`, best first.
        #[n(0)]
        addresses: Vec<String>,
    },
    /// Records the conversation that a process of a token's client runs, so that every node can
    /// identify its calls.
    #[n(3)]
    BindProcess {
        /// An opaque name of the process.
        #[n(0)]
        process: String,
        /// The conversation's id, which names the token.
        #[n(1)]
        conversation: String,
    },
    /// Lets the proposing node act for a token of another owner, whose secret it has seen.
    #[n(4)]
    AddHost {
        /// The token's name.
        #[n(0)]
        name: String,
        /// The next one-time password of the token.
        #[n(1)]
        proof: String,
    },
}

/// The settings of a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TokenSpec {
    /// Its name, which its agents carry.
    #[n(0)]
    pub name: String,
    /// The SHA-256 of its secret, in lower-case hex.
    #[n(1)]
    pub hash: String,
    /// True if it also works over TLS, and not only on Unix sockets.
    #[n(2)]
    pub allows_lan: bool,
    /// The time at which it expires, in milliseconds since 1970.
    #[n(3)]
    pub expires_at: Option<u64>,
    /// The repositories whose tasks its agents may claim, clone and push.
    #[n(4)]
    pub repos: Option<Vec<RepoId>>,
    /// The named rooms that its agents may read and join.
    #[n(5)]
    pub rooms: Option<Vec<String>>,
    /// The end of the chain of one-time passwords that its secret starts.
    #[n(6)]
    pub chain_end: Option<String>,
}

impl TokenCommand {
    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Create(_) => "token_create",
            Self::Revoke { .. } => "token_revoke",
            Self::Listen { .. } => "token_listen",
            Self::BindProcess { .. } => "token_bind_process",
            Self::AddHost { .. } => "token_add_host",
        }
    }
}
