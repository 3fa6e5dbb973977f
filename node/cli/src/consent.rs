//! The commands of `nexus access` that decide what other machines may run on this one, and push
//! from it.

use nexus_contract::consent::{
    Answer, ConsentAnswer, ConsentKind, ConsentList, ConsentRequest, PATH_CONSENT,
    PATH_CONSENT_ANSWER, PATH_CONSENT_TRUST, TrustRequest,
};
use nexus_node_format::health::stale_cause;
use nexus_node_format::time::stale_notice;
use nexus_rt::terminal::revealed;

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

/// A question or a decision about consent.
#[derive(Debug)]
pub(crate) enum Request {
    /// List the open requests, and the machines that need no consent
    List,
    /// Consent to a request
    Give {
        /// The request's id
        id: String,
        /// Also consent to all later changes from the same people
        always: bool,
    },
    /// Decline a request
    Decline {
        /// The request's id
        id: String,
    },
    /// Consent to all changes from a person or machine, who can then run commands as you
    Always(TrustArgs),
}

#[derive(Debug, clap::Args)]
pub(crate) struct TrustArgs {
    /// A person, with all their machines, or one machine. person:NAME is always a person
    #[arg(required_unless_present = "all", value_name = "WHO")]
    machine: Option<String>,
    /// Consent to all permanent machines, including those that join later
    #[arg(long, conflicts_with = "machine")]
    all: bool,
}

/// Sends a request to the node, and shows its answer.
pub(crate) async fn send(
    request: Request,
    caller: &CallerArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let node = caller.local.node()?;
    let list: Result<ConsentList, _> = match request {
        Request::List => node.get(PATH_CONSENT).await,
        Request::Always(TrustArgs { machine, all }) => {
            let request = TrustRequest { machine, all, by: Some(caller.by()) };
            node.post(PATH_CONSENT_TRUST, &request).await
        }
        Request::Give { id, always } => {
            let answer = if always { Answer::Always } else { Answer::Once };
            return send_answer(id, answer, caller, out).await;
        }
        Request::Decline { id } => return send_answer(id, Answer::Decline, caller, out).await,
    };
    let list = list?;
    if out.is_json() {
        out.value(&list);
        return Ok(Exit::Done);
    }
    show_trusted(&list, out);
    if !list.denied.is_empty() {
        let denied = list.denied.join(", ");
        out.line(&format!("You have denied {denied}."));
    }
    if list.requests.is_empty() {
        out.line("Nothing waits for your consent.");
    }
    for request in &list.requests {
        show_request(request, out);
    }
    if list.marks.stale == Some(true) {
        let notice = stale_notice(list.marks.as_of.as_deref());
        out.warning(&format!("{}: {notice}", stale_cause(list.marks.catching_up)));
    }
    Ok(Exit::Done)
}

pub(crate) async fn send_answer(
    id: String,
    answer: Answer,
    caller: &CallerArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let body = ConsentAnswer { id, answer, by: Some(caller.by()) };
    let answered = caller.local.node()?.post(PATH_CONSENT_ANSWER, &body).await;
    let request: ConsentRequest = answered?;
    if out.is_json() {
        out.value(&request);
        return Ok(Exit::Done);
    }
    let from = request.people.join(", ");
    let action = action(&request);
    let done = if answer == Answer::Decline { "Declined" } else { "Consented to" };
    out.line(&format!("{done} the request from {from} to {action}."));
    if answer == Answer::Always {
        out.line(&format!("You always consent to {from}, on all your machines."));
        out.hint("to withdraw that, run `nexus access deny NAME`");
    }
    Ok(Exit::Done)
}

/// Shows the machines that need no consent.
pub(crate) fn show_trusted(list: &ConsentList, out: &mut Out) {
    if list.trusts_all {
        out.line("You always consent to permanent machines, unless you deny them.");
    }
    if !list.trusted_people.is_empty() {
        out.line(&format!("You always consent to {}.", list.trusted_people.join(", ")));
    }
    if !list.trusted.is_empty() {
        out.line(&format!("These machines need no consent: {}.", list.trusted.join(", ")));
    }
}

/// Shows a request with its change, and the commands that answer it.
pub(crate) fn show_request(request: &ConsentRequest, out: &mut Out) {
    describe_request(request, out);
    let id = &request.id;
    out.hint(&format!("nexus access consent {id}, or nexus access decline {id}"));
}

/// Shows a request with its change.
pub(crate) fn describe_request(request: &ConsentRequest, out: &mut Out) {
    let ConsentRequest { id, people, change, .. } = request;
    out.line(&format!("Request {id} from {}, to {}:", people.join(", "), action(request)));
    show_change(change, out);
    match request.kind {
        ConsentKind::Task => out.line(
            "This task spends your tokens, and can read the credentials that you pass in. Without \
             a sandbox, it runs commands as you.",
        ),
        ConsentKind::Push => out.line(
            "The push uses your credentials. Without a sandbox, the check also runs this task's \
             code as you.",
        ),
        ConsentKind::Settings | ConsentKind::Head => {}
    }
}

/// Shows a change exactly, because another machine wrote it.
pub(crate) fn show_change(change: &str, out: &mut Out) {
    revealed(change).lines().for_each(|line| out.line(&format!("  {line}")));
}

fn action(ConsentRequest { kind, machines, task, title, .. }: &ConsentRequest) -> String {
    let machines = machines.join(", ");
    let task = task.as_deref().unwrap_or_default();
    match kind {
        ConsentKind::Task => format!("run task {task} {title:?} on {machines}"),
        ConsentKind::Push => format!("push task {task} {title:?} to origin from {machines}"),
        ConsentKind::Settings => format!("change the settings of {title} on {machines}"),
        ConsentKind::Head => format!("run or push new commits of {title} on {machines}"),
    }
}
