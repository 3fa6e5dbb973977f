//! Profiles: names for an agent with its model, instructions and image.
//!
//! A colleague can change any profile. The log therefore records which machines wrote a profile and
//! which trust it, and each machine decides by its own grants whether it runs one.
//!
//! `mentions` starts a profile in a room. `work/profile_commands.rs` adds and changes profiles, and
//! `work/tasks` has the profiles of tasks and the first review.

pub(crate) mod mentions;
pub(crate) mod tables;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::conversation::profiles::tables::PROFILES;
use crate::kernel::context::CommandError;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::profiles::ProfileSettings;
use crate::protocol::rejection::Rejection;

pub use crate::conversation::profiles::mentions::{
    Mention, has_permission_notice, mention, unanswered,
};
pub(crate) use crate::conversation::profiles::mentions::{
    Sender, awaiting_permission, enqueue, expire, is_guest, refusal,
};

/// The prefix of the id under which a profile posts and reviews. No client can register such an id.
pub const PREFIX: &str = nexus_ids::callers::PROFILE;

/// A profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Profile {
    /// Its name, in lower case.
    #[n(0)]
    pub name: String,
    /// Its settings.
    #[n(1)]
    pub settings: ProfileSettings,
    /// The index of the entry that added it, which tells it from an earlier profile of this name.
    #[n(2)]
    pub added: u64,
    /// The index of the entry that last changed its settings.
    #[n(3)]
    pub revision: u64,
    /// The people from whom the settings may stem, one for each machine, the latest last.
    #[n(4)]
    pub authors: Vec<Author>,
    /// The machines on which a person has written all of this revision, or has accepted it.
    #[n(5)]
    pub trusted_on: Vec<NodeId>,
}

/// A person who has written a profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Author {
    /// The person's id.
    #[n(0)]
    pub person: String,
    /// The machine that proposed the change.
    #[n(1)]
    pub node: NodeId,
    /// The log index and time of that machine's last change.
    #[n(2)]
    pub changed: Option<(u64, u64)>,
}

/// Returns the id under which a profile posts and reviews.
#[must_use]
pub fn id_of(name: &str) -> String {
    format!("{PREFIX}{name}")
}

/// Returns the profile with a name, in any case.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn profile(state: &dyn Read, name: &str) -> Result<Option<Profile>, Fault> {
    PROFILES.get(state, &name.to_ascii_lowercase())
}

/// Returns all profiles, by name.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn all(state: &dyn Read) -> Result<Vec<Profile>, Fault> {
    PROFILES.rows(state, PROFILES.all(), Direction::Forward).map(|row| Ok(row?.1)).collect()
}

/// Returns the profile that may become a first reviewer under this name, or the refusal.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn reviewer(state: &dyn Read, name: &str) -> Result<Result<Profile, Rejection>, Fault> {
    Ok(match profile(state, name)? {
        Some(found) if found.settings.is_read_only => Ok(found),
        Some(Profile { name, .. }) => Err(Rejection::invalid(
            "reviewer",
            format!("must be a read-only profile; run `nexus profile set {name} --read-only`"),
        )),
        None => Err(unknown("reviewer", name)),
    })
}

/// Returns a profile, or a refusal.
pub(crate) fn existing(state: &dyn Read, name: &str) -> Result<Profile, CommandError> {
    Ok(profile(state, name)?.ok_or_else(|| unknown("profile", name))?)
}

fn unknown(field: &str, name: &str) -> Rejection {
    let rule = format!("must be a name from `nexus profile list`, not {name:.48}");
    Rejection::invalid(field, rule)
}
