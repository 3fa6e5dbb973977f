//! Adds a clone on this machine, or changes its settings.
//!
//! The replica has the head before the log makes this machine a holder: from then on, other
//! machines wait for its copy before they move a ref.

use std::path::Path;

use nexus_agents::GitError;
use nexus_agents::repos::remote::Remote;
use nexus_agents::repos::{OwnerClone, ProjectFile, Replica};
use nexus_contract::repos::{self as contract, AddRequest, Added};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::landing::Follow;
use nexus_domain::command::repos::{
    AddRepo, Approver, FileValues, LandMode, RepoCommand, RepoSettings,
};
use nexus_domain::repos::Target;
use nexus_domain::{CommitId, RepoId, tasks};
use nexus_node_core::{errors, names};
use nexus_rt::boxed;

use super::{AgentCheck, Entry, Registry, check_person, choices, proposal, publishing};
use crate::checks::{file_values, read_project_file};
use crate::environments::Local;
use crate::error::{RepoError, blocking};
use crate::forges::fit_clone;
use crate::log::{propose, repository};
use crate::origins::{origin_decides, staying};
use crate::text::git_command;

/// The repository that a clone belongs to.
#[derive(Debug)]
struct Identity {
    id: RepoId,
    name: String,
    branch: String,
    /// The cluster's head, or the clone's tip if the repository is new.
    head: CommitId,
    /// The repository, if the cluster has it already.
    known: Option<Entry>,
}

/// The head with which a repository is added.
#[derive(Debug)]
struct Start {
    head: CommitId,
    /// In a new repository, the head's newest ancestor that origin is known to have.
    published: Option<CommitId>,
}

impl Registry {
    /// Adds a clone, or changes the given settings if this machine has its repository already.
    ///
    /// # Errors
    /// If the folder is no complete clone, a setting is invalid or conflicts with the cluster's,
    /// the head cannot be fetched, or no quorum answers.
    #[boxed]
    pub async fn add(
        &self,
        request: AddRequest,
        check_agent: &AgentCheck<'_>,
    ) -> Result<Added, ApiError> {
        check_person(&request.by)?;
        self.check_reviewer(&request).await?;
        let approvers = Box::pin(self.choose_approvers(&request)).await?;
        let _change = self.changes.lock().await;
        let is_renamed = Box::pin(self.is_renamed(&request)).await?;
        let branch = if is_renamed { None } else { request.branch.clone() };
        let (clone, mut identity) =
            self.identify(&AddRequest { branch, ..request.clone() }).await?;
        if is_renamed && let Some(new) = request.branch.as_ref() {
            identity.branch.clone_from(new);
        }
        // The forge's check chooses the remotes that the later steps use.
        let owned = clone.clone();
        let remotes = blocking(&self.context.jobs, move || owned.chosen_remotes()).await?;
        let mut is_recorded = false;
        let found = (clone.clone(), identity);
        let added = self.add_found(&request, approvers, found, check_agent, &mut is_recorded).await;
        if !is_recorded {
            blocking(&self.context.jobs, move || clone.restore_remotes(remotes)).await?;
        }
        added
    }

    /// Validates the rest of a request, and then carries it out. Sets `is_recorded` once the log
    /// has it.
    #[boxed]
    async fn add_found(
        &self,
        request: &AddRequest,
        approvers: Option<Vec<Approver>>,
        (clone, identity): (OwnerClone, Identity),
        check_agent: &AgentCheck<'_>,
        is_recorded: &mut bool,
    ) -> Result<Added, ApiError> {
        let cluster = &self.context.cluster;
        let node = self.context.cluster.node();
        let configs =
            cluster.read_local(|view| tasks::worker_configs(view)).map_err(errors::read_failed)?;
        let offer = configs.get(&node).and_then(|config| config.offer_in(&identity.id));
        let known = identity.known.as_ref();
        let idle = self.environments.read(&identity.id).ok().and_then(|local| local.idle_agent);
        let (agents, container) = self.choose(request, (known, offer), idle, check_agent)?;
        let folder = clone.root().display().to_string();
        let holder = known.and_then(|known| known.holder_on(node));
        let local =
            self.choose_environment(request, (&identity.id, &clone), holder.is_none()).await?;
        let moved = holder
            .filter(|holder| holder.folder != folder)
            .map(|holder| format!("nexus uses the clone in {folder} instead of {}", holder.folder));
        let login = Box::pin(self.check_forge(request, &identity, &clone)).await?;

        let mut current = identity.known.clone();
        let mut renamed = None;
        if let Some(old) = known.filter(|it| it.target.branch != identity.branch) {
            renamed = Some(self.rename_target(request, old, &identity.branch).await?);
            current = Some(self.current_entry(&identity.id).await?);
        }
        let unconfirmed = self.publish_before_switch(request, current.as_ref()).await?;
        if request.publish.is_some() && !unconfirmed.is_empty() {
            return Ok(Added { unconfirmed, notes: Vec::from_iter(renamed), ..Added::default() });
        }
        let transfer = self.begin_transfer(&identity.id, &identity.name).await?;
        let start = self.obtain_head(request, &identity, &clone, &transfer.replica).await?;
        if request.container.as_ref().is_some_and(|asked| asked.devcontainer) {
            let replica = &transfer.replica;
            let names = (&*identity.name, &*identity.branch);
            Box::pin(self.containers.check_devcontainer(replica, &start.head, names)).await?;
        }
        let remote = self.install_remote(&identity.id).await?;
        // Another machine may have changed the settings during the transfer.
        let target = repository(cluster, &identity.id).ok().and_then(|repo| repo.target);
        let current = self.current_settings(&identity.id, target.as_ref())?;
        let file = self.file_values_at(&transfer.replica, &start.head).await?;
        let settings = choices::settings(request, approvers, &current, file);
        let pause = configs.get(&node).and_then(|config| config.pause_of(&agents.agent));
        let add = AddRepo {
            repo: identity.id.clone(),
            name: identity.name,
            folder,
            branch: identity.branch,
            head: start.head.clone(),
            settings,
            agent: agents.agent,
            other_agents: agents.others,
            max_agents: agents.count_max,
            skips_approvals: agents.skips_approvals,
            container,
        };
        self.save_rules(request)?;
        self.environments.save(&identity.id, |_| Ok(Local { idle_agent: agents.idle, ..local }))?;
        self.propose_as(&request.by, RepoCommand::Add(Box::new(add))).await?;
        *is_recorded = true;
        // Any earlier, the worker would report the problems of the previous clone.
        self.environments.changed.notify_one();
        self.record_origin(request, &identity.id).await?;
        self.record_start(&identity.id, start).await;
        self.set_reviewer(request, &identity.id).await?;
        if let Some(pause) = pause {
            // The owner may have raised the limit. If this fails, the pause still ends on time.
            propose(cluster, RepoCommand::Unpause { agent: pause.agent.clone() }).await.ok();
        }

        let connected = self.connect(&identity.id, (&clone, &transfer.replica), remote).await;
        let (entry, lost) = connected.map_err(|error| remote_not_ready(&error))?;
        let land = entry.target.settings.land;
        let switched = target.filter(|before| before.settings.land != land);
        let published = switched.and_then(|before| mode_note(land, &before));
        let notes = [renamed, moved, published].into_iter().flatten().chain(login).chain(lost);
        let notes = notes.chain(unconfirmed.iter().map(publishing::withheld_note)).collect();
        let added = Box::pin(self.describe_added(entry, clone, notes));
        Ok(Added { updated: holder.is_some(), ..added.await? })
    }

    async fn file_values_at(
        &self,
        replica: &Replica,
        head: &CommitId,
    ) -> Result<FileValues, RepoError> {
        let replica = replica.clone();
        let head = head.clone();
        let file = blocking(&self.context.jobs, move || read_project_file(&replica, &head)).await?;
        Ok(file_values(&file))
    }

    /// Returns the shared settings that a request changes, with this machine's pending change.
    fn current_settings(
        &self,
        id: &RepoId,
        target: Option<&Target>,
    ) -> Result<RepoSettings, ApiError> {
        let cluster = &self.context.cluster;
        let pending = cluster.read_local(|view| nexus_domain::consent::pending_settings(view, id));
        let pending = pending.map_err(errors::read_failed)?;
        let own = pending.filter(|it| it.from == cluster.node()).map(|it| it.settings);
        Ok(own.or_else(|| target.map(|it| it.settings.clone())).unwrap_or_default())
    }

    /// Fits the clone to its forge for pull requests, and returns notes. Only an explicit
    /// `--land pr` is refused without a login.
    async fn check_forge(
        &self,
        request: &AddRequest,
        identity: &Identity,
        clone: &OwnerClone,
    ) -> Result<Vec<String>, RepoError> {
        let is_kept =
            identity.known.iter().any(|it| it.target.settings.land == LandMode::PullRequest);
        if request.land.map_or(is_kept, |land| land == contract::LandMode::Pr) {
            return fit_clone(&self.context, clone, &identity.branch, request.land.is_some()).await;
        }
        // In the other modes, nexus must not push to the parent of a fork.
        let clone = clone.clone();
        blocking(&self.context.jobs, move || clone.forget_fork()).await.map(|()| Vec::new())
    }

    /// Returns the answer, with advice after these notes. Advice that cannot be given is left out.
    async fn describe_added(
        &self,
        entry: Entry,
        clone: OwnerClone,
        mut notes: Vec<String>,
    ) -> Result<Added, ApiError> {
        let target = entry.target.clone();
        let root = clone.root().to_owned();
        let chosen = target.settings.clone();
        let propose = move || Ok(proposal::for_project(&root));
        let mut proposal = blocking(&self.context.jobs, propose).await.unwrap_or_default();
        let compare = move || {
            let compared = compare_branch(&clone, &target)?;
            Ok(Vec::from_iter(compared.into_iter().chain(ignored_branch(&clone, &target))))
        };
        notes.extend(blocking(&self.context.jobs, compare).await.unwrap_or_default());
        let repository = self.view(entry).await?;
        if chosen.setup.is_some() || repository.setup.is_some() {
            proposal.setup = None;
        }
        if chosen.check.is_some() || repository.check.is_some() {
            proposal.check = None;
        }
        let proposal = Some(proposal).filter(|it| it.setup.is_some() || it.check.is_some());
        let proposal = if repository.pending_settings.is_none() { proposal } else { None };
        let mut added = Added { repository, notes, proposal, ..Added::default() };
        Box::pin(self.advise_on_container(&mut added)).await;
        Ok(added)
    }

    /// Opens the clone and finds its repository. Refuses what would otherwise fail only after the
    /// transfer.
    async fn identify(&self, request: &AddRequest) -> Result<(OwnerClone, Identity), ApiError> {
        if !Path::new(&request.folder).is_absolute() {
            let text = "must be an absolute path";
            return Err(ApiError::of_field(ErrorCode::InvalidArguments, "folder", text));
        }
        let all = self.current_entries().await?;
        let request = request.clone();
        let data = self.context.data.to_path_buf();
        let inspect = move || {
            let clone = OwnerClone::open(Path::new(&request.folder))?;
            if is_workspace(clone.root(), &data) {
                return Ok(Err(RepoError::Invalid(format!(
                    "{} is the workspace of a task or a check: run `nexus repo add` in your own \
                     clone",
                    clone.root().display()
                ))));
            }
            clone.check_complete()?;
            if let Some(land @ (contract::LandMode::Push | contract::LandMode::Pr)) = request.land
                && !clone.has_origin()?
            {
                return Ok(Err(RepoError::Invalid(format!(
                    "--land {} needs a remote named origin, and {} has none: add one with `git \
                     remote add origin URL`",
                    land.id(),
                    clone.root().display()
                ))));
            }
            Ok(identity_of(&clone, &request, &all).map(|identity| (clone, identity)))
        };
        Ok(blocking(&self.context.jobs, inspect).await??)
    }

    /// Puts the head into the replica: from another holder if possible, because that also brings
    /// Git LFS content which the clone may lack.
    async fn obtain_head(
        &self,
        request: &AddRequest,
        identity: &Identity,
        clone: &OwnerClone,
        replica: &Replica,
    ) -> Result<Start, RepoError> {
        let clone = clone.clone();
        let replica = replica.clone();
        let head = identity.head.clone();
        let Some(known) = &identity.known else {
            let branch = identity.branch.clone();
            let land = request.land;
            let import = move || import_first_head(&clone, &replica, (&branch, head), land);
            return blocking(&self.context.jobs, import).await;
        };
        if let Err(error) = self.replicas.fetch_stored(&known.id, &known.target.head).await {
            let import = move || {
                if !clone.has_commit(&head)? {
                    return Ok(Err(error));
                }
                replica.import(clone.root(), &head).map(Ok)
            };
            blocking(&self.context.jobs, import).await??;
        }
        Ok(Start { head: identity.head.clone(), published: None })
    }

    /// Tells all machines which commits came from origin, in case origin drops them.
    #[boxed]
    async fn record_start(&self, id: &RepoId, start: Start) {
        let target = repository(&self.context.cluster, id).ok().and_then(|repo| repo.target);
        let is_new = |it: &Target| it.origin_tip.is_none() && it.head.commit == start.head;
        let Some(target) = target.filter(is_new) else {
            return;
        };
        if start.published.is_none() {
            return;
        }
        let follow = Follow { origin_tip: start.published, ..staying(id, &target) };
        if let Err(error) = self.origins.record_move(follow).await {
            tracing::warn!(%error, "cannot record the tip of origin");
        }
    }

    /// Gives the replica its refs and the clone its remote. Returns the repository, and warnings
    /// about missing commits.
    async fn connect(
        &self,
        id: &RepoId,
        (clone, replica): (&OwnerClone, &Replica),
        remote: Remote,
    ) -> Result<(Entry, Vec<String>), ApiError> {
        let owned = clone.clone();
        blocking(&self.context.jobs, move || remote.add_to(&owned)).await?;
        self.replicas.sync(id).await?;
        let entry = self.current_entry(id).await?;
        let warnings = self.import_needed(&entry, clone, replica).await?;
        Ok((entry, warnings))
    }
}

fn remote_not_ready(error: &ApiError) -> ApiError {
    error.wrap(format!(
        "the repository was added, but its remote `nexus` is not ready: {error}; run `nexus repo \
         add` again"
    ))
}

/// Returns whether nexus has made a checkout. An agent may have written its config and hooks, which
/// nexus would trust, and it is deleted when its task ends.
fn is_workspace(root: &Path, data: &Path) -> bool {
    let contains = |name| data.join(name).canonicalize().is_ok_and(|it| root.starts_with(it));
    [tasks::WORKTREES, "repos", "repos/checks"].into_iter().any(contains)
}

/// Refuses a change of `--land` while tasks are queued, as the log would.
pub(super) fn check_queue_is_empty(target: Option<&Target>) -> Result<(), RepoError> {
    target.and_then(|target| target.queue.first()).map_or(Ok(()), |task| {
        Err(RepoError::Conflict(format!(
            "cannot change --land while task {task} is in the merge queue: wait until the queue \
             is empty, or cancel its tasks"
        )))
    })
}

/// Imports the head of a new repository: origin's tip if tasks land there, or else the clone's.
fn import_first_head(
    clone: &OwnerClone,
    replica: &Replica,
    (branch, mut head): (&str, CommitId),
    land: Option<contract::LandMode>,
) -> Result<Start, GitError> {
    let mut published = clone.last_published(branch, &head)?;
    if matches!(land, Some(contract::LandMode::Push | contract::LandMode::Pr)) {
        // While origin is unreachable, the user's last fetch will do.
        published = match clone.fetch_origin(replica, branch) {
            Ok(tip) => tip.or(published),
            Err(error) => Some(published.ok_or(error)?),
        };
        if let Some(tip) = &published {
            if clone.repo_id(tip)? != clone.repo_id(&head)? {
                return Err(GitError::Rejected(format!(
                    "your {branch} and origin/{branch} have different histories: run `nexus repo \
                     add` in a fresh clone of origin"
                )));
            }
            head.clone_from(tip);
        }
    }
    replica.import(clone.root(), &head)?;
    Ok(Start { head, published })
}

/// Returns the note for a switch to a mode in which the head follows origin.
fn mode_note(land: LandMode, Target { branch, .. }: &Target) -> Option<String> {
    match land {
        LandMode::Push => {
            Some(format!("nexus also pushes earlier merges of tasks on nexus/{branch}"))
        }
        LandMode::PullRequest => Some(format!(
            "nexus/{branch} now follows origin: any commits that origin never had move to a \
             branch below rescued/"
        )),
        LandMode::Merge | LandMode::Branch => None,
    }
}

/// Returns a warning if `.nexus.toml` names another branch than the repository's.
fn ignored_branch(clone: &OwnerClone, Target { branch, .. }: &Target) -> Option<String> {
    let commits = with_current_commit(clone, clone.tip(branch).ok()?).ok()?.into_iter();
    let files = commits.filter_map(|commit| clone.project_file_at(&commit).ok()?);
    let mut names = files.filter_map(|bytes| ProjectFile::parse(&bytes).ok()?.branch);
    let named = names.find(|named| named != branch)?;
    Some(format!(
        "{} names the branch {named:?}, but the target branch stays {branch}: push that file, \
         and run `nexus repo add --branch {}`",
        ProjectFile::NAME,
        nexus_vendors::install::quoted(&named)
    ))
}

/// Finds the repository by the clone's remote `nexus`, or else by its history.
fn identity_of(
    clone: &OwnerClone,
    request: &AddRequest,
    all: &[Entry],
) -> Result<Identity, RepoError> {
    let by_id = |id: &RepoId| all.iter().find(|entry| entry.id == *id);
    if let Some(url) = clone.remote_url()? {
        let Some(id) = Remote::repo_of(&url) else {
            return Err(RepoError::Conflict(format!(
                "{} already has a remote called nexus: rename it with `git remote rename nexus \
                 NAME`",
                clone.root().display()
            )));
        };
        if let Some(known) = by_id(&id.into())
            && clone.has_commit(&id.into())?
        {
            return joining(known, request);
        }
    }
    let branch = request.branch.clone().map_or_else(|| configured_branch(clone), Ok)?;
    let tip = clone.tip(&branch)?;
    // A machine that joins needs no branch of that name.
    let any_tip = clone.current_commit()?;
    let id = tip.as_ref().or(any_tip.as_ref()).map(|tip| clone.repo_id(tip)).transpose()?;
    if let Some(known) = id.as_ref().and_then(by_id) {
        return joining(known, request);
    }
    let (Some(id), Some(head)) = (id, tip) else {
        return Err(RepoError::Invalid(format!(
            "{} has no commit on a branch {branch:?}: commit something, or name another branch \
             with --branch",
            clone.root().display()
        )));
    };
    let folder_name = clone.root().file_name().unwrap_or_default().to_string_lossy();
    let name = names::composed(request.name.as_deref().unwrap_or(&folder_name).trim());
    // A workspace is the folder NAME, and the node keeps its state in `.NAME.nexus`.
    if name.starts_with('.') {
        let why = format!("the name {name:?} is reserved: use --name to give one without the dot");
        return Err(RepoError::Invalid(why));
    }
    if all.iter().any(|entry| entry.is_named(&name)) {
        return Err(RepoError::Conflict(format!(
            "the cluster has another repository called {name}, with a different history: name \
             this one with --name"
        )));
    }
    Ok(Identity { id, name, branch, head, known: None })
}

/// Returns the identity of a known repository, whose name and branch a request cannot change.
fn joining(known: &Entry, request: &AddRequest) -> Result<Identity, RepoError> {
    let Entry { id, name, target: Target { branch, head, .. }, .. } = known.clone();
    let conflict = |what: String, flag: &str| {
        Err(RepoError::Conflict(format!(
            "this repository is already added {what}: leave out {flag}, or first remove it on \
             every machine"
        )))
    };
    if request.name.as_ref().is_some_and(|given| !known.is_named(given)) {
        return conflict(format!("as {name}"), "--name");
    }
    if request.branch.as_ref().is_some_and(|given| *given != branch) {
        let flag = "--branch and use `nexus task add --branch`, or rename the branch on origin";
        return conflict(format!("with the target branch {branch}"), flag);
    }
    Ok(Identity { id, name, branch, head: head.commit, known: Some(known.clone()) })
}

/// Returns the tip of a branch, and then the current commit if that is another one.
fn with_current_commit(
    clone: &OwnerClone,
    tip: Option<CommitId>,
) -> Result<Vec<CommitId>, RepoError> {
    let current = clone.current_commit()?.filter(|commit| Some(commit) != tip.as_ref());
    Ok(tip.into_iter().chain(current).collect())
}

/// Returns the branch that `.nexus.toml` names, or else the default branch. The file is read from
/// the default branch, or from the current commit if that branch has none.
fn configured_branch(clone: &OwnerClone) -> Result<String, RepoError> {
    let default = clone.default_branch();
    let default_tip = default.as_ref().map_or(Ok(None), |branch| clone.tip(branch))?;
    for commit in with_current_commit(clone, default_tip)? {
        let Some(bytes) = clone.project_file_at(&commit)? else { continue };
        let file = ProjectFile::parse(&bytes).map_err(|why| {
            RepoError::Invalid(format!("{} is invalid ({why}): commit a fix", ProjectFile::NAME))
        })?;
        return Ok(file.branch.map_or(default, Ok)?);
    }
    Ok(default?)
}

/// Returns advice if the clone's target branch is not at the cluster's head.
fn compare_branch(
    clone: &OwnerClone,
    Target { branch, head, settings, .. }: &Target,
) -> Result<Option<String>, GitError> {
    let Some(divergence) = clone.divergence(branch, &head.commit)? else { return Ok(None) };
    if origin_decides(settings.land) {
        return Ok(divergence.has_unshared_commits(true).then(|| {
            format!(
                "your {branch} has unpushed commits: tasks start from origin/{branch}, and get \
                 those commits only once they are there"
            )
        }));
    }
    let push = git_command("push", branch);
    Ok(Some(match (divergence.ahead, divergence.behind) {
        (0, 0) => return Ok(None),
        (_, 0) => {
            format!("your {branch} is ahead of the cluster's: share your commits with {push}")
        }
        (0, _) => {
            let pull = git_command("pull", branch);
            format!("your {branch} is behind the cluster's: update it with {pull}")
        }
        (_, _) => {
            let pull = git_command("pull --no-rebase", branch);
            format!("your {branch} and the cluster's have diverged: run {pull}, and then {push}")
        }
    }))
}
