//! Node identity: keys, certificates, the cluster's authority, and invite codes.
//!
//! - [`NodeKey`], [`NodeIdentity`]: a node's key, its certificate, and both on disk.
//! - [`Authority`]: the certificate authority of one cluster, held by signers only.
//! - [`InviteCode`]: the code that lets a new machine join.
//! - [`Subject`]: the contents of a certificate, and the grace period after its expiry.
//!
//! A certificate alone admits nobody: the membership records the key of each node id, and the
//! transport checks it for every connection. The certificate ties key, node id and cluster
//! together.

mod authority;
mod file;
mod invite;
mod node;
mod pin;
mod succession;

pub use authority::{Authority, AuthorityError};
pub use file::FileError;
pub use invite::{InviteCode, InviteError, InviteRole, SecretHash};
pub use node::{IdentityError, NodeIdentity, NodeKey, join_proof_is_valid};
pub use pin::{Fingerprint, Subject, SubjectError};
pub use succession::has_signed;

pub(crate) use pin::lenient_time;
pub(crate) use succession::{CERTIFICATES_MAX, JOIN_CERTIFICATES_MAX, with_successors};

#[cfg(test)]
mod tests;
