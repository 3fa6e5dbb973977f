//! Changes the owners of machines.

use nexus_contract::browsers::PERSON;
use nexus_contract::http::Done;
use nexus_contract::{ApiError, CallerId as _, ErrorCode};
use nexus_domain::cluster::{self, Member};
use nexus_domain::{membership, ownership};
use nexus_node_config::value;
use nexus_node_core::{Context, errors, keys, owner};
use nexus_rt::boxed;

use crate::members;

/// Asks for a person as the owner of the member with this name or id, or confirms its request.
///
/// # Errors
/// If there is no such member, it has not agreed, or no quorum answers. If the name is taken: the
/// request then stays open for its confirmation.
#[boxed]
pub async fn set(context: &Context, name: &str, person: &str) -> Result<Done, ApiError> {
    let person = value::person(person.trim())
        .map_err(|fix| ApiError::of_field(ErrorCode::InvalidArguments, "owner", &fix))?;
    let all = context.read(|view| cluster::members(view)).await?.value;
    let member = members::find(&all, name)?;
    let is_own = member.owner == owner::recorded(context, context.cluster.node());

    let Some(next_step) = request(context, member, &person).await? else {
        return Ok(Done::new(describe_change(context, member, &person)?));
    };
    if is_own {
        let text = format!("the name {person} is taken, so the owner is unchanged. {next_step}");
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    Ok(Done::new(format!("You have confirmed it, but others have yet to. {next_step}")))
}

/// Proposes a person as a member's owner. Returns the next step if that needs confirmation.
pub(crate) async fn request(
    context: &Context,
    member: &Member,
    person: &str,
) -> Result<Option<String>, ApiError> {
    owner::set(context, member.id, format!("{PERSON}{person}")).await?;
    // A new owner needs a key before their first direct message.
    keys::wait(context).await;
    let read = context.cluster.read_local(|view| {
        let name = cluster::member(view, member.id)?.map(|member| member.name);
        Ok((name, membership::missing_confirmations(view, member.id)?))
    });
    let (machine, missing) = read.map_err(errors::read_failed)?;
    let Some(machine) = machine else { return Ok(None) };
    if missing.is_empty() {
        return Ok(None);
    }

    let names: Vec<&str> = missing.iter().filter_map(|id| id.caller_kind().person()).collect();
    Ok(Some(format!(
        "If {machine} belongs to {person}, {} must run `nexus machine owner {person} --on \
         {machine}` on a machine of their own.",
        names.join(" and ")
    )))
}

/// Reports a member's new owner, and what has become of the former one.
fn describe_change(context: &Context, before: &Member, person: &str) -> Result<String, ApiError> {
    let machine = &before.name;
    let report = format!("{machine} belongs to {person}.");
    let id = before.owner.as_deref().unwrap_or_default();
    let Some(former) = id.caller_kind().person().filter(|former| *former != person) else {
        return Ok(report);
    };

    let holder = context.cluster.read_local(|view| ownership::owner_of_caller(view, id));
    let kept = if holder.map_err(errors::read_failed)?.as_deref() == Some(id) {
        format!("The messages and tasks of {former} stay with their other machines.")
    } else {
        format!("{person} keeps the name {former}, with its messages: `nexus inbox --as {former}`.")
    };
    Ok(format!("{report} {kept} To sign a browser in as {person}, run `nexus open` on {machine}."))
}
