//! The language of the scripts: consent.
//!
//! `consent ANSWER` answers the oldest request of the machine `for=` (1). `asks MACHINE` lists the
//! requests, and `shown MACHINE` the change of the oldest one.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::ConsentCommand;
use nexus_domain::consent::{self, Answer, Request, Subject};
use nexus_domain::{MemoryStore, NodeId, mail, repos};

use super::repos::{commit, repo};
use super::team::words;
use super::{Result, key, position};

/// Parses a command; `None` if the word is not one of these.
pub(super) fn command(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<ConsentCommand>> {
    let by = String::from("person:pia");
    let branch = None;
    Ok(Some(match name {
        "always" => ConsentCommand::Trust { machine: words(args).parse().ok(), by },
        "consent" => {
            let request = oldest(state, key(args, "for")?.unwrap_or(NodeId(1)))?;
            let revision = key(args, "revision")?.unwrap_or(request.revision);
            let answer = match words(args).as_str() {
                "once" => Answer::Once,
                "always" => Answer::Always,
                _ => Answer::Decline,
            };
            ConsentCommand::Answer { subject: request.subject, revision, answer, by }
        }
        "ask-head" => {
            let commit = commit(&words(args));
            let text = words(args);
            ConsentCommand::AskHead { repo: repo(args), branch, commit, text }
        }
        "accept-head" => {
            ConsentCommand::AcceptHead { repo: repo(args), branch, commit: commit(&words(args)) }
        }
        _ => return Ok(None),
    }))
}

fn oldest(state: &MemoryStore, machine: NodeId) -> Result<Request> {
    Ok(consent::requests(state, machine)?.into_iter().next().ok_or("no request is open")?)
}

/// Answers a query; `None` if the word is not one of these.
pub(super) fn query(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    let answer = match name {
        "asks" => {
            let requests = consent::requests(state, position(args, "machine")?)?;
            let all: Vec<String> = requests.iter().map(describe).collect();
            if all.is_empty() { "none".to_owned() } else { all.join("; ") }
        }
        "declined-alerts" => {
            let all = repos::alerts(state)?.into_iter().filter(|it| it.key.contains(":declined:"));
            let has_fix = |it: &repos::Alert| it.is_stuck && it.text.contains("`nexus repo add`");
            all.filter(has_fix).count().to_string()
        }
        "last-mail" => {
            let last = mail::all(state).flatten().max_by_key(|(_, envelope, _)| envelope.id);
            last.and_then(|(.., text)| text).unwrap_or_default()
        }
        "shown" => oldest(state, position(args, "machine")?)?.change.replace('\n', "; "),
        "trusted" => format!("{:?}", consent::standing(state, position(args, "machine")?)?.trusted),
        "denied" => format!("{:?}", consent::standing(state, position(args, "machine")?)?.denied),
        "accepted-head" => {
            let head =
                consent::accepted_head(state, position(args, "machine")?, &repo(args), None)?;
            format!("{:.1}", head.unwrap_or_default())
        }
        "in-force" => {
            let row = repos::repository(state, &repo(args))?.ok_or("no repository")?;
            let pending = consent::pending_settings(state, &row.id)?.map(|it| it.waiting_for);
            let settings = row.target.unwrap_or_default().settings;
            format!("setup={:?} land={:?} pending={pending:?}", settings.setup, settings.land)
        }
        _ => return Ok(None),
    };
    Ok(Some(format!("{name}: {answer}\n")))
}

fn describe(request: &Request) -> String {
    let subject = match &request.subject {
        Subject::Task(id) => format!("task {id}"),
        Subject::Push(id) => format!("push {id}"),
        Subject::Settings(_) => "settings".to_owned(),
        Subject::Head(..) => "head".to_owned(),
    };
    format!("{subject} of {:?} on {:?}", request.from, request.machines)
}
