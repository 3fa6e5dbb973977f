//! Goes through the items of the Inbox in a terminal, and asks for the answer to each.

use std::collections::BTreeSet;

use nexus_contract::approvals::{
    AnswerRequest, ApprovalList, ApprovalView, PATH_APPROVALS, QUESTION_TOOL,
};
use nexus_contract::board::{Action, Board, BoardInput, Code};
use nexus_contract::consent::{Answer, ConsentList, ConsentRequest, PATH_CONSENT};
use nexus_contract::decisions::{self, Decide, DecideInput, Decision, State};
use nexus_contract::http::Done;
use nexus_contract::inbox::{Item, RepositoryAlert};
use nexus_contract::mail::{DirectMessage, Reply, ReplyInput};
use nexus_contract::rights::{AccessRequestView, GrantList, PATH_ACCESS, RightsRequest};
use nexus_contract::tasks::Task;
use nexus_node_format::inbox::{self, Subject};
use nexus_node_format::names::shown_name;
use nexus_node_format::time::local_text;
use serde_json::Value;

use super::{list, messages};
use crate::machine::MachineArgs;
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, agents, consent, meeting, outbox, prompt, send, task};

/// The duration of a permission that is granted here.
const GRANT_SECONDS: u32 = 3_600;

/// Asks about the messages that expect a reply, and then about each item.
pub(super) async fn run(
    caller: &CallerArgs,
    messages: &[DirectMessage],
    entries: &[(Item, Subject<'_>)],
    out: &mut Out,
) -> Result<(), Failure> {
    reply_to(caller, messages, out).await?;
    for (item, subject) in entries {
        match Box::pin(ask(caller, item, *subject, out)).await {
            // Somebody else was faster, or this person may not answer. The others may still work.
            Err(Failure::Refused(error)) if Exit::of(error.code) == Exit::Failed => {
                out.error(&error.describe(|_| None));
            }
            asked => asked?,
        }
    }
    Ok(())
}

async fn ask(
    caller: &CallerArgs,
    item: &Item,
    subject: Subject<'_>,
    out: &mut Out,
) -> Result<(), Failure> {
    // A task's own heading begins with an empty line, and states its risk.
    if !matches!(subject, Subject::Task(_)) {
        out.line(if item.is_risky { "\nHigh risk:" } else { "" });
    }
    match subject {
        Subject::Task(task) => {
            let own = std::slice::from_ref(&task.id);
            for id in if item.tasks.is_empty() { own } else { &item.tasks } {
                let has_changes = task.code().is_some_and(Code::has_changes);
                let mut comment = None;
                match Box::pin(task::answer::ask(caller, id, &mut comment, out)).await {
                    Ok(Some(action)) if has_changes && action != Action::Cancel => {
                        out.hint(&format!("`nexus task wait {id}` follows it into your clone"));
                    }
                    Ok(_) => {}
                    Err(Failure::Queued(result)) => outbox::show_queued(&result, out),
                    Err(failure) => return Err(failure),
                }
            }
        }
        Subject::Approval(approval) => answer_approval(caller, approval, out).await?,
        Subject::Consent(request) => answer_consent(caller, request, out).await?,
        Subject::AccessRequest(request) => answer_access(caller, item, request, out).await?,
        Subject::Draft(found) => meeting::ask_for_stance(caller, found, out).await?,
        Subject::Vote(decision) => vote(caller, decision, out).await?,
        Subject::Repository(alert) => answer_alert(caller, item, alert, out).await?,
        Subject::Action(action) => {
            outbox::describe_refused(action, out);
            if prompt::choose(&[("d", "discard", ())], out)?.is_some() {
                super::discard(caller, action.id, out).await?;
            }
        }
        Subject::Saved(change) => {
            list::show_saved(item, change, out);
            if prompt::choose(&[("d", "dismiss", ())], out)?.is_some() {
                super::dismiss(caller, &item.key, out).await?;
            }
        }
        Subject::Storage(warning) => {
            out.line(&format!("{}: {}", inbox::headline(item), warning.text));
            if prompt::choose(&[("d", "dismiss", ())], out)?.is_some() {
                super::dismiss(caller, &item.key, out).await?;
            }
        }
        Subject::Worker(worker) => {
            out.line(&format!("{}: {}", inbox::headline(item), worker.why));
            out.note("It resumes by itself once that is fixed.");
        }
        Subject::Cluster(problem) => out.line(&format!("{}: {problem}", inbox::headline(item))),
    }
    Ok(())
}

/// Asks about the approvals of a task's agent, except those in `asked`, to which it adds them.
pub(crate) async fn approvals_of(
    caller: &CallerArgs,
    task: &Task,
    asked: &mut BTreeSet<String>,
    out: &mut Out,
) -> Result<(), Failure> {
    let path = MachineArgs::here(caller).path(PATH_APPROVALS, &[]);
    let list: ApprovalList = caller.local.node()?.get(&path).await?;
    let owner = task.board.as_ref().and_then(|work| work.owner.as_ref());
    for approval in &list.approvals {
        let agent = format!("{}:{}", approval.agent, approval.session_id);
        if owner.is_some_and(|owner| owner.id == agent) && asked.insert(approval.id.clone()) {
            answer_approval(caller, approval, out).await?;
        }
    }
    Ok(())
}

/// Like [`approvals_of`], for the requests for consent that may hold up a task.
pub(crate) async fn consent_for(
    caller: &CallerArgs,
    task: &Task,
    asked: &mut BTreeSet<String>,
    out: &mut Out,
) -> Result<(), Failure> {
    let list: ConsentList = caller.local.node()?.get(PATH_CONSENT).await?;
    for request in &list.requests {
        if request.task.iter().all(|id| *id == task.id) && asked.insert(request.id.clone()) {
            answer_consent(caller, request, out).await?;
        }
    }
    Ok(())
}

/// Shows the unread messages, and asks for the replies that they expect. A question stays unread,
/// so it skips those in `asked`, to which it adds them.
pub(crate) async fn new_messages(
    caller: &CallerArgs,
    asked: &mut BTreeSet<String>,
    out: &mut Out,
) -> Result<(), Failure> {
    let (mut read, _, unconfirmed) = messages::fetch(caller).await?;
    read.messages.retain(|it| !it.is_question || asked.insert(it.message_id.clone()));
    read.messages.iter().for_each(|message| messages::show(message, out));
    unconfirmed.confirm(caller, out).await;
    reply_to(caller, &read.messages, out).await
}

async fn reply_to(
    caller: &CallerArgs,
    messages: &[DirectMessage],
    out: &mut Out,
) -> Result<(), Failure> {
    for message in messages.iter().filter(|message| message.expects_reply) {
        let message_id = message.message_id.clone();
        let from = &message.from;
        let from = shown_name(&from.id, &from.name);
        let start = inbox::one_line(&message.text);
        let question = format!("\n{from}: {start}\nReply, or press Enter to do that later:");
        let Some(text) = prompt::text(&question, out)? else {
            out.hint(&format!("reply with `nexus send --answer {message_id} TEXT`"));
            continue;
        };
        let input = ReplyInput::of_person(message_id, text);
        caller.call::<Reply>(&input, out, |sent, out| out.line(&send::describe(&sent))).await?;
    }
    Ok(())
}

async fn answer_approval(
    caller: &CallerArgs,
    approval: &ApprovalView,
    out: &mut Out,
) -> Result<(), Failure> {
    agents::describe_approval(approval, out);
    let mut request = AnswerRequest {
        id: approval.id.clone(),
        allow: true,
        answers: serde_json::Map::new(),
        for_session: false,
        reason: None,
        by: Some(caller.by()),
    };
    let questions = agents::list(&approval.input, "questions");
    if approval.tool == QUESTION_TOOL && !questions.is_empty() {
        for question in questions.iter().filter_map(|it| it.get("question")?.as_str()) {
            let asked = format!("{question} Press Enter to answer later.");
            let Some(answer) = prompt::text(&asked, out)? else { return Ok(()) };
            request.answers.insert(question.to_owned(), Value::from(answer));
        }
    } else {
        let choices = approval_choices(&approval.input);
        let Some(allow) = prompt::choose(&choices, out)? else { return Ok(()) };
        request.allow = allow;
    }
    let done: Done = caller.local.node()?.post(PATH_APPROVALS, &request).await?;
    out.line(&done.message);
    Ok(())
}

/// Returns the answers to an approval. Nobody may allow an action whose details were not shown.
fn approval_choices(input: &Value) -> Vec<(&'static str, &'static str, bool)> {
    let allow = (!input.is_null()).then_some(("y", "allow", true));
    allow.into_iter().chain([("n", "deny", false)]).collect()
}

async fn answer_consent(
    caller: &CallerArgs,
    request: &ConsentRequest,
    out: &mut Out,
) -> Result<(), Failure> {
    consent::describe_request(request, out);
    let choices = [("y", "consent once", Answer::Once), ("n", "decline", Answer::Decline)];
    let Some(answer) = prompt::choose(&choices, out)? else { return Ok(()) };
    consent::send_answer(request.id.clone(), answer, caller, out).await.map(drop)
}

async fn answer_access(
    caller: &CallerArgs,
    item: &Item,
    request: &AccessRequestView,
    out: &mut Out,
) -> Result<(), Failure> {
    list::show_access_request(request, out);
    match prompt::choose(&[("y", "allow for an hour", true), ("n", "deny", false)], out)? {
        Some(true) => {
            let machine = &request.machine;
            let access = request.access.as_str();
            let answer = RightsRequest {
                who: machine.clone(),
                rights: vec![request.access],
                folders: request.folder.iter().cloned().collect(),
                seconds: Some(GRANT_SECONDS),
                by: Some(caller.by()),
                ..RightsRequest::default()
            };
            let posted = caller.local.node()?.post::<_, GrantList>(PATH_ACCESS, &answer).await;
            let grants = posted?.grants;
            // The permission ends with the machine's temporary grant, if that ends first.
            let grant = grants.iter().find(|it| it.who == *machine && !it.in_settings);
            out.line(&match grant.and_then(|grant| grant.until.as_deref()) {
                Some(until) => {
                    let scope = agents::permissions::describe_scope(request);
                    format!("Granted {access} to {machine} until {}, {scope}.", local_text(until))
                }
                None => format!("{machine} already has the permission {access}."),
            });
            Ok(())
        }
        Some(false) => super::dismiss(caller, &item.key, out).await,
        None => Ok(()),
    }
}

async fn vote(caller: &CallerArgs, decision: &Decision, out: &mut Out) -> Result<(), Failure> {
    let is_voting = decision.state == State::Voting;
    let role = if is_voting { "" } else { ", which you settle" };
    out.line(&format!("{} (vote {}{role})", decision.question, decision.id));
    let keys = vote_keys(&decision.options);
    let options = keys.iter().zip(&decision.options);
    let choices: Vec<_> = options.map(|(key, it)| (key.as_str(), it.as_str(), it)).collect();
    let Some(option) = prompt::choose(&choices, out)? else { return Ok(()) };
    let input = DecideInput {
        action: if is_voting { decisions::Action::Vote } else { decisions::Action::Settle },
        id: Some(decision.id),
        option: Some(option.clone()),
        round: Some(decision.round),
        ..DecideInput::default()
    };
    let show = |_, out: &mut Out| out.line(&format!("You chose {option}."));
    caller.call::<Decide>(&input, out, show).await.map(drop)
}

/// Returns a key for each option: numbers, or letters if an option starts with a digit. No key
/// equals an option, so an answer has only one meaning.
fn vote_keys(options: &[String]) -> Vec<String> {
    if !options.iter().any(|option| option.starts_with(|it: char| it.is_ascii_digit())) {
        return (1..=options.len()).map(|number| number.to_string()).collect();
    }
    let is_free = |key: &String| !options.iter().any(|option| option.eq_ignore_ascii_case(key));
    ('a'..='z').map(String::from).filter(is_free).take(options.len()).collect()
}

async fn answer_alert(
    caller: &CallerArgs,
    item: &Item,
    alert: &RepositoryAlert,
    out: &mut Out,
) -> Result<(), Failure> {
    out.line(&format!("{}:", inbox::headline(item)));
    alert.text.lines().for_each(|line| out.line(&format!("  {line}")));
    if alert.can_be_dismissed() && prompt::choose(&[("d", "dismiss", ())], out)?.is_some() {
        return super::dismiss(caller, &item.key, out).await;
    }
    if alert.refused.is_empty() || prompt::choose(&[("y", "retry them all", ())], out)?.is_none() {
        return Ok(());
    }
    for refused in &alert.refused {
        let task_id = Some(refused.id.clone());
        let revision = Some(refused.revision);
        let input =
            BoardInput { action: Action::Accept, task_id, revision, ..BoardInput::default() };
        caller.person.call::<Board>(&caller.local, &input).await?;
        out.line(&format!("Task {} is in the merge queue again.", refused.id));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn approval_without_details_can_only_be_denied() {
        let allow = ("y", "allow", true);
        let deny = ("n", "deny", false);
        assert_eq!(approval_choices(&Value::Null), [deny]);
        assert_eq!(approval_choices(&serde_json::json!({"command": "ls"})), [allow, deny]);
    }

    #[test]
    fn vote_keys_differ_from_all_options() {
        let keys = |options: [&str; 3]| vote_keys(&options.map(str::to_owned));
        assert_eq!(keys(["red", "green", "b"]), ["1", "2", "3"]);
        assert_eq!(keys(["2", "4", "8"]), ["a", "b", "c"]);
        assert_eq!(keys(["B", "2 days", "never"]), ["a", "c", "d"]);
    }
}
