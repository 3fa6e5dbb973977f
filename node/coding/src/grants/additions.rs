//! Decides how a yes to an access request changes a machine's grants.
//!
//! A machine has at most one permanent grant, and one temporary grant that hides it. Each has one
//! scope and one expiry. If they cannot hold the added permissions without dropping, prolonging or
//! widening others, the answer is refused.

use nexus_contract::rights::{Access, Terms};
use nexus_contract::{ApiError, ErrorCode};

/// The write that adds permissions.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// The machine has the permissions already.
    Nothing,
    /// Grant these terms for the requested time. No temporary grant is in force.
    Grant(Terms),
    /// Rewrite the temporary grant and keep its deadline. `afterwards` is a new permanent grant.
    Amend { terms: Terms, deadline: u64, afterwards: Option<Terms> },
}

/// The reason why permissions cannot be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// An existing grant covers only some agents or folders.
    LimitedGrant,
    /// An existing grant covers all folders, and the answer only some.
    UnlimitedGrant,
    /// The temporary grant cannot keep its deadline.
    TemporaryGrant,
    /// The machine is denied, and the log lifts a denial with any grant.
    Denial,
}

impl Obstacle {
    /// Returns the refusal of an answer to the machine `name` on the machine `here`.
    pub(super) fn refusal(self, name: &str, here: &str) -> ApiError {
        let text = match self {
            Self::LimitedGrant => format!(
                "{name} has a grant for specific agents or folders, which this answer would \
                 replace: to change it, run `nexus access allow` on {here}"
            ),
            Self::UnlimitedGrant => format!(
                "{name} has a grant for all folders, which this answer would replace: to change \
                 it, run `nexus access allow` on {here}"
            ),
            Self::TemporaryGrant => format!(
                "{name} has a temporary grant, which this answer would cut short: to change it, \
                 run `nexus access allow` on {here}"
            ),
            Self::Denial => format!(
                "{name} is denied, and a grant would also end that denial: to accept that, \
                 run `nexus access allow` on {here}"
            ),
        };
        ApiError::new(ErrorCode::Conflict, text)
    }
}

/// Returns the change that adds permissions until a time, or permanently. `temporary` is the
/// temporary grant in force, with its deadline. The added permissions end with it, if it ends
/// first.
pub(super) fn plan(
    permanent: Option<&Terms>,
    temporary: Option<(&Terms, u64)>,
    added: &Terms,
    until: Option<u64>,
) -> Result<Change, Obstacle> {
    let covers = |terms: Option<&Terms>| {
        terms.is_some_and(|it| {
            includes_scope(it, added) && added.rights.iter().all(|access| it.has(*access))
        })
    };
    let in_force = temporary.map(|(terms, _)| terms).or(permanent);
    if covers(in_force) && (until.is_some() || covers(permanent)) {
        return Ok(Change::Nothing);
    }
    let terms = extended(in_force, added)?;
    let Some((_, deadline)) = temporary else { return Ok(Change::Grant(terms)) };
    let afterwards = match until {
        Some(until) if until < deadline => return Err(Obstacle::TemporaryGrant),
        Some(_) => None,
        None => Some(extended(permanent, added)?),
    };
    Ok(Change::Amend { terms, deadline, afterwards })
}

/// Returns whether a grant covers all agents, and either all folders or those of an answer.
fn includes_scope(terms: &Terms, added: &Terms) -> bool {
    terms.agents.is_empty() && (terms.folders.is_empty() || terms.folders == added.folders)
}

/// Returns a grant's terms with further permissions, leaving out those that `steer` includes.
fn extended(terms: Option<&Terms>, added: &Terms) -> Result<Terms, Obstacle> {
    // A grant has no permissions here if it is limited to agents that this version does not know.
    if terms.is_some_and(|it| !includes_scope(it, added) || it.rights.is_empty()) {
        return Err(Obstacle::LimitedGrant);
    }
    if terms.is_some_and(|it| it.folders != added.folders) {
        return Err(Obstacle::UnlimitedGrant);
    }

    let mut rights = terms.map(|it| it.rights.clone()).unwrap_or_default();
    rights.extend(&added.rights);
    if rights.contains(&Access::Steer) {
        rights.retain(|right| matches!(right, Access::Steer | Access::Approve));
    }
    Ok(Terms { rights, ..added.clone() })
}

#[cfg(test)]
mod tests {
    use Access::{Approve, Read, Send, Steer, Stop};

    use super::*;

    const HOUR: Option<u64> = Some(3_600_000);

    fn terms(rights: &[Access]) -> Terms {
        Terms { rights: rights.iter().copied().collect(), ..Terms::default() }
    }

    #[test]
    fn answer_keeps_the_permanent_grant() {
        for until in [HOUR, None] {
            let add = |old: &[Access], new| plan(Some(&terms(old)), None, &terms(&[new]), until);
            assert_eq!(add(&[Read], Send), Ok(Change::Grant(terms(&[Read, Send]))));
            assert_eq!(add(&[Read, Approve], Steer), Ok(Change::Grant(terms(&[Approve, Steer]))));
            assert_eq!(add(&[Steer], Read), Ok(Change::Nothing));
            assert_eq!(plan(None, None, &terms(&[Send]), until), Ok(Change::Grant(terms(&[Send]))));
        }
    }

    #[test]
    fn answer_neither_prolongs_nor_shortens_a_temporary_grant() {
        let hidden = terms(&[Stop]);
        let read = terms(&[Read]);
        let add = |deadline, new, until| {
            plan(Some(&hidden), Some((&read, deadline)), &terms(&[new]), until)
        };
        let amended =
            |afterwards| Change::Amend { terms: terms(&[Read, Send]), deadline: 9, afterwards };
        assert_eq!(add(9, Send, HOUR), Ok(amended(None)));
        assert_eq!(add(9, Send, None), Ok(amended(Some(terms(&[Send, Stop])))));
        assert_eq!(add(9, Read, HOUR), Ok(Change::Nothing));
        assert_eq!(add(u64::MAX, Send, HOUR), Err(Obstacle::TemporaryGrant));
    }

    #[test]
    fn answer_for_a_folder_changes_no_other_scope() {
        let in_shop = Terms { folders: vec!["/srv/shop".into()], ..Send.into() };
        let in_blog = Terms { folders: vec!["/srv/blog".into()], ..Send.into() };
        let add = |old: &Terms| plan(Some(old), None, &in_shop, HOUR);
        assert_eq!(plan(None, None, &in_shop, HOUR), Ok(Change::Grant(in_shop.clone())));
        assert_eq!(add(&in_shop), Ok(Change::Nothing));
        assert_eq!(add(&in_blog), Err(Obstacle::LimitedGrant));
        assert_eq!(add(&terms(&[Read])), Err(Obstacle::UnlimitedGrant));
    }

    #[test]
    fn answer_never_rewrites_a_limited_grant() {
        let in_shop = Terms { folders: vec!["/srv/shop".into()], ..Send.into() };
        let read = terms(&[Read]);
        let added = terms(&[Send]);
        let refused = Err(Obstacle::LimitedGrant);
        for until in [HOUR, None] {
            assert_eq!(plan(Some(&in_shop), None, &added, until), refused);
            assert_eq!(plan(None, Some((&in_shop, 9)), &added, until), refused);
            assert_eq!(plan(Some(&Terms::default()), None, &added, until), refused);
        }
        assert_eq!(plan(Some(&in_shop), Some((&read, 9)), &added, None), refused);
    }
}
