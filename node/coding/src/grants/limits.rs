//! Keeps the limits of a grant when a later one replaces it.
//!
//! A person who adds a permission does not mean to open all folders for ever. So a limit changes
//! only if the new grant names another, and ends only with a revocation. Grants to different
//! grantees add up, so a grant is refused if it would lift a limit under another name.

use nexus_contract::rights::{Access, Terms};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::agents::Grantee;
use nexus_domain::{Fault, NodeId, Read, cluster, ownership};

/// Returns new terms with the folders and agents of the grant in force, unless they name their own.
pub(super) fn inherit(mut terms: Terms, old: &Terms, who: &str) -> Result<Terms, ApiError> {
    if terms.folders.is_empty() {
        terms.folders.clone_from(&old.folders);
    }
    if terms.agents.is_empty() {
        terms.agents.clone_from(&old.agents);
    }
    if terms.is_limited() && (terms.has(Access::Steer) || terms.has(Access::Approve)) {
        let text = format!(
            "the grant to {who} is limited to some folders or agents, and steer and approve cover \
             all: to lift the limits, first run `nexus access deny {who}`"
        );
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    Ok(terms)
}

/// Returns a permanent grant without the permissions that new terms lack. Those would otherwise
/// return when the temporary grant expires.
pub(super) fn narrowed(permanent: &Terms, new: &Terms) -> Result<Terms, ApiError> {
    let named = permanent.rights.iter().chain(&new.rights).copied();
    let in_both = named.filter(|right| permanent.has(*right) && new.has(*right));
    let terms = Terms { rights: in_both.collect(), ..permanent.clone() };
    // The log would take a grant without permissions for a denial.
    if terms.rights.is_empty() {
        let text = "other permissions return when the temporary grant expires: to replace both \
                    grants, first run `nexus access deny`";
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    Ok(terms)
}

/// Returns whether a new grant lacks a kind of limit that an old one has. Each grant is given as
/// its terms, and whether it expires.
pub(super) fn lifts(
    (new, new_expires): (&Terms, bool),
    (old, old_expires): (&Terms, bool),
) -> bool {
    (new.folders.is_empty() && !old.folders.is_empty())
        || (new.agents.is_empty() && !old.agents.is_empty())
        || (old_expires && !new_expires)
}

/// Returns whether one machine could use the grants to both grantees. A limited grant to everybody
/// does not count: a grant to somebody in particular is a deliberate exception to it.
pub(super) fn overlap(state: &dyn Read, new: &Grantee, old: &Grantee) -> Result<bool, Fault> {
    if *old == Grantee::Everybody {
        return Ok(false);
    }
    for member in cluster::members(state)? {
        if can_use(state, member.id, new)? && can_use(state, member.id, old)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether a caller on a machine could use the grant to a grantee.
fn can_use(state: &dyn Read, node: NodeId, who: &Grantee) -> Result<bool, Fault> {
    Ok(match who {
        Grantee::Everybody => true,
        Grantee::Member(member) | Grantee::PersonAt(_, member) => *member == node,
        Grantee::Person(person) => ownership::other_owner(state, node, person)?.is_none(),
    })
}
