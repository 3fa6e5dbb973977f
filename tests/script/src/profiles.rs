//! The language of the scripts: profiles, their mentions and their reviews.
//!
//! `host=` is the node on which a profile answers. `profile-set` replaces all settings. A command
//! that expects a revision or an epoch gets the current one, unless `revision=` or `epoch=` is
//! given. `answers MENTION TEXT` needs `claims MENTION` first.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::ProfileCommand;
use nexus_domain::command::board::Comment;
use nexus_domain::command::profiles::{FirstReview, Host, ProfileSettings, Verdict};
use nexus_domain::{Epoch, MemoryStore, RepoId, chat, profiles, tasks};

use super::team::{given, list, words};
use super::{Result, key, meetings, position, text};

/// Parses a command; `None` if the word is not one of these.
pub(super) fn command(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<ProfileCommand>> {
    Ok(Some(match name {
        "profile-add" => ProfileCommand::Add { name: words(args), settings: settings(args)? },
        "profile-set" => {
            let (name, revision) = revision(state, args)?;
            ProfileCommand::Set { name, revision, settings: settings(args)? }
        }
        "profile-trust" => {
            let (name, revision) = revision(state, args)?;
            ProfileCommand::Trust { name, revision }
        }
        "profile-remove" => ProfileCommand::Remove { name: words(args) },
        "reviewer" => ProfileCommand::SetReviewer {
            repo: RepoId(given(args, "id", "a").repeat(40)),
            profile: args.next_pos().map(text),
        },
        "admits" => ProfileCommand::Admit { mention: position(args, "mention")? },
        "claims" => ProfileCommand::Claim {
            mention: position(args, "mention")?,
            process: key(args, "process")?.unwrap_or(7),
        },
        "answers" => {
            ProfileCommand::Answer { mention: position(args, "mention")?, text: words(args) }
        }
        "fails" => ProfileCommand::Fail { mention: position(args, "mention")?, why: words(args) },
        "review-begins" => ProfileCommand::BeginReview { task: position(args, "task")? },
        "review-used" => ProfileCommand::CountReview {
            task: position(args, "task")?,
            tokens: key(args, "tokens")?,
            millis: key(args, "millis")?,
        },
        "reviewed" => {
            let task = position(args, "task")?;
            let work = tasks::task(state, task)?.and_then(|task| task.workflow);
            let epoch = key(args, "epoch")?.unwrap_or(work.map_or(Epoch(0), |work| work.epoch));
            ProfileCommand::Reviewed { task, epoch, review: review(args) }
        }
        _ => return Ok(None),
    }))
}

fn revision(state: &MemoryStore, args: &mut ArgumentConsumer<'_>) -> Result<(String, u64)> {
    let name = words(args);
    let current = profiles::profile(state, &name)?.map_or(0, |profile| profile.revision);
    Ok((name, key(args, "revision")?.unwrap_or(current)))
}

fn settings(args: &mut ArgumentConsumer<'_>) -> Result<Box<ProfileSettings>> {
    let folder = given(args, "folder", "/shop");
    Ok(Box::new(ProfileSettings {
        agent: given(args, "agent", "codex"),
        model: args.take_key("model").map(text),
        instructions: given(args, "instructions", ""),
        image: args.take_key("image").map(text),
        is_read_only: key(args, "readonly")?.unwrap_or(false),
        host: key(args, "host")?.map(|node| Host { node, folder }),
        answers_agents: key(args, "agents")?.unwrap_or(false),
    }))
}

/// Parses `pass`, `changes` or `failed`, a text, and `comments=` on the first line of a file.
fn review(args: &mut ArgumentConsumer<'_>) -> FirstReview {
    let verdict = match words(args).as_str() {
        "pass" => Verdict::Passed,
        "changes" => Verdict::ChangesRequested,
        _ => Verdict::Failed,
    };
    let comment = |text| Comment { text, file: Some("cart.rs".into()), line: Some(1) };
    let comments = list(args, "comments", "").into_iter().map(comment).collect();
    FirstReview { verdict, text: words(args), comments }
}

/// Answers the queries `profiles`, `unanswered`, `placement TASK` and `transcript COUNT`; `None`
/// for any other word.
pub(super) fn query(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    let mut lines = Vec::new();
    match name {
        "profiles" => {
            for profiles::Profile { name, settings, authors, trusted_on, .. } in
                profiles::all(state)?
            {
                let authors: Vec<_> = authors.iter().map(|it| (&it.person, it.node)).collect();
                let agent = settings.agent;
                lines.push(format!("{name} {agent} authors={authors:?} trusted={trusted_on:?}"));
            }
        }
        "unanswered" => lines.extend(profiles::unanswered(state)?.iter().map(|it| {
            format!(
                "{} {} by={} machines={:?} host={} admitted={} claimed={:?}",
                it.id, it.profile, it.by, it.machines, it.host, it.is_admitted, it.claimed_by
            )
        })),
        "placement" => {
            let work = tasks::task(state, position(args, "task")?)?.and_then(|task| task.workflow);
            lines.extend(work.and_then(|work| work.placement).map(|it| format!("{it:?}")));
        }
        "transcript" => {
            let room = meetings::room(state, args)?;
            for message in chat::latest(state, &room, position(args, "count")?)? {
                let from = message.sender_name.unwrap_or(message.from);
                lines.push(format!("#{} {from}: {:.200}", message.id, message.text));
            }
        }
        _ => return Ok(None),
    }
    if lines.is_empty() {
        lines.push("none".into());
    }
    Ok(Some(lines.iter().map(|line| format!("{name}: {line}\n")).collect()))
}
