//! Builds the image of a dev container in up to three stages, each on top of the previous one: its
//! Dockerfile, its features, and the creation commands that change the system.
//!
//! The tag of a stage is a hash of its inputs and of all earlier ones, so a change rebuilds only
//! the stages that depend on it.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::{fs, io};

use nexus_agents::GitError;
use nexus_agents::containers::{Build, Engine, FeatureBuild};
use nexus_agents::repos::Replica;
use nexus_domain::repos::Target;
use nexus_domain::{CommitId, RepoId};
use serde_json::{Value, json};

use super::Containers;
use super::devcontainer::{Devcontainer, Dockerfile, FILE_BYTES_MAX, FOLDER, ImageSource};
use crate::error::{RepoError, blocking};

/// The size limit of a Dockerfile.
const DOCKERFILE_BYTES_MAX: u64 = 1 << 20;
/// The lockfile of a `.devcontainer.json`. Any other lockfile is below [`FOLDER`].
const TOP_LOCKFILE: &str = ".devcontainer-lock.json";

/// A dev container at one head.
#[derive(Clone)]
pub(super) struct Recipe {
    pub(super) repo: RepoId,
    pub(super) target: Target,
    pub(super) replica: Replica,
    pub(super) file: Devcontainer,
    /// The builds that this machine can do.
    pub(super) stages: Vec<Stage>,
    /// The network of their commands.
    pub(super) network: Option<String>,
    /// The names of the variables that the owner passes to containers.
    pub(super) owner_variables: Vec<String>,
}

/// One build. `tree` is the id of its files.
#[derive(Clone)]
pub(super) enum Stage {
    Dockerfile { dockerfile: Dockerfile, text: Vec<u8>, tree: String },
    Features { cli: PathBuf, tree: Option<String>, lockfile: Option<Vec<u8>> },
    Commands,
}

impl Stage {
    /// Returns the stages of a file. Features need `cli`. The inner error names a missing input.
    pub(super) fn all(
        replica: &Replica,
        head: &CommitId,
        file: &Devcontainer,
        cli: Option<PathBuf>,
    ) -> Result<Result<Vec<Self>, String>, GitError> {
        let mut stages = Vec::new();
        if let ImageSource::Build(dockerfile) = &file.source {
            let text = replica.read_file(head, &dockerfile.path, DOCKERFILE_BYTES_MAX)?;
            let Some((text, tree)) = text.zip(replica.tree_at(head, &dockerfile.context)?) else {
                return Ok(Err(format!("{} or its build context is missing", dockerfile.path)));
            };
            stages.push(Self::Dockerfile { dockerfile: dockerfile.clone(), text, tree });
        }
        if let Some(cli) = cli
            && !file.features.is_empty()
        {
            let lockfile = replica.read_file(head, TOP_LOCKFILE, FILE_BYTES_MAX)?;
            stages.push(Self::Features { cli, tree: replica.tree_at(head, FOLDER)?, lockfile });
        }
        stages.extend(file.build_inputs().map(|_| Self::Commands));
        Ok(Ok(stages))
    }
}

impl Recipe {
    /// Returns the image's name after each stage. `base_id` is that of the image before the first.
    pub(super) fn references(&self, base_id: &str) -> Vec<String> {
        let file = &self.file;
        let mut inputs = DefaultHasher::new();
        inputs.write(base_id.as_bytes());
        let reference = |stage: &Stage| {
            let suffix = match stage {
                Stage::Dockerfile { dockerfile, text, tree } => {
                    (text, tree, dockerfile).hash(&mut inputs);
                    ""
                }
                Stage::Features { tree, lockfile, .. } => {
                    let asked = json!([file.features, file.feature_order, file.users()]);
                    (tree, lockfile, asked.to_string()).hash(&mut inputs);
                    "-features"
                }
                Stage::Commands => {
                    // Some commands may have failed for lack of a network.
                    (file.build_inputs(), &self.network).hash(&mut inputs);
                    "-commands"
                }
            };
            format!("localhost/nexus-{:.12}{suffix}:{:016x}", self.repo, inputs.finish())
        };
        self.stages.iter().map(reference).collect()
    }

    /// Writes a stage's `Dockerfile` and `context` into a folder. `config` is that of the image
    /// `parent`.
    fn write(
        &self,
        stage: &Stage,
        (parent, config): (&str, &Value),
        folder: &Path,
    ) -> Result<(), GitError> {
        let failed = |source: io::Error| GitError::File { path: folder.to_owned(), source };
        let extract = |tree: Option<&String>, to: &Path| {
            fs::create_dir_all(to).map_err(failed)?;
            tree.map_or(Ok(()), |tree| self.replica.extract(tree, to))
        };
        // It exists only after an interrupted build.
        fs::remove_dir_all(folder).ok();
        let file = &self.file;
        let context = folder.join("context");
        let environment = file.environment(config);
        let written = match stage {
            Stage::Dockerfile { text, tree, .. } => {
                extract(Some(tree), &context)?;
                fs::write(folder.join("Dockerfile"), text)
            }
            Stage::Features { tree, lockfile, .. } => {
                extract(tree.as_ref(), &context.join(FOLDER))?;
                remove_links(&context).map_err(failed)?;
                if let Some(lockfile) = lockfile {
                    fs::write(context.join(TOP_LOCKFILE), lockfile).map_err(failed)?;
                }
                let reduced = json!({
                    "image": parent,
                    "features": file.features,
                    "overrideFeatureInstallOrder": file.feature_order,
                    "containerUser": environment.user,
                    "remoteUser": environment.user,
                });
                fs::write(context.join(&file.path), reduced.to_string())
            }
            Stage::Commands => {
                let tree = self.replica.tree_at(&self.target.head.commit, "")?;
                extract(tree.as_ref(), &context.join("workspace"))?;
                let text = file.write_build(&context, parent, &environment).map_err(failed)?;
                fs::write(folder.join("Dockerfile"), text)
            }
        };
        written.map_err(failed)
    }
}

impl Containers {
    /// Builds the image `reference` on the image `parent`, which is empty for a Dockerfile.
    pub(super) async fn build(
        &self,
        engine: &Engine,
        recipe: &Recipe,
        stage: &Stage,
        parent: &str,
        reference: &str,
    ) -> Result<(), RepoError> {
        let folder = self.folder.join("build/files");
        let log = self.folder.join("build/log");
        let config = match parent {
            "" => Value::Null,
            image => engine.image_config(image).await.map_err(RepoError::Unavailable)?,
        };
        let write = {
            let recipe = recipe.clone();
            let stage = stage.clone();
            let parent = parent.to_owned();
            let folder = folder.clone();
            move || recipe.write(&stage, (&parent, &config), &folder)
        };
        Box::pin(blocking(&self.context.jobs, write)).await?;

        tracing::info!("building {reference}; the output is in {}", log.display());
        let (name, tag) = reference.rsplit_once(':').unwrap_or_default();
        let dockerfile = &folder.join("Dockerfile");
        let context = &folder.join("context");
        let file = &recipe.file;
        let network = recipe.network.as_deref();
        let arguments = &BTreeMap::new();
        let owner_variables = &recipe.owner_variables;
        let plain = Build {
            name,
            tag,
            dockerfile,
            context,
            arguments,
            target: None,
            network,
            owner_variables,
        };
        let (action, built) = match stage {
            Stage::Dockerfile {
                dockerfile: Dockerfile { path, arguments, target, .. }, ..
            } => {
                let build = Build { arguments, target: target.as_deref(), ..plain };
                (format!("build {path}"), engine.build(&build, &log).await)
            }
            Stage::Features { cli, .. } => {
                let build = FeatureBuild {
                    cli,
                    name,
                    tag,
                    workspace: context,
                    config: &context.join(&file.path),
                    home: &folder.join("home"),
                    is_local: file.features.keys().all(|id| id.starts_with('.')),
                    network,
                    owner_variables,
                };
                let built = engine.add_features(&build, &log).await;
                (format!("install the features of {}", file.path), built)
            }
            Stage::Commands => {
                let built = engine.build(&plain, &log).await;
                (format!("run the commands of {} in a build", file.path), built)
            }
        };
        tokio::fs::remove_dir_all(&folder).await.ok();
        built.map_err(|end| {
            let log = log.display();
            RepoError::Invalid(format!("cannot {action}; the output in {log} ends:\n{end}"))
        })
    }
}

/// Removes all symbolic links, through which the CLI would read and write the host's files.
fn remove_links(top: &Path) -> io::Result<()> {
    let mut open = vec![top.to_owned()];
    while let Some(folder) = open.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let kind = entry.file_type()?;
            if kind.is_symlink() {
                fs::remove_file(entry.path())?;
            } else if kind.is_dir() {
                open.push(entry.path());
            }
        }
    }
    Ok(())
}
