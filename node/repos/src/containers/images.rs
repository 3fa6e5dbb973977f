//! Finds the image of a plan on this machine, or builds it from the target branch.
//!
//! nexus pulls no image, and builds one only with the owner's consent: any machine can choose it,
//! and a build runs with the engine's privileges and the owner's registry logins.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::{fs, io};

use nexus_agents::GitError;
use nexus_agents::containers::{Build, Engine, Rules};
use nexus_agents::repos::Replica;
use nexus_domain::RepoId;
use nexus_domain::repos::{NetworkAccess, Target, is_image_name};

use super::devcontainer::{Devcontainer, Dockerfile, ImageSource};
use super::{ContainerPlan, Containers};
use crate::error::{RepoError, blocking};
use crate::log::target;
use crate::text::git_command;

/// The size limit of a Dockerfile.
const DOCKERFILE_BYTES_MAX: u64 = 1 << 20;

/// An image that may not exist yet.
pub(super) struct Image {
    /// The name by which the engine knows it.
    reference: String,
    /// Its name in messages.
    pub(super) description: String,
    /// The variables that `devcontainer.json` adds.
    pub(super) variables: BTreeMap<String, String>,
    recipe: Option<Recipe>,
}

/// The inputs of a build.
struct Recipe {
    replica: Replica,
    dockerfile: Dockerfile,
    /// The Dockerfile's content.
    text: Vec<u8>,
    /// The id of the context's tree.
    tree: String,
    network: Option<String>,
}

impl Image {
    fn named(name: &str, variables: BTreeMap<String, String>) -> Result<Self, RepoError> {
        if !is_image_name(name) {
            return Err(RepoError::Invalid(format!(
                "invalid image {name:.100?}: use a name such as registry.example.com/shop/dev:1"
            )));
        }
        let description = format!("the image {name}");
        Ok(Self { reference: name.to_owned(), description, variables, recipe: None })
    }

    /// Returns whether the image has yet to be built.
    pub(super) async fn awaits_build(&self, engine: &Engine) -> Result<bool, RepoError> {
        Ok(self.recipe.is_some() && self.id(engine).await?.is_none())
    }

    async fn id(&self, engine: &Engine) -> Result<Option<String>, RepoError> {
        engine.image_id(&self.reference).await.map_err(RepoError::Unavailable)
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
        let (replica, head) = (self.replicas.open(repo).await?, target.head.commit.clone());
        let read =
            blocking(&self.context.jobs, move || Devcontainer::read(&replica, &head)).await?;
        read.map_err(|why| invalid(&why, target))
    }

    pub(super) async fn image(
        &self,
        plan: &ContainerPlan,
        rules: &Rules,
    ) -> Result<Image, RepoError> {
        if let Some(name) = &plan.wanted.image {
            return Image::named(name, BTreeMap::new());
        }
        let target = target(&self.context.cluster, &plan.repo)?;
        let Devcontainer { source, variables, .. } =
            Box::pin(self.devcontainer(&plan.repo, &target)).await?;
        let dockerfile = match source {
            ImageSource::Name(name) => return Image::named(&name, variables),
            ImageSource::Build(dockerfile) => dockerfile,
        };
        if !rules.allows_builds {
            return Err(RepoError::Unavailable(format!(
                "devcontainer.json needs a build of {}: run `nexus repo add --allow-builds` on \
                 this machine",
                dockerfile.path
            )));
        }
        let replica = self.replicas.open(&plan.repo).await?;
        let (own, file, head) = (replica.clone(), dockerfile.clone(), target.head.commit.clone());
        let read = move || {
            let text = own.read_file(&head, &file.path, DOCKERFILE_BYTES_MAX)?;
            Ok(text.zip(own.tree_at(&head, &file.context)?))
        };
        let Some((text, tree)) = blocking(&self.context.jobs, read).await? else {
            let why = format!("{} or its build context is missing", dockerfile.path);
            return Err(invalid(&why, &target));
        };
        let mut inputs = DefaultHasher::new();
        (&text, &tree, &dockerfile).hash(&mut inputs);
        let network = match plan.wanted.network {
            NetworkAccess::All => rules.network.clone(),
            NetworkAccess::Agent | NetworkAccess::None => Some("none".to_owned()),
        };
        Ok(Image {
            reference: format!("localhost/nexus-{:.12}:{:016x}", plan.repo, inputs.finish()),
            description: format!("the image of {}", dockerfile.path),
            variables,
            recipe: Some(Recipe { replica, dockerfile, text, tree, network }),
        })
    }

    /// Returns the id of an image, after building it if necessary.
    pub(super) async fn obtain(&self, engine: &Engine, image: &Image) -> Result<String, RepoError> {
        let mut id = image.id(engine).await?;
        if let Some(recipe) = image.recipe.as_ref().filter(|_| id.is_none()) {
            let _building = self.building.lock().await;
            // Another task may have built it during the wait.
            if image.awaits_build(engine).await? {
                Box::pin(self.build(engine, &image.reference, recipe)).await?;
            }
            id = image.id(engine).await?;
        }
        id.ok_or_else(|| {
            let (program, name) = (engine.program().display(), &image.reference);
            let fix = if name.starts_with("localhost/") {
                format!("build it with `{program} build -t {name} DIR`")
            } else {
                format!("run `{program} pull {name}`, or build it")
            };
            let description = &image.description;
            RepoError::Unavailable(format!("{description} is missing on this machine: {fix}"))
        })
    }

    async fn build(
        &self,
        engine: &Engine,
        reference: &str,
        recipe: &Recipe,
    ) -> Result<(), RepoError> {
        let folder = self.folder.join("build");
        let (context, file) = (folder.join("context"), folder.join("Dockerfile"));
        let (replica, text, tree) =
            (recipe.replica.clone(), recipe.text.clone(), recipe.tree.clone());
        let (own_context, own_file) = (context.clone(), file.clone());
        let extract = move || {
            let failed = |source: io::Error| GitError::File { path: own_context.clone(), source };
            // It exists only after an interrupted build.
            fs::remove_dir_all(&own_context).ok();
            fs::create_dir_all(&own_context)
                .and_then(|()| fs::write(own_file, text))
                .map_err(failed)?;
            replica.extract(&tree, &own_context)
        };
        blocking(&self.context.jobs, extract).await?;
        let (name, tag) = reference.rsplit_once(':').unwrap_or_default();
        let Dockerfile { path, arguments, target, .. } = &recipe.dockerfile;
        let (target, network) = (target.as_deref(), recipe.network.as_deref());
        let build =
            Build { name, tag, dockerfile: &file, context: &context, arguments, target, network };
        let log = folder.join("log");
        tracing::info!("building {reference}; the output is in {}", log.display());
        let built = engine.build(&build, &log).await;
        tokio::fs::remove_dir_all(&context).await.ok();
        built.map_err(|end| {
            let log = log.display();
            RepoError::Invalid(format!("cannot build {path}; the output in {log} ends:\n{end}"))
        })
    }
}

fn invalid(why: &str, Target { branch, .. }: &Target) -> RepoError {
    let push = git_command("push", branch);
    RepoError::Invalid(format!("{why}; fix that on branch {branch}, and run {push}"))
}
