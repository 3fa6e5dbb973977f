//! Lists and answers the requests for the consent of this machine's owner. No tool offers this,
//! because only a person may answer.

use data_encoding::HEXLOWER;
use nexus_contract::browsers::PERSON;
use nexus_contract::consent::{Answer, ConsentKind, ConsentList, ConsentRequest};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Hint};
use nexus_domain::command::consent::{self as logged, ConsentCommand, Subject};
use nexus_domain::{Actor, Command, Fault, NodeId, Read, cluster, consent, people};
use nexus_node_core::caller::CallerState;
use nexus_node_core::machines::Machines;
use nexus_node_core::{Call, Context, errors};
use nexus_node_format::time;
use nexus_raft::Request;
use nexus_rt::boxed;
use sha2::{Digest as _, Sha256};

/// The name of the command in errors.
const COMMAND: &str = "nexus access consent";

/// Returns the open requests and the standing answers.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn list(context: &Context) -> Result<ConsentList, ApiError> {
    let node = context.cluster.node();
    let fresh = context.read(|view| load(view, node)).await?;
    let marks = context.marks(&Call::new(COMMAND, CallerState::Anonymous), &fresh);
    Ok(ConsentList { marks, ..fresh.value })
}

/// Answers a request, and returns it.
///
/// # Errors
/// If the request is not open, its subject has changed, or no quorum answers.
#[boxed]
pub async fn answer(
    context: &Context,
    by: &str,
    id: &str,
    answer: Answer,
) -> Result<ConsentRequest, ApiError> {
    let by = checked_person(by)?;
    let node = context.cluster.node();
    let read = context.read(|view| Ok((consent::requests(view, node)?, Machines::load(view)?)));
    let (open, machines) = read.await?.value;
    let Some(request) = open.into_iter().find(|request| id_of(request) == id) else {
        let text = format!(
            "request {id:.80} is not open on this machine: it may have been answered or changed. \
             If another machine was asked, answer on that machine"
        );
        let hint = Hint::text("the Inbox and `nexus access consent` show the open requests");
        return Err(ApiError::new(ErrorCode::NotFound, text).with_hint(hint));
    };
    let answer = match answer {
        Answer::Once => logged::Answer::Once,
        Answer::Always => logged::Answer::Always,
        Answer::Decline => logged::Answer::Decline,
    };
    let subject = request.subject.clone();
    let revision = request.revision;
    propose(context, ConsentCommand::Answer { subject, revision, answer, by }).await?;
    Ok(describe(request, &machines))
}

/// Always consents to a machine or a person, or with `None` to all permanent machines.
///
/// # Errors
/// If the name is unknown or is that of this machine, or no quorum answers.
#[boxed]
pub async fn trust(context: &Context, by: &str, name: Option<&str>) -> Result<(), ApiError> {
    let by = checked_person(by)?;
    let read = context.read(|view| Ok((Machines::load(view)?, cluster::members(view)?)));
    let (machines, members) = read.await?.value;
    if let Some(name) = name.filter(|name| machines.find(name).is_err()) {
        let name = name.to_lowercase();
        let person = format!("{PERSON}{}", name.caller_kind().person().unwrap_or(&name));
        if members.iter().any(|it| it.owner.as_ref() == Some(&person)) {
            return propose(context, ConsentCommand::TrustPerson { person, by }).await;
        }
    }

    let machine = name.map(|name| machines.find(name)).transpose()?;
    if let Some(name) = name
        && machine == Some(context.cluster.node())
    {
        return Err(ApiError::invalid(format!("{name} is this machine: name another one")));
    }
    propose(context, ConsentCommand::Trust { machine, by }).await
}

/// Returns the requests that a person on a machine can answer.
pub(crate) fn requests(state: &dyn Read, node: NodeId) -> Result<Vec<ConsentRequest>, Fault> {
    let open = consent::requests(state, node)?;
    let machines = Machines::load(state)?;
    Ok(open.into_iter().map(|request| describe(request, &machines)).collect())
}

fn load(state: &dyn Read, node: NodeId) -> Result<ConsentList, Fault> {
    let standing = consent::standing(state, node)?;
    let machines = Machines::load(state)?;
    let people = standing.people.iter().filter_map(|id| id.caller_kind().person());
    Ok(ConsentList {
        trusted_people: people.map(str::to_owned).collect(),
        requests: requests(state, node)?,
        trusted: machines.names(&standing.trusted),
        denied: machines.names(&standing.denied),
        trusts_all: standing.trusts_all,
        ..ConsentList::default()
    })
}

fn describe(request: consent::Request, machines: &Machines) -> ConsentRequest {
    let (kind, task) = match &request.subject {
        Subject::Task(task) => (ConsentKind::Task, Some(task.to_string())),
        Subject::Push(task) => (ConsentKind::Push, Some(task.to_string())),
        Subject::Settings(_) => (ConsentKind::Settings, None),
        Subject::Head(..) => (ConsentKind::Head, None),
    };
    ConsentRequest {
        id: id_of(&request),
        kind,
        machines: machines.names(&request.machines),
        from: request.from_names,
        people: request.people,
        task,
        title: request.title,
        change: request.change,
        at: time::text(request.at),
    }
}

/// Returns a request's id. It has the revision, so an answer never covers an unseen change.
fn id_of(consent::Request { subject, revision, .. }: &consent::Request) -> String {
    let hash = |text: String| HEXLOWER.encode(&Sha256::digest(text));
    match subject {
        Subject::Task(task) => format!("task-{task}-{revision}"),
        Subject::Push(task) => format!("push-{task}-{revision}"),
        Subject::Settings(repo) => format!("settings-{:.8}-{revision}", repo.0),
        Subject::Head(repo, branch) => {
            let branch = branch.as_deref().unwrap_or_default();
            format!("head-{:.8}-{revision}", hash(format!("{repo} {branch}")))
        }
    }
}

fn checked_person(by: &str) -> Result<String, ApiError> {
    let rule = "must be a person: use person:NAME";
    let person = people::is_person(by).then(|| by.to_owned());
    person.ok_or_else(|| ApiError::of_field(ErrorCode::InvalidArguments, "by", rule))
}

async fn propose(context: &Context, command: ConsentCommand) -> Result<(), ApiError> {
    let request = Request { actor: Actor::Node, id: None, command: Command::Consent(command) };
    let committed = Box::pin(context.cluster.propose(request)).await;
    let hint = Hint::text("check `nexus access consent`, and answer again if needed");
    committed.map(drop).map_err(|error| errors::admin_write_failed(COMMAND, error, hint))
}
