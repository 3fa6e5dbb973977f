//! Resolves the names of invitees, and the tool `invite_to_meeting`.

use nexus_contract::agents::AgentKind;
use nexus_contract::browsers::PERSON;
use nexus_contract::meetings::{InviteInput, InviteOutput};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Hint, Listing, Reason};
use nexus_domain::command::meetings::Invitees;
use nexus_domain::conversations::CallerRow;
use nexus_domain::limits::NAME_CHARS_MAX;
use nexus_domain::limits::moderation::INVITEES_MAX;
use nexus_domain::tasks::{self, Stage};
use nexus_domain::{Fault, MeetingCommand, Read, conversations, meetings, people, profiles};
use nexus_node_coding::Replies;
use nexus_node_core::caller::Caller;
use nexus_node_core::{Call, Context, ToolResult};

use crate::messaging::addresses::Origin;
use crate::suggestions::{offline_with_name, participants};

/// `invite_to_meeting`.
pub(crate) async fn invite(
    context: &Context,
    replies: &Replies,
    call: &Call<'_>,
    InviteInput { meeting_id: id, with, remove }: InviteInput,
) -> ToolResult {
    let invitees = invitees(context, replies, call, &id, &with).await?;
    let removed = resolve(context, call, &id, "remove", &remove, |_| false).await?;
    let change = MeetingCommand::ChangeMembers { meeting: id.clone(), invitees, removed };
    super::propose(context, call, &id, change).await?;
    let (meeting, marks) = super::meeting(context, &id).await?;
    marks.stamp(&InviteOutput::from(meeting))
}

/// Resolves the names that a caller wants to invite. `meeting` is empty for a new one.
pub(super) async fn invitees(
    context: &Context,
    replies: &Replies,
    call: &Call<'_>,
    meeting: &str,
    names: &[String],
) -> Result<Invitees, ApiError> {
    let Caller { id: caller, cwd, .. } = call.require_caller()?;
    let cluster = &context.cluster;
    let is_installed = |name: &str| !cwd.is_empty() && replies.is_installed_agent(name);
    let ids = resolve(context, call, meeting, "with", names, is_installed).await?;

    let lacks_profile = |name: &str| {
        cluster.read_local(|view| profiles::profile(view, name)).is_ok_and(|found| found.is_none())
    };
    let mut profile_names = ids.iter().filter_map(|id| id.caller_kind().profile());
    let folder =
        profile_names.any(|name| lacks_profile(name) && is_installed(name)).then(|| cwd.clone());

    let allowed = if people::is_person(caller) { Ok(()) } else { replies.check_agent(caller) };
    match allowed {
        Err(why) if ids.iter().any(|id| id.caller_kind().is_profile()) => {
            Err(ApiError::because(Reason::NotAllowed, why).with_field("with"))
        }
        allowed => Ok(Invitees { ids, may_start: allowed.is_ok(), folder }),
    }
}

/// The ids that a name may refer to, each with an unambiguous address.
type Matches = Result<Vec<(String, String)>, Fault>;

/// Resolves each name to one id, without duplicates. A name that matches no agent, person or
/// profile may be that of an installed agent.
async fn resolve(
    context: &Context,
    call: &Call<'_>,
    meeting: &str,
    field: &'static str,
    given: &[String],
    is_installed: impl Fn(&str) -> bool + Sync,
) -> Result<Vec<String>, ApiError> {
    let words = given.iter().flat_map(|list| list.split([',', '，', ' ']));
    let names = words.map(|name| name.trim().trim_start_matches('@'));
    let names: Vec<_> = names.filter(|name| !name.is_empty()).collect();
    if given.is_empty() {
        return Ok(Vec::new());
    }
    if !(1..=INVITEES_MAX).contains(&names.len()) {
        let text = format!("has {} names; give 1 to {INVITEES_MAX}", names.len());
        return Err(ApiError::of_field(ErrorCode::InvalidArguments, field, text));
    }

    let origin = Origin { caller: call.require_caller()?, node: context.cluster.node() };
    let query = |view: &nexus_raft::View<'_>| {
        let mut ids = Vec::new();
        for name in &names {
            let task = conversations::task_number(name).map(|id| tasks::task(view, id));
            if field == "with"
                && let Some(task) = task.transpose()?.flatten()
                && matches!(task.stage(), Stage::Done | Stage::Cancelled)
            {
                let text = format!("task {} has finished, and its workspace is gone", task.id);
                return Ok(Err(ApiError::of_field(ErrorCode::Conflict, field, text)));
            }

            let mut found = find(view, origin, meeting, name)?;
            if found.is_empty() && is_installed(&name.to_lowercase()) {
                found.push((profiles::id_of(&name.to_lowercase()), String::new()));
            }
            match found.as_slice() {
                [(id, _)] if ids.contains(id) => {}
                [(id, _)] => ids.push(id.clone()),
                [] => return unknown(view, field, name).map(Err),
                several => return Ok(Err(ambiguous(field, name, several))),
            }
        }
        Ok(Ok(ids))
    };
    context.read(query).await?.value
}

fn find_invitee(state: &dyn Read, rows: Vec<CallerRow>, name: &str) -> Matches {
    let mut found = Vec::new();
    for row in rows {
        let is_person = people::is_person(&row.id);
        let address =
            if is_person { row.id.clone() } else { conversations::full_address(state, &row)? };
        found.push((row.id, address));
    }
    let person = format!("{PERSON}{}", name.caller_kind().person().unwrap_or(name).to_lowercase());
    if people::unregistered_owner(state, &person)?.is_some() {
        found.push((person.clone(), person));
    }
    let profile = profiles::profile(state, name.caller_kind().profile().unwrap_or(name))?;
    found.extend(profile.map(|it| (profiles::id_of(&it.name), profiles::id_of(&it.name))));
    Ok(found)
}

/// Finds a member of the meeting, even one that has ended and lost its name. If no member matches,
/// finds any agent, person or profile.
fn find(state: &dyn Read, origin: Origin<'_>, meeting: &str, name: &str) -> Matches {
    let mut rows = conversations::candidates(state, name)?;
    let anywhere = find_invitee(state, rows.clone(), name)?;
    let members = meetings::members(state, meeting)?.into_iter().filter(|member| {
        member.id == name
            || member.name.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(name))
            || anywhere.iter().any(|(id, _)| *id == member.id)
    });
    let found: Vec<_> = members.map(|member| (member.id.clone(), member.id)).collect();
    if !found.is_empty() {
        return Ok(found);
    }
    origin.prefer_own_holder(state, name, &mut rows)?;
    find_invitee(state, rows, name)
}

fn ambiguous(field: &'static str, name: &str, matches: &[(String, String)]) -> ApiError {
    let addresses: Vec<_> = matches.iter().map(|(_, address)| address.as_str()).collect();
    crate::messaging::addresses::ambiguous(field, name, &addresses)
}

fn unknown(state: &dyn Read, field: &'static str, name: &str) -> Result<ApiError, Fault> {
    let name: String = name.chars().take(2 * NAME_CHARS_MAX).collect();
    let error = |text: String| ApiError::of_field(ErrorCode::NotFound, field, text);
    if let Some(task) = conversations::task_number(&name) {
        let why =
            if tasks::task(state, task)?.is_some() { "has no agent" } else { "does not exist" };
        return Ok(error(format!("task {task} {why}")));
    }
    let ended = offline_with_name(state, &name)?;
    if !ended.is_empty() {
        let hint = format!("start it again, or name it by its id: {}", ended.join(" or "));
        return Ok(error(format!("{name} has ended")).with_hint(Hint::text(hint)));
    }
    if name.to_lowercase().parse::<AgentKind>().is_ok() && field == "with" {
        let hint = "only claude and codex start by name: they must be installed here, the command \
                    must run in a folder, and all machines must be upgraded";
        let text = format!("no agent, person or profile is named {name:?}");
        return Ok(error(text).with_hint(Hint::text(hint)));
    }

    let peers = participants(state, None)?;
    let profiles = profiles::all(state)?;
    let known = peers.iter().map(String::as_str).chain(profiles.iter().map(|it| &*it.name));
    Ok(error(format!("no agent, person or profile is named {name:?}"))
        .with_hint(Listing::Peers)
        .with_suggestions(&name, known.chain(["claude", "codex"])))
}
