//! The commands of profiles. A change to a profile also concerns the tasks and repositories that
//! name it. `conversation/profiles.rs` has the rows.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, RepoId};

use crate::cluster::tables::MEMBERS;
use crate::cluster::{self, events};
use crate::conversation::profiles::tables::PROFILES;
use crate::conversation::profiles::{Author, Profile, existing, id_of, mentions, reviewer};
use crate::conversation::{chat, people, tokens};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::profiles::{ProfileCommand, ProfileSettings};
use crate::protocol::event::Event;
use crate::protocol::limits::{AGENT_NAME_CHARS_MAX, CWD_BYTES_MAX, profiles as limits};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::{consent, repos, tasks};

impl Author {
    fn of(context: &Context<'_>) -> Result<Self, CommandError> {
        let changed = Some((context.index, context.now.at));
        Ok(Self { person: people::check_person(context)?.into(), node: context.node, changed })
    }
}

/// Returns the names of the repositories whose first reviewer is this profile.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn reviewed_repos(state: &dyn Read, name: &str) -> Result<Vec<String>, Fault> {
    let mut all = repos::all(state)?;
    all.retain(|repo| repo.target.as_ref().and_then(|it| it.reviewer.as_deref()) == Some(name));
    Ok(all.into_iter().map(|repo| repo.name).collect())
}

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &ProfileCommand,
) -> Result<Reply, CommandError> {
    match command {
        ProfileCommand::Add { name, settings } => add(context, name, settings)?,
        ProfileCommand::Set { name, revision, settings } => {
            set(context, name, *revision, settings)?;
        }
        ProfileCommand::Trust { name, revision } => trust(context, name, *revision)?,
        ProfileCommand::Remove { name } => remove(context, name)?,
        ProfileCommand::SetReviewer { repo, profile } => {
            set_reviewer(context, repo, profile.as_deref())?;
        }
        ProfileCommand::Admit { mention } => mentions::admit(context, *mention)?,
        ProfileCommand::Claim { mention, process } => mentions::claim(context, *mention, *process)?,
        ProfileCommand::Answer { mention, text } => mentions::answer(context, *mention, text)?,
        ProfileCommand::Fail { mention, why } => mentions::fail(context, *mention, why)?,
        ProfileCommand::AwaitPermission { mention } => {
            mentions::await_permission(context, *mention)?;
        }
        ProfileCommand::BeginReview { task } => return tasks::begin_review_cost(context, *task),
        ProfileCommand::CountReview { task, tokens, millis } => {
            let used = tasks::Used { tokens: *tokens, millis: *millis };
            return tasks::record_review_cost(context, *task, used);
        }
        ProfileCommand::Reviewed { task, epoch, review } => {
            return tasks::report_first_review(context, *task, *epoch, review);
        }
    }
    Ok(Reply::Done)
}

fn add(
    context: &mut Context<'_>,
    name: &str,
    settings: &ProfileSettings,
) -> Result<(), CommandError> {
    let author = Author::of(context)?;
    check_name(name)?;
    let settings = validated(context.state, settings, None)?;
    if PROFILES.has(context.state, name)? {
        let what = format!("name: {name} is a profile already; change it with `nexus profile set`");
        return Err(Rejection::conflict(what).into());
    }
    if people::find(context.state, name)?.is_some() || tokens::has_name(context.state, name)? {
        let what = format!(
            "name: {name} is taken by an agent, an agent token or a person; choose another name"
        );
        return Err(Rejection::conflict(what).into());
    }
    if PROFILES.count(context.state, PROFILES.all(), limits::PROFILES_MAX)? >= limits::PROFILES_MAX
    {
        let what = "profiles: the cluster has 64, which is the limit; remove one first";
        return Err(Rejection::full(what).into());
    }
    // A reopened task may name an earlier profile of this name.
    tasks::follow_profile(context, name, &settings.agent)?;
    let added = context.index;
    let revision = context.index;
    let authors = Vec::from([author]);
    let trusted_on = Vec::from([context.node]);
    let profile = Profile { name: name.into(), settings, added, revision, authors, trusted_on };
    Ok(save(context, &profile, "profile.add")?)
}

fn set(
    context: &mut Context<'_>,
    name: &str,
    revision: u64,
    settings: &ProfileSettings,
) -> Result<(), CommandError> {
    let author = Author::of(context)?;
    let mut profile = at_revision(context.state, name, revision)?;
    let settings = validated(context.state, settings, Some(&profile.settings))?;
    if settings == profile.settings {
        return Ok(());
    }
    if !settings.is_read_only {
        check_reviews_nothing(context.state, &profile.name)?;
    }
    // Changing one setting must not vouch for the others, which another machine may have written.
    let is_trusted = profile.trusted_on.contains(&author.node);
    profile.trusted_on.retain(|node| *node == author.node);
    profile.authors.retain(|earlier| !is_trusted && earlier.node != author.node);
    if profile.authors.len() >= limits::AUTHORS_MAX {
        let what = "authors: 8 machines have changed the profile, which is the limit; run `nexus \
            access trust-profile` for it first";
        return Err(Rejection::full(what).into());
    }
    profile.authors.push(author);
    tasks::follow_profile(context, &profile.name, &settings.agent)?;
    if settings.host != profile.settings.host {
        mentions::cancel_all(context, &profile.name, "its machine or folder was changed")?;
    }
    profile.settings = settings;
    profile.revision = context.index;
    Ok(save(context, &profile, "profile.set")?)
}

fn trust(context: &mut Context<'_>, name: &str, revision: u64) -> Result<(), CommandError> {
    people::check_person(context)?;
    let mut profile = at_revision(context.state, name, revision)?;
    if profile.trusted_on.contains(&context.node) {
        return Ok(());
    }
    let members = cluster::members(context.state)?;
    profile.trusted_on.retain(|node| members.iter().any(|member| member.id == *node));
    profile.trusted_on.push(context.node);
    Ok(save(context, &profile, "profile.trust")?)
}

fn remove(context: &mut Context<'_>, name: &str) -> Result<(), CommandError> {
    people::check_person(context)?;
    let Profile { name, .. } = existing(context.state, name)?;
    check_reviews_nothing(context.state, &name)?;
    if let Some(task) = tasks::with_profile(context.state, &name, 1)?.first() {
        return Err(Rejection::conflict(format!(
            "profile: {name} is used by task {task}; finish or cancel that task, or, if it has not \
             started, run `nexus task edit {task} --profile \"\"`"
        ))
        .into());
    }
    mentions::cancel_all(context, &name, "it was removed")?;
    chat::forget_reader(context.state, &id_of(&name))?;
    PROFILES.delete(context.state, &name)?;
    context.events.push(Event::Team);
    Ok(events::record(context, "profile.remove", Some(name), None)?)
}

fn set_reviewer(
    context: &mut Context<'_>,
    repo: &RepoId,
    name: Option<&str>,
) -> Result<(), CommandError> {
    people::check_person(context)?;
    let mut repo = repos::existing(context.state, repo)?;
    let Some(target) = &mut repo.target else {
        let what = "repo: has no target branch; add it with `nexus repo add` first";
        return Err(Rejection::conflict(what).into());
    };
    let chosen = match name {
        Some(name) => Some(reviewer(context.state, name)??.name),
        None => None,
    };

    // Repeating another person's choice agrees to it.
    let members = cluster::members(context.state)?;
    let is_same = chosen == target.reviewer;
    let is_other = |node: NodeId| node != context.node && members.iter().any(|it| it.id == node);
    target.reviewer_chosen_on.retain(|node| is_same && is_other(*node));
    target.reviewer_chosen_on.extend(chosen.is_some().then_some(context.node));
    target.reviewer = chosen;
    context.events.push(Event::Team);
    Ok(repos::save(context, &repo)?)
}

fn save(context: &mut Context<'_>, profile: &Profile, action: &str) -> Result<(), Fault> {
    PROFILES.put(context.state, &profile.name, profile)?;
    context.events.push(Event::Team);
    consent::reroute(context)?;
    events::record(context, action, Some(profile.name.clone()), None)
}

/// Returns a profile, or a refusal if it has changed since a revision.
fn at_revision(state: &dyn Read, name: &str, revision: u64) -> Result<Profile, CommandError> {
    let profile = existing(state, name)?;
    if profile.revision != revision {
        let what = format!("profile: {} was changed meanwhile; read it again", profile.name);
        return Err(Rejection::conflict(what).into());
    }
    Ok(profile)
}

fn check_reviews_nothing(state: &dyn Read, name: &str) -> Result<(), CommandError> {
    let Some(repo) = reviewed_repos(state, name)?.into_iter().next() else { return Ok(()) };
    Err(Rejection::conflict(format!(
        "profile: {name} is the first reviewer of {repo:.48}, so it must exist and be read-only; \
         first run `nexus repo add --reviewer \"\"` in a clone"
    ))
    .into())
}

fn check_name(name: &str) -> Result<(), Rejection> {
    if name == chat::CLUSTER || name == "nexus" {
        return Err(Rejection::invalid("name", "is reserved for nexus itself; choose another"));
    }
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    let has_letter = name.starts_with(|first: char| first.is_ascii_lowercase());
    if has_letter && name.len() <= limits::NAME_CHARS_MAX && name.bytes().all(is_allowed) {
        return Ok(());
    }
    let rule = "must begin with a letter, and have at most 24 characters of a-z 0-9 - _";
    Err(Rejection::invalid("name", rule))
}

/// Checks new settings, and returns them trimmed. An `old` host may have left the cluster.
fn validated(
    state: &dyn Read,
    given: &ProfileSettings,
    old: Option<&ProfileSettings>,
) -> Result<ProfileSettings, CommandError> {
    let agent = word("agent", &given.agent, AGENT_NAME_CHARS_MAX)?.to_ascii_lowercase();
    if agent.contains(':') {
        let rule = "must be a coding agent, such as codex, or a name from `nexus agents add`";
        return Err(Rejection::invalid("agent", rule).into());
    }
    let model = given.model.as_deref().map(|it| word("model", it, AGENT_NAME_CHARS_MAX));
    let model = model.transpose()?;
    let image = given.image.as_deref().map(|it| String::from(it.trim_matches(texts::is_blank)));
    if image.as_deref().is_some_and(|name| !repos::is_image_name(name)) {
        let rule = "must be the name of an image, such as registry.example.com/shop/dev:1";
        return Err(Rejection::invalid("image", rule).into());
    }
    let instructions = given.instructions.trim_matches(texts::is_blank);
    texts::check_length("instructions", instructions, limits::INSTRUCTIONS_CHARS_MAX)?;
    let old_host = old.and_then(|old| old.host.as_ref());
    if let Some(host) = given.host.as_ref().filter(|host| old_host != Some(*host)) {
        texts::check_line("folder", &host.folder, CWD_BYTES_MAX)?;
        if !MEMBERS.has(state, host.node)? {
            return Err(Rejection::invalid("machine", "must be a member of the cluster").into());
        }
    }
    Ok(ProfileSettings { agent, model, image, instructions: instructions.into(), ..given.clone() })
}

/// Checks a value that becomes an argument of a program, and returns it trimmed.
fn word(field: &str, given: &str, chars_max: usize) -> Result<String, Rejection> {
    let word = texts::trimmed_line(field, given, chars_max)?;
    if word.starts_with('-') || word.chars().any(texts::is_blank) {
        return Err(Rejection::invalid(field, "must be one word that does not begin with a dash"));
    }
    Ok(word.into())
}
