//! Hides the people that a person's own machines created before state version 25.
//!
//! Such a machine first claimed an owner by its login name. Only the machine knows that name, and
//! that it joined as its inviter's own.

use nexus_contract::ApiError;
use nexus_contract::browsers::PERSON;
use nexus_domain::cluster::{self, Member};
use nexus_domain::command::{ClusterCommand, Role};
use nexus_domain::{Fault, NodeId, Read, people};
use nexus_rt::{CancellationToken, boxed};

use super::{RETRY_DELAY, propose, set};
use crate::{Context, errors};

/// The login name in the image of `compose.yaml`, which is no person's.
const IMAGE_LOGIN: &str = "nexus";

/// Hides this machine's spare names, once the cluster can. `joined_as_own` says whether the machine
/// has joined with `--mine`.
#[boxed]
pub async fn hide_spare_names(context: Context, joined_as_own: bool, token: CancellationToken) {
    let login = nexus_node_config::owner::login_name();
    if !joined_as_own && login != IMAGE_LOGIN {
        return;
    }

    let work = async {
        let mut hints = context.cluster.background_hints();
        loop {
            match hide(&context, &login).await {
                Ok(true) => return,
                Ok(false) => {}
                Err(error) => tracing::debug!(%error, "a spare name is not hidden yet"),
            }
            tokio::time::sleep(RETRY_DELAY).await;
            let _any_change = hints.recv().await;
        }
    };
    token.run_until_cancelled(Box::pin(work)).await;
}

/// Returns whether nothing is left to do.
async fn hide(context: &Context, login: &str) -> Result<bool, ApiError> {
    let own = context.cluster.node();
    let known = context.cluster.read_local(|view| with_inviter(view, own));
    let Some((member, inviter)) = known.map_err(errors::read_failed)? else { return Ok(false) };
    let Some(owner) = inviter.and_then(|inviter| inviter.owner) else { return Ok(true) };
    let plain = format!("{PERSON}{login}");
    let with_machine = format!("{plain}-{}", member.name.to_ascii_lowercase());

    let is_compose_node = login == IMAGE_LOGIN && member.role == Role::Voter && owner == plain;
    if is_compose_node && member.owner.as_ref() == Some(&with_machine) {
        set(context, own, owner).await?;
    } else if member.owner != Some(owner) {
        // A person has given the machine to somebody else.
        return Ok(true);
    }

    for person in [with_machine, plain] {
        let is_spare = context.cluster.read_local(|view| people::is_spare_name(view, &person, own));
        if is_spare.map_err(errors::read_failed)? {
            propose(context, ClusterCommand::MergePerson { person }).await?;
        }
    }
    Ok(true)
}

/// Returns a member and its inviter, once the state has the member.
fn with_inviter(state: &dyn Read, node: NodeId) -> Result<Option<(Member, Option<Member>)>, Fault> {
    let Some(member) = cluster::member(state, node)? else { return Ok(None) };
    let inviter = member.invited_by.map(|inviter| cluster::member(state, inviter)).transpose()?;
    Ok(Some((member, inviter.flatten())))
}
