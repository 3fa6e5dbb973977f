//! Profiles: managing them, and applying one to a prompt.
//!
//! A profile's instructions and image come from the log, where any machine can write them. So a run
//! or a mention uses a profile only if its authors could have started that run themselves, or a
//! person on this machine has accepted it. A worker's owner has let every person give its agents
//! instructions, and choose the image of an added repository.

use std::sync::Arc;

use nexus_contract::agents::PermissionMode;
use nexus_contract::coding::SendRequest;
use nexus_contract::profiles::{ProfileList, ProfileRequest, ProfileView, TrustRequest};
use nexus_contract::rights::Access;
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Reason};
use nexus_domain::command::ProfileCommand;
use nexus_domain::command::profiles::{Host, ProfileSettings};
use nexus_domain::profiles::{self, Author, Profile};
use nexus_domain::{Command, TaskId, people, tasks};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context, errors};
use nexus_rt::boxed;

use crate::access::control::AccessControl;
use crate::peers::{Peers, unknown_name};
use crate::protocol::Requester;

/// The name of the command in errors.
const COMMAND: &str = "nexus profile";
/// The maximum number of tasks that a profile's view lists.
const SHOWN_TASKS_MAX: usize = 20;

/// Reads and changes the cluster's profiles, and decides which of them this machine runs.
#[derive(Debug)]
pub struct Profiles {
    context: Context,
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
}

impl Profiles {
    pub(crate) fn new(
        context: &Context,
        peers: &Arc<Peers>,
        control: &Arc<AccessControl>,
    ) -> Arc<Self> {
        let context = context.clone();
        let peers = Arc::clone(peers);
        let control = Arc::clone(control);
        Arc::new(Self { context, peers, control })
    }

    /// Returns all profiles.
    ///
    /// # Errors
    /// If the local state cannot be read.
    #[boxed]
    pub async fn list(&self) -> Result<ProfileList, ApiError> {
        let fresh = self.context.read(|view| profiles::all(view)).await?;
        let marks = self.context.marks(&Call::new(COMMAND, CallerState::Anonymous), &fresh);
        let views = fresh.value.into_iter().map(|profile| self.view(profile));
        Ok(ProfileList { profiles: views.collect::<Result<_, _>>()?, marks })
    }

    /// Returns the names of all profiles, from the local state.
    pub fn names(&self) -> Vec<String> {
        let all = self.context.cluster.read_local(|view| profiles::all(view)).unwrap_or_default();
        all.into_iter().map(|profile| profile.name).collect()
    }

    /// Returns a profile.
    ///
    /// # Errors
    /// If there is none of this name.
    #[boxed]
    pub async fn show(&self, name: &str) -> Result<ProfileView, ApiError> {
        self.view(self.find(name).await?)
    }

    /// Adds a profile.
    ///
    /// # Errors
    /// If the name is taken, a setting is invalid, or no quorum answers.
    #[boxed]
    pub async fn add(&self, name: &str, request: ProfileRequest) -> Result<ProfileView, ApiError> {
        let by = check_person(&request.by)?;
        if request.agent.is_none() {
            let text = "is missing: give a coding agent, such as codex";
            return Err(ApiError::of_field(ErrorCode::InvalidArguments, "agent", text));
        }
        let settings = Box::new(self.merged(ProfileSettings::default(), request)?);
        let command = ProfileCommand::Add { name: name.to_ascii_lowercase(), settings };
        self.propose(&by, command).await?;
        self.show(name).await
    }

    /// Changes the given settings of a profile.
    ///
    /// # Errors
    /// If there is none of this name, a setting is invalid or in use, or no quorum answers.
    #[boxed]
    pub async fn set(&self, name: &str, request: ProfileRequest) -> Result<ProfileView, ApiError> {
        let by = check_person(&request.by)?;
        let known = self.find(name).await?;
        let settings = Box::new(self.merged(known.settings, request)?);
        let command = ProfileCommand::Set { name: known.name, revision: known.revision, settings };
        self.propose(&by, command).await?;
        self.show(name).await
    }

    /// Lets this machine run one revision of a profile, regardless of its author.
    ///
    /// # Errors
    /// If there is none of this name, it has changed since, or no quorum answers.
    #[boxed]
    pub async fn trust(&self, name: &str, request: TrustRequest) -> Result<ProfileView, ApiError> {
        let by = check_person(&request.by)?;
        let known = self.find(name).await?;
        let command = ProfileCommand::Trust { name: known.name, revision: request.revision };
        self.propose(&by, command).await?;
        self.show(name).await
    }

    /// Removes a profile.
    ///
    /// # Errors
    /// If there is none of this name, a task or a repository uses it, or no quorum answers.
    #[boxed]
    pub async fn remove(&self, name: &str, by: &str) -> Result<(), ApiError> {
        let by = check_person(by)?;
        let name = self.find(name).await?.name;
        self.propose(&by, ProfileCommand::Remove { name }).await
    }

    /// Applies the profile that a request names as its agent. Other requests stay as they are.
    pub(crate) async fn resolve(
        &self,
        requester: Requester<'_>,
        request: SendRequest,
    ) -> Result<SendRequest, ApiError> {
        let Some(name) = request.agent.caller_kind().profile() else { return Ok(request) };
        let found = self.find(name).await;
        let profile = found.map_err(|error| error.with_reason(Reason::UnknownAgent))?;
        self.check_trusted(&profile, requester)?;
        Ok(apply(&profile, request))
    }

    /// Checks that this machine may run a profile for a requester.
    pub(crate) fn check_trusted(
        &self,
        profile: &Profile,
        requester: Requester<'_>,
    ) -> Result<(), ApiError> {
        // A machine may send any prompt, but an image brings its own programs.
        let is_own_prompt =
            |author: &Author| author.node == requester.node && profile.settings.image.is_none();
        let Some(author) = self.untrusted_authors(profile).find(|it| !is_own_prompt(it)) else {
            return Ok(());
        };
        let name = &profile.name;
        let here = self.peers.own_name();
        let text = format!(
            "the profile {name} was written on {}, which has no `steer` permission on {here}: on \
             {here}, read it with `nexus profile show {name}`, and accept it with `nexus access \
             trust-profile {name}`",
            self.peers.name_of(author.node)
        );
        Err(ApiError::because(Reason::NotAllowed, text))
    }

    /// Returns the authors who may not run any command here, unless a person here has accepted
    /// their work.
    fn untrusted_authors<'a>(&'a self, profile: &'a Profile) -> impl Iterator<Item = &'a Author> {
        let is_accepted = profile.trusted_on.contains(&self.context.cluster.node());
        profile.authors.iter().filter(move |author| {
            let writer = Requester::new(author.node, &author.person);
            let permissions = self.control.permissions(writer).unwrap_or_default();
            !is_accepted && !permissions.has_unscoped(Access::Steer)
        })
    }

    async fn find(&self, name: &str) -> Result<Profile, ApiError> {
        let found = self.context.read(|view| profiles::profile(view, name)).await?;
        found.value.ok_or_else(|| {
            let names = self.names();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            ApiError::new(ErrorCode::NotFound, unknown_name("profile", name, &names))
        })
    }

    async fn propose(&self, person: &str, command: ProfileCommand) -> Result<(), ApiError> {
        let call = Call::new(COMMAND, CallerState::Known(person_caller(person)));
        self.context.propose(&call, Command::Profile(command)).await?;
        Ok(())
    }

    /// Returns the settings with the changes of a request.
    fn merged(
        &self,
        old: ProfileSettings,
        request: ProfileRequest,
    ) -> Result<ProfileSettings, ApiError> {
        let text = |given: Option<String>, old: Option<String>| {
            given.or(old).filter(|text| !text.trim().is_empty())
        };
        let own = self.context.cluster.node();
        let machine = request.machine.filter(|name| !name.is_empty());
        let node = match &machine {
            Some(name) => self.peers.find_remote(Some(name))?.map_or(own, |member| member.id),
            // A folder without a machine is one of this machine.
            None if request.folder.is_some() => own,
            None => old.host.as_ref().map_or(own, |host| host.node),
        };
        let folder = text(request.folder, old.host.map(|host| host.folder));
        if machine.is_some() && folder.is_none() {
            let text = "is missing: give the folder in which mentions start the agent there";
            return Err(ApiError::of_field(ErrorCode::InvalidArguments, "folder", text));
        }
        Ok(ProfileSettings {
            agent: request.agent.unwrap_or(old.agent),
            model: text(request.model, old.model),
            instructions: request.instructions.unwrap_or(old.instructions),
            image: text(request.image, old.image),
            is_read_only: request.read_only.unwrap_or(old.is_read_only),
            host: folder.map(|folder| Host { node, folder }),
            answers_agents: request.answers_agents.unwrap_or(old.answers_agents),
        })
    }

    fn view(&self, profile: Profile) -> Result<ProfileView, ApiError> {
        let trusted = self.untrusted_authors(&profile).next().is_none();
        let Profile { name, settings, revision, authors, .. } = profile;
        let uses = self.context.cluster.read_local(|view| {
            let reviews = profiles::reviewed_repos(view, &name)?;
            Ok((reviews, tasks::with_profile(view, &name, SHOWN_TASKS_MAX)?))
        });
        let (reviews, tasks) = uses.map_err(errors::read_failed)?;
        let author = |it: Author| format!("{}@{}", it.person, self.peers.name_of(it.node));
        Ok(ProfileView {
            name,
            agent: settings.agent,
            model: settings.model,
            instructions: settings.instructions,
            image: settings.image,
            read_only: settings.is_read_only,
            machine: settings.host.as_ref().map(|host| self.peers.name_of(host.node)),
            folder: settings.host.map(|host| host.folder),
            answers_agents: settings.answers_agents,
            revision,
            authors: authors.into_iter().map(author).collect(),
            trusted,
            reviews,
            tasks: tasks.iter().map(TaskId::to_string).collect(),
        })
    }
}

/// Returns a request with a profile's agent, model, instructions and image. A profile can only
/// lower the permission mode.
pub(crate) fn apply(profile: &Profile, mut request: SendRequest) -> SendRequest {
    let settings = &profile.settings;
    // An empty prompt has to stay one, so that it is refused.
    if !request.text.trim().is_empty() {
        request.text.push_str(&instructions(profile));
    }
    SendRequest {
        agent: settings.agent.clone(),
        model: settings.model.clone(),
        image: settings.image.clone(),
        permission_mode: if settings.is_read_only {
            PermissionMode::ReadOnly
        } else {
            request.permission_mode
        },
        // The current turn of a session has other settings.
        now: false,
        ..request
    }
}

/// Returns the paragraph with a profile's instructions, with the blank line before it; empty if
/// there are none.
pub(crate) fn instructions(Profile { name, settings, .. }: &Profile) -> String {
    if settings.instructions.is_empty() {
        return String::new();
    }
    format!("\n\nYour instructions, from the profile {name}:\n{}", settings.instructions)
}

fn check_person(by: &str) -> Result<String, ApiError> {
    if people::is_person(by) {
        return Ok(by.to_owned());
    }
    Err(ApiError::of_field(ErrorCode::InvalidArguments, "by", "must be a person: use person:NAME"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn critic(is_read_only: bool) -> Profile {
        let agent = "codex".to_owned();
        let instructions = "Be brief.".to_owned();
        let settings =
            ProfileSettings { agent, instructions, is_read_only, ..ProfileSettings::default() };
        Profile { name: "critic".to_owned(), settings, ..Profile::default() }
    }

    #[test]
    fn profile_lowers_the_permission_mode_but_never_raises_it() {
        let mode = |is_read_only, permission_mode| {
            apply(&critic(is_read_only), SendRequest { permission_mode, ..SendRequest::default() })
                .permission_mode
        };
        assert_eq!(mode(true, PermissionMode::Full), PermissionMode::ReadOnly);
        assert_eq!(mode(false, PermissionMode::ReadOnly), PermissionMode::ReadOnly);
        assert_eq!(mode(false, PermissionMode::Edit), PermissionMode::Edit);
    }

    #[test]
    fn instructions_follow_a_prompt_that_is_not_empty() {
        let text = |text: &str| {
            apply(&critic(true), SendRequest { text: text.into(), ..SendRequest::default() }).text
        };
        assert_eq!(
            text("Look."),
            "Look.\n\nYour instructions, from the profile critic:\nBe brief."
        );
        assert_eq!(text(" "), " ");
    }

    #[test]
    fn runs_and_rooms_use_the_same_prefix() {
        assert_eq!(nexus_contract::profiles::PROFILE, profiles::PREFIX);
    }
}
