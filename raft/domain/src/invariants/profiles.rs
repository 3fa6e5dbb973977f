//! The invariants of profiles and their mentions.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::timers;
use crate::conversation::profiles::{self, Mention};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::DueKind;
use crate::protocol::limits::profiles as limits;
use crate::work::repos;

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let all = profiles::all(state)?;
    let mentions = profiles::unanswered(state)?;
    for profile in &all {
        let queued = mentions.iter().filter(|mention| mention.profile == profile.name).count();
        let has_authors = (1..=limits::AUTHORS_MAX).contains(&profile.authors.len());
        if all.len() > limits::PROFILES_MAX || queued > limits::QUEUED_MAX || !has_authors {
            found.push(format!("profile {}: is out of bounds", profile.name));
        }
    }
    for mention in &mentions {
        let profile = all.iter().find(|profile| profile.name == mention.profile);
        let host = profile.and_then(|profile| profile.settings.host.as_ref());
        let is_early = mention.claimed_by.is_some() && !mention.is_admitted;
        if host.is_none_or(|host| host.node != mention.host) || is_early {
            found.push(format!("mention {}: should not be {mention:?}", mention.id));
        }
    }
    let wanted: BTreeSet<_> = mentions.iter().map(Mention::timer).collect();
    let armed = timers(state, DueKind::Mention)?;
    if !wanted.iter().eq(&armed) {
        found.push(format!("mentions: want the timers {wanted:?}, have {armed:?}"));
    }
    for repo in repos::all(state)? {
        if let Some(name) = repo.target.and_then(|target| target.reviewer)
            && profiles::reviewer(state, &name)?.is_err()
        {
            found.push(format!("repository {}: {name} cannot be its first reviewer", repo.id));
        }
    }
    Ok(())
}
