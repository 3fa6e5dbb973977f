//! Conditional changes, which apply only if the current content is what the caller has read.

use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::{DocumentCommand, Origin, ProjectCommand};

/// A change of a text or file, and what its caller expects to replace.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Revise {
    /// The expected current content.
    #[n(0)]
    pub expected: Expected,
    /// The change.
    #[n(1)]
    pub change: Revision,
}

/// The content that the caller of a change expects to replace.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Expected {
    /// Nothing: the change creates it.
    #[n(0)]
    Nothing,
    /// Anything that exists.
    #[n(1)]
    Something,
    /// The content written at this time, in milliseconds since 1970.
    #[n(2)]
    WrittenAt(#[n(0)] u64),
    /// A file with this SHA-256.
    #[n(3)]
    Hash(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// Nothing that the caller does not know: no content, the content that it last read, which was
    /// written at this time, an agent's own, or a file with the bytes that the change stores.
    #[n(4)]
    LastRead(#[n(0)] Option<u64>),
}

/// A change that replaces or deletes one text or file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Revision {
    /// A change of a project or one of its assets.
    #[n(0)]
    Project(#[n(0)] ProjectCommand),
    /// A change of a document or the strategy.
    #[n(1)]
    Document(#[n(0)] DocumentCommand),
}

impl Revise {
    /// Returns the kind of sender that may propose this command.
    pub(super) fn origin(&self) -> Origin {
        match &self.change {
            Revision::Project(command) => command.origin(),
            Revision::Document(_) => Origin::Caller,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match &self.change {
            Revision::Project(command) => command.kind(),
            Revision::Document(command) => command.kind(),
        }
    }
}
