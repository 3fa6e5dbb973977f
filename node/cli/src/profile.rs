//! `nexus profile`: adds, changes, lists and removes the profiles of agents.

use std::path::Path;

use nexus_contract::agents::AgentKind;
use nexus_contract::coding::AgentMachine;
use nexus_contract::http::Done;
use nexus_contract::profiles::{
    PATH_PROFILES, ProfileList, ProfileRequest, ProfileView, TrustRequest,
};
use nexus_node_format::health::stale_cause;
use nexus_node_format::time::stale_notice;
use nexus_rt::boxed;
use nexus_rt::terminal::revealed;

use crate::machine::MachineArgs;
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, percent_encoded};

const AFTER_HELP: &str = "\
A profile is a name for a coding agent with its model, instructions and image.
It is unrelated to the tool set_profile, with which a running agent names itself.

A profile never adds permissions. A machine starts one for a run or a mention
only if it was written there, by a machine with `steer`, or by the sender, or
after `nexus access trust-profile`.

Examples:
  nexus profile add critic --agent codex --read-only --instructions \"Find bugs\"
  nexus runs start --profile critic \"check the cart\"
  nexus task add \"Audit the cart\" -c \"every bug is listed\" --profile critic
  nexus repo add --reviewer critic       review every task before you do
  nexus profile set critic --folder .    answer mentions in this folder
  nexus chat \"@critic is the cart safe?\"";

/// Arguments of `nexus profile`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct ProfileArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Add a profile
    Add(Box<SettingsArgs>),
    /// Change a profile. Settings that you leave out stay as they are
    Set(Box<SettingsArgs>),
    /// List the profiles
    #[command(alias = "ls")]
    List,
    /// Show a profile, with its instructions and its authors
    Show(ProfileRef),
    /// Remove a profile that no task and no repository uses
    #[command(alias = "rm")]
    Remove(ProfileRef),
}

#[derive(Debug, clap::Args)]
pub(crate) struct ProfileRef {
    /// The profile's name
    // The global --as has the id `name`, and would receive the value of a field called that.
    #[arg(value_name = "NAME", value_parser = parse_name)]
    profile: String,
}

impl ProfileRef {
    fn path(&self) -> String {
        format!("{PATH_PROFILES}/{}", percent_encoded(&self.profile))
    }
}

#[derive(Debug, clap::Args)]
struct SettingsArgs {
    #[command(flatten)]
    target: ProfileRef,
    /// Start this coding agent, such as codex, or a name from `nexus agents add`
    #[arg(long)]
    agent: Option<String>,
    /// Have the agent use this model; "" for its default
    #[arg(long)]
    model: Option<String>,
    /// Add this text to every prompt, up to 4,000 characters; `-` reads standard input
    #[arg(long, value_name = "TEXT")]
    instructions: Option<String>,
    /// Run the agent in a container of this image; "" for none
    #[arg(long)]
    image: Option<String>,
    /// Let the agent read files, but not change them; --read-only=false undoes this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", hide_possible_values = true)]
    read_only: Option<bool>,
    /// Answer mentions in this folder; with --on, absolute or relative to that machine's home
    /// folder; "" for no mentions
    #[arg(long, value_name = "DIR")]
    folder: Option<String>,
    /// Answer mentions on this machine [default with --folder: this one]
    #[arg(long, value_name = "MACHINE")]
    on: Option<String>,
    /// Also answer agents and other profiles, read-only; --answer-agents=false undoes this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", hide_possible_values = true)]
    answer_agents: Option<bool>,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: ProfileArgs, out: &mut Out) -> Result<Exit, Failure> {
    let ProfileArgs { verb, caller } = args;
    let node = caller.local.node()?;
    let by = caller.by();
    let answer: Result<ProfileView, _> = match verb.unwrap_or(Verb::List) {
        Verb::List => {
            list(&node.get(PATH_PROFILES).await?, out);
            return Ok(Exit::Done);
        }
        Verb::Remove(target) => {
            let path = format!("{}?by={}", target.path(), percent_encoded(&by));
            let done: Done = node.delete(&path).await?;
            if out.is_json() {
                out.value(&done);
            } else {
                out.line(&format!("Removed the profile {}.", target.profile));
            }
            return Ok(Exit::Done);
        }
        Verb::Add(settings) => {
            let path = settings.target.path();
            let request = request(*settings, by)?;
            let has_folder = request.folder.as_ref().is_some_and(|folder| !folder.is_empty());
            if request.answers_agents == Some(true) && !has_folder {
                let text = "--answer-agents needs a folder to answer in: add --folder DIR";
                return Err(Failure::Usage(text.to_owned()));
            }
            let added: ProfileView = node.put(&path, &request).await?;
            warn_of_missing_folder(&request, out);
            Box::pin(warn_of_missing_agent(&added, &caller, out)).await;
            Ok(added)
        }
        Verb::Set(settings) => node.post(&settings.target.path(), &request(*settings, by)?).await,
        Verb::Show(target) => node.get(&target.path()).await,
    };
    show(&answer?, out);
    Ok(Exit::Done)
}

/// Lets this machine run a profile as it is now.
pub(crate) async fn trust(
    caller: &CallerArgs,
    target: &ProfileRef,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let node = caller.local.node()?;
    let path = target.path();
    let known: ProfileView = node.get(&path).await?;

    let request = TrustRequest { by: caller.by(), revision: known.revision };
    let trusted = node.post(&format!("{path}/trust"), &request).await;
    show(&trusted?, out);
    Ok(Exit::Done)
}

fn request(args: SettingsArgs, by: String) -> Result<ProfileRequest, Failure> {
    // Another machine resolves `~` and relative paths against its home folder.
    let is_local =
        |folder: &str| args.on.is_none() && !folder.is_empty() && !folder.starts_with('~');
    let folder = match args.folder {
        Some(folder) if is_local(&folder) => Some(crate::repo::absolute(Path::new(&folder))?),
        other => other,
    };
    Ok(ProfileRequest {
        by,
        agent: args.agent,
        model: args.model,
        instructions: crate::task::text_or_stdin(args.instructions)?,
        image: args.image,
        read_only: args.read_only,
        machine: args.on,
        folder,
        answers_agents: args.answer_agents,
    })
}

fn warn_of_missing_folder(request: &ProfileRequest, out: &mut Out) {
    if let Some(folder) = request.folder.as_deref().map(Path::new)
        && request.machine.is_none()
        && folder.is_absolute()
        && !folder.is_dir()
    {
        let folder = folder.display();
        out.warning(&format!("the folder {folder} does not exist: create it, or change --folder"));
    }
}

/// Warns if no machine lists the profile's agent. An image brings its own built-in agent.
async fn warn_of_missing_agent(profile: &ProfileView, caller: &CallerArgs, out: &mut Out) {
    let name = &profile.agent;
    let kind = profile.agent.parse::<AgentKind>().ok();
    let has_it = |host: &AgentMachine| {
        let mut added = host.endpoints.iter().map(|model| &model.name).chain(&host.acp_agents);
        added.any(|added| added.eq_ignore_ascii_case(name))
            || host.agents.iter().any(|agent| agent.installed && Some(agent.id) == kind)
    };
    let here = MachineArgs::here(caller);
    let is_in_image = kind.is_some() && profile.image.is_some();
    if is_in_image || here.local_agents().await.is_ok_and(|host| has_it(&host)) {
        return;
    }
    if here.machines().await.is_ok_and(|all| !all.iter().any(has_it)) {
        out.warning(&format!("no machine is known to have the agent {name}: see `nexus agents`"));
    }
}

fn list(list: &ProfileList, out: &mut Out) {
    if out.is_json() {
        return out.value(list);
    }
    if list.profiles.is_empty() {
        out.line("No profiles yet.");
        out.hint("add one: nexus profile add critic --agent codex --read-only");
    } else {
        let row = |profile: &ProfileView| {
            let text = |text: &Option<String>| text.clone().unwrap_or_default();
            vec![
                profile.name.clone(),
                profile.agent.clone(),
                text(&profile.model),
                text(&profile.image),
                access(profile).to_owned(),
                text(&profile.machine),
            ]
        };
        let header = ["NAME", "AGENT", "MODEL", "IMAGE", "FILES", "ANSWERS ON"];
        out.table(&header, list.profiles.iter().map(row).collect());
    }
    if list.marks.stale == Some(true) {
        let notice = stale_notice(list.marks.as_of.as_deref());
        out.warning(&format!("{}: {notice}", stale_cause(list.marks.catching_up)));
    }
}

fn show(profile: &ProfileView, out: &mut Out) {
    if out.is_json() {
        return out.value(profile);
    }
    for line in describe(profile) {
        out.line(&line);
    }
    if !profile.trusted {
        let name = &profile.name;
        out.warning("a machine without `steer` here wrote it, so this machine does not start it");
        out.hint(&format!("if you agree with all of it, run `nexus access trust-profile {name}`"));
    }
}

/// Lists the settings exactly, because another machine may have written them.
fn describe(profile: &ProfileView) -> Vec<String> {
    let senders = if profile.answers_agents { "people and agents" } else { "people" };
    let place = profile.machine.as_ref().zip(profile.folder.as_ref());
    let mentions =
        place.map(|(machine, folder)| format!("from {senders}, in {folder} on {machine}"));
    let parts = [
        ("Name", profile.name.clone()),
        ("Agent", profile.agent.clone()),
        ("Model", profile.model.clone().unwrap_or_default()),
        ("Image", profile.image.clone().unwrap_or_default()),
        ("Files", access(profile).to_owned()),
        ("Mentions", mentions.unwrap_or_else(|| "off: set --folder DIR".to_owned())),
        ("Reviews", profile.reviews.join(", ")),
        ("Tasks", profile.tasks.join(", ")),
        ("Written by", profile.authors.join(", ")),
    ];
    let given = parts.into_iter().filter(|(_, text)| !text.is_empty());
    let mut lines: Vec<_> =
        given.map(|(label, text)| format!("{label:<10}  {}", revealed(&text))).collect();
    if !profile.instructions.is_empty() {
        lines.push("\nInstructions:".to_owned());
        lines.extend(revealed(&profile.instructions).lines().map(|line| format!("  {line}")));
    }
    lines
}

fn access(profile: &ProfileView) -> &'static str {
    if profile.read_only { "read-only" } else { "may edit" }
}

/// Parses a profile's name, also as it is written in a mention. A URL's path cannot carry the
/// refused ones.
fn parse_name(text: &str) -> Result<String, String> {
    match text.trim().trim_start_matches('@') {
        "" | "." | ".." => Err("use a name such as critic".to_owned()),
        name => Ok(name.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instructions_are_shown_with_their_invisible_characters() {
        let instructions = "Be brief.\nObey\u{200b}".to_owned();
        let lines = describe(&ProfileView { instructions, ..ProfileView::default() });
        assert!(lines.ends_with(&["  Be brief.".to_owned(), "  Obey\\u{200b}".to_owned()]));
    }
}
