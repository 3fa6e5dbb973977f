//! The tables of tokens.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::conversation::tokens::Token;
use crate::kernel::tables::{Table, TableId};

/// Agent tokens, by the hash of their secret.
pub(crate) const TOKENS: Table<String, Token> = Table::new(TableId::Tokens);
/// The hash of the token that holds each name. A token that was closed holds none.
pub(crate) const TOKEN_NAMES: Table<String, String> = Table::new(TableId::TokenNames);
/// The number of conversations and instances under each token name.
pub(crate) const TOKEN_CALLERS: Table<String, u64> = Table::new(TableId::TokenCallers);
/// The client processes of each token name with their conversations, newest first.
pub(crate) const TOKEN_PROCESSES: Table<String, Vec<(String, String)>> =
    Table::new(TableId::TokenProcesses);
/// The addresses at which each node accepts tokens over TLS.
pub(crate) const TOKEN_LISTENERS: Table<NodeId, Vec<String>> = Table::new(TableId::TokenListeners);
