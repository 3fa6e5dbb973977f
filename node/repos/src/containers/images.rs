//! Finds the image of a plan on this machine, or builds it from the target branch.
//!
//! nexus pulls no image, and builds one only with the owner's consent: any machine can choose it,
//! and a build runs with the engine's privileges and the owner's registry logins.

use nexus_agents::containers::{Container, Engine, FeatureBuild, Rules};
use nexus_agents::repos::Replica;
use nexus_domain::repos::{NetworkAccess, Target};
use nexus_domain::{CommitId, RepoId};

use super::builds::{Recipe, Stage};
use super::devcontainer::{Devcontainer, ImageSource, check_image_name};
use super::{ContainerPlan, Containers, IMAGES_MAX};
use crate::error::{RepoError, blocking};
use crate::log::{repository, target};
use crate::text::git_command;

const ALLOW_BUILDS: &str = "run `nexus repo add --allow-builds` on this machine";
const INSTALL_CLI: &str = "run `npm install -g @devcontainers/cli`, so that the node finds \
                           `devcontainer` in its PATH";

/// An image that may not exist yet.
pub(super) struct Image {
    /// The image that has to be on this machine; `None` for a Dockerfile.
    base: Option<String>,
    /// Its name in messages.
    pub(super) description: String,
    /// The dev container, whose builds follow `base`.
    recipe: Option<Box<Recipe>>,
}

impl Image {
    /// Returns whether the image has yet to be built.
    pub(super) async fn awaits_build(&self, engine: &Engine) -> Result<bool, RepoError> {
        let Some(recipe) = self.to_build() else { return Ok(false) };
        let last = recipe.references(&self.base_id(engine).await?).pop().unwrap_or_default();
        Ok(image_id(engine, &last).await?.is_none())
    }

    fn to_build(&self) -> Option<&Recipe> {
        self.recipe.as_deref().filter(|recipe| !recipe.stages.is_empty())
    }

    /// Returns the id of `base`, or an empty text for a Dockerfile.
    async fn base_id(&self, engine: &Engine) -> Result<String, RepoError> {
        let Some(name) = &self.base else { return Ok(String::new()) };
        if let Some(id) = image_id(engine, name).await? {
            return Ok(id);
        }
        let program = engine.program().display();
        let fix = if name.starts_with("localhost/") {
            format!("build it with `{program} build -t {name} DIR`")
        } else {
            format!("run `{program} pull {name}`, or build it")
        };
        Err(RepoError::Unavailable(format!("the image {name} is missing on this machine: {fix}")))
    }
}

impl Containers {
    /// Reads `devcontainer.json` at this state of the target branch, whose head it fetches.
    pub(crate) async fn devcontainer(
        &self,
        repo: &RepoId,
        target: &Target,
    ) -> Result<Devcontainer, RepoError> {
        self.replicas.fetch_stored(repo, &target.head).await?;
        let replica = self.replicas.open(repo).await?;
        let head = target.head.commit.clone();
        let name = repository(&self.context.cluster, repo)?.name;
        let read = move || Devcontainer::read(&replica, &head, &name);
        let mut file =
            blocking(&self.context.jobs, read).await?.map_err(|why| invalid(&why, target))?;
        if !file.features.is_empty() && fix_for_features(&self.rules()?).is_some() {
            file.ignored.push("features".to_owned());
            file.ignored.sort();
        }
        Ok(file)
    }

    /// Refuses `--devcontainer` for a head whose file no machine could use.
    pub(crate) async fn check_devcontainer(
        &self,
        replica: &Replica,
        head: &CommitId,
        (name, branch): (&str, &str),
    ) -> Result<(), RepoError> {
        let replica = replica.clone();
        let head = head.clone();
        let name = name.to_owned();
        let check = move || match Devcontainer::read(&replica, &head, &name)? {
            Ok(file) => Stage::all(&replica, &head, &file, None),
            Err(why) => Ok(Err(why)),
        };
        blocking(&self.context.jobs, check).await?.map(drop).map_err(|why| {
            RepoError::Invalid(format!(
                "{why}; no setting was changed: commit a fix to branch {branch} and push it, or \
                 use --image"
            ))
        })
    }

    /// Returns advice on the parts of a plan's dev container that this machine leaves out.
    pub(crate) async fn devcontainer_note(&self, plan: &ContainerPlan) -> Option<String> {
        if plan.wanted.image.is_some() {
            return None;
        }
        let rules = self.rules().ok()?;
        let target = target(&self.context.cluster, &plan.repo).ok()?;
        let file = Box::pin(self.devcontainer(&plan.repo, &target)).await.ok()?;
        if let Some(fix) = fix_for_features(&rules)
            && !file.features.is_empty()
        {
            return Some(format!("to install the features of devcontainer.json, {fix}"));
        }
        let needs_build = !rules.allows_builds && file.build_inputs().is_some();
        needs_build.then(|| {
            format!(
                "the commands of devcontainer.json seem to use sudo or to install into the \
                 system, which works only in a build: {ALLOW_BUILDS}"
            )
        })
    }

    pub(super) async fn image(
        &self,
        plan: &ContainerPlan,
        rules: &Rules,
    ) -> Result<Image, RepoError> {
        if let Some(name) = &plan.wanted.image {
            check_image_name(name).map_err(RepoError::Invalid)?;
            let description = format!("the image {name}");
            return Ok(Image { base: Some(name.clone()), description, recipe: None });
        }
        let repo = plan.repo.clone();
        let target = target(&self.context.cluster, &plan.repo)?;
        let file = Box::pin(self.devcontainer(&repo, &target)).await?;
        let (base, description) = match &file.source {
            ImageSource::Name(name) => (Some(name.clone()), format!("the image {name}")),
            ImageSource::Build(dockerfile) if rules.allows_builds => {
                (None, format!("the image of {}", dockerfile.path))
            }
            ImageSource::Build(dockerfile) => {
                return Err(RepoError::Unavailable(format!(
                    "devcontainer.json needs a build of {}: {ALLOW_BUILDS}",
                    dockerfile.path
                )));
            }
        };
        let replica = self.replicas.open(&repo).await?;
        let mut stages = Vec::new();
        if rules.allows_builds {
            let own = replica.clone();
            let head = target.head.commit.clone();
            let file = file.clone();
            let read = move || Stage::all(&own, &head, &file, FeatureBuild::find_cli());
            stages =
                blocking(&self.context.jobs, read).await?.map_err(|why| invalid(&why, &target))?;
        }
        let network = match plan.wanted.network {
            NetworkAccess::All => rules.network.clone(),
            NetworkAccess::Agent | NetworkAccess::None => Some("none".to_owned()),
        };
        let owner_variables = rules.variables.clone();
        let recipe = Recipe { repo, target, replica, file, stages, network, owner_variables };
        Ok(Image { base, description, recipe: Some(Box::new(recipe)) })
    }

    /// Returns the id of an image, after building it if necessary.
    pub(super) async fn obtain(&self, engine: &Engine, image: &Image) -> Result<String, RepoError> {
        let base_id = image.base_id(engine).await?;
        let Some(recipe) = image.to_build() else { return Ok(base_id) };
        let references = recipe.references(&base_id);
        let last = references.last().cloned().unwrap_or_default();
        if let Some(id) = image_id(engine, &last).await? {
            return Ok(id);
        }
        let _building = self.building.lock().await;
        let mut parent = image.base.clone().unwrap_or_default();
        for (stage, reference) in recipe.stages.iter().zip(references) {
            // Its inputs may be unchanged, or another task may have built it during the wait.
            if image_id(engine, &reference).await?.is_none() {
                crate::consent::require_head(&self.context.cluster, &recipe.repo, &recipe.target)?;
                Box::pin(self.build(engine, recipe, stage, &parent, &reference)).await?;
            }
            parent = reference;
        }
        let missing = || format!("{} is missing after its build", image.description);
        image_id(engine, &last).await?.ok_or_else(|| RepoError::Unavailable(missing()))
    }

    /// Describes a container of an image, with a dev container's user, variables and workspace
    /// folder. `id` comes from [`Self::obtain`].
    pub(super) async fn container_of(
        &self,
        engine: &Engine,
        image: &Image,
        id: String,
    ) -> Result<Container, RepoError> {
        let mut container = Container::new(engine.clone(), id.clone(), self.folder.clone());
        let Some(recipe) = &image.recipe else { return Ok(container) };
        let mut known = self.configs.lock().await;
        let config = match known.remove(&id) {
            Some(config) => config,
            None => engine.image_config(&id).await.map_err(RepoError::Unavailable)?,
        };
        let environment = recipe.file.environment(&config);
        if known.len() >= IMAGES_MAX {
            known.clear();
        }
        known.insert(id, config);
        container.user = Some(environment.user);
        container.variables.0 = environment.variables;
        container.workspace_alias = Some(recipe.file.workspace_mount().into());
        Ok(container)
    }
}

/// Returns the steps after which this machine installs features; `None` if it does already.
fn fix_for_features(rules: &Rules) -> Option<String> {
    let install = FeatureBuild::find_cli().is_none().then_some(INSTALL_CLI);
    let allow = (!rules.allows_builds).then_some(ALLOW_BUILDS);
    let steps: Vec<&str> = install.into_iter().chain(allow).collect();
    (!steps.is_empty()).then(|| steps.join(", and "))
}

async fn image_id(engine: &Engine, name: &str) -> Result<Option<String>, RepoError> {
    engine.image_id(name).await.map_err(RepoError::Unavailable)
}

fn invalid(why: &str, Target { branch, .. }: &Target) -> RepoError {
    let push = git_command("push", branch);
    RepoError::Invalid(format!("{why}; fix that on branch {branch}, and run {push}"))
}
