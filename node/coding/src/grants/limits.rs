//! Keeps the limits of a grant when a later one replaces it.
//!
//! A person who adds a permission does not mean to open all folders for ever. So a limit changes
//! only if the new grant names another, and ends only with a revocation.

use nexus_contract::rights::{Access, Terms};
use nexus_contract::{ApiError, ErrorCode};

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
