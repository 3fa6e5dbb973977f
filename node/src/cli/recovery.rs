//! `nexus restore` and `nexus recover`: create a new cluster from a backup, or from this machine's
//! copy. No node may be running in the folder.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nexus_node_cli::out::Out;
use nexus_node_cli::{Exit, Failure, progress};
use nexus_node_config::folder::{Lock, REBUILD_FOLDER};
use nexus_node_config::{Config, Flags, Folder, FolderError, Settings, value};
use nexus_node_core::outbox;
use nexus_node_format::time::{self, file_timestamp, local_time};
use nexus_raft::{
    Folder as FolderState, FolderSummary, RebuildError, RebuildTarget, Rebuilt, Recovered,
};
use nexus_rt::{Clock as _, Jobs, SystemClock};
use serde::Serialize;
use serde_json::Value;
use tokio::sync::watch;

/// The file that lists entries that may never have been acknowledged.
const TAIL_FILE: &str = "recovered-tail.txt";

/// The options that `restore` and `recover` share.
#[derive(Debug, clap::Args)]
struct FolderArgs {
    /// The data folder [default: n2n-nexus in the platform's data folder]
    #[arg(long, value_name = "DIR", env = "NEXUS_ROOT")]
    data: Option<PathBuf>,
    /// The node's name [default: the host's]
    #[arg(long, value_name = "NAME", value_parser = value::node_name)]
    name: Option<String>,
    /// Print the answer as JSON
    #[arg(long)]
    json: bool,
}

const RESTORE_HELP: &str = "\
No cluster may be in the data folder yet. The new one has everything that the backup holds, and this
machine as its only member; start it with `nexus up`, and invite the others with `nexus invite`. A
machine of the old cluster joins with `nexus up --join CODE --discard`.";

/// Arguments of `nexus restore`.
#[derive(Debug, clap::Args)]
#[command(after_help = RESTORE_HELP)]
pub(crate) struct RestoreArgs {
    /// The file that `nexus backup` wrote
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    target: FolderArgs,
}

const RECOVER_HELP: &str = "\
For when so many machines are lost for good that the others no longer decide anything. If enough of
them can be started again, start them instead: then nothing is lost.

The new cluster goes on with everything that this machine has, and this machine is its only member.
The old data folder is kept next to the new one. The other machines cannot take part as they are:
each joins with `nexus up --join CODE --discard`.";

/// Arguments of `nexus recover`.
#[derive(Debug, clap::Args)]
#[command(after_help = RECOVER_HELP)]
pub(crate) struct RecoverArgs {
    /// Do it; without this, it only says what would happen
    #[arg(long)]
    yes: bool,
    /// Discard the last writes that this machine never saw confirmed, although some of them may
    /// have been acknowledged
    #[arg(long = "drop-unconfirmed", alias = "drop-tail")]
    drop_tail: bool,
    #[command(flatten)]
    target: FolderArgs,
}

impl RestoreArgs {
    /// Returns whether the answer is JSON.
    pub(crate) fn json(&self) -> bool {
        self.target.json
    }
}

impl RecoverArgs {
    /// Returns whether the answer is JSON.
    pub(crate) fn json(&self) -> bool {
        self.target.json
    }
}

/// The new cluster.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct NewCluster {
    cluster: String,
    from_cluster: String,
    /// The time of its last entry.
    up_to: String,
    /// Set if no acknowledged write can be missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    complete: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    complete_until: Option<String>,
    /// The number of entries that may never have been acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    unconfirmed: Option<usize>,
    /// The path of the old folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    kept: Option<PathBuf>,
}

impl NewCluster {
    fn new(made: &Rebuilt) -> Self {
        Self {
            cluster: made.cluster.clone(),
            from_cluster: made.before.clone(),
            up_to: time::text(made.at_millis),
            complete: None,
            complete_until: None,
            unconfirmed: None,
            kept: None,
        }
    }
}

/// The result of a dry run of `nexus recover`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Preview<'a> {
    done: bool,
    cluster: &'a str,
    members: &'a [String],
    voters: &'a [String],
    /// The time of this machine's last entry.
    up_to: String,
}

/// The data folder, locked for this command.
struct LockedFolder {
    folder: Folder,
    lock: Lock,
    name: String,
    name_given: bool,
    host: String,
}

impl LockedFolder {
    /// Locks the folder. `running` is the hint for a folder in which a node runs.
    fn open(target: &FolderArgs, running: &str) -> Result<Self, Failure> {
        let folder = Folder::find(target.data.as_deref())?;
        folder.create()?;
        let lock = folder.lock(SystemClock.wall_millis()).map_err(|error| {
            if matches!(error, FolderError::Held { .. }) {
                return Failure::Usage(format!("{error}: {running}"));
            }
            error.into()
        })?;
        let flags = Flags { name: target.name.clone(), ..Flags::default() };
        let config = Config::load(folder.clone(), flags).context("the settings cannot be used")?;
        let name_given = config.name_given;
        Ok(Self { folder, lock, name: config.name, name_given, host: config.host })
    }

    /// Creates the staging folder inside the data folder, and returns the parameters of the
    /// rebuild.
    fn staging(&self) -> Result<RebuildTarget, Failure> {
        let data = self.folder.path().join(REBUILD_FOLDER);
        self.clear()?;
        std::fs::create_dir(&data).with_context(|| format!("{} cannot be made", data.display()))?;
        Ok(RebuildTarget {
            data,
            name: self.name.clone(),
            host: self.host.clone(),
            wall_millis: SystemClock.wall_millis(),
            jobs: Jobs::new(),
        })
    }

    /// Deletes the staging folder of an earlier attempt.
    fn clear(&self) -> Result<(), Failure> {
        let data = self.folder.path().join(REBUILD_FOLDER);
        match std::fs::remove_dir_all(&data) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                let text = format!("{} cannot be deleted", data.display());
                Err(anyhow::Error::new(error).context(text).into())
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Runs `work`, and deletes the staging folder if it fails or is interrupted.
    async fn build<T>(
        &self,
        out: &mut Out,
        what: &str,
        seen: &watch::Receiver<progress::Bytes>,
        work: impl Future<Output = Result<T, RebuildError>>,
    ) -> Result<T, Failure> {
        let made = match progress::follow(out, what, seen, work).await {
            Ok(made) => made.map_err(|error| anyhow::Error::new(error).into()),
            Err(interrupted) => Err(interrupted),
        };
        if made.is_err() {
            self.clear()?;
        }
        made
    }

    /// Moves the new cluster into the data folder, and saves its id in the settings.
    fn adopt(&self, made: &Path, cluster: &str) -> Result<(), Failure> {
        nexus_raft::install_rebuilt(made, self.folder.path()).map_err(anyhow::Error::new)?;
        let expected = [("clusterId", Value::from(cluster))];
        Settings::change(&self.folder.settings(), &expected).map_err(anyhow::Error::new)?;
        Ok(())
    }

    /// Returns the command that starts a node in this folder.
    fn up(&self, target: &FolderArgs) -> String {
        match &target.data {
            Some(_) => format!("nexus up --data '{}'", self.folder.path().display()),
            None => "nexus up".to_owned(),
        }
    }
}

/// Runs `nexus restore`.
pub(crate) async fn restore(args: RestoreArgs, out: &mut Out) -> Result<Exit, Failure> {
    // Checked first, so that a mistyped name creates no folder.
    std::fs::metadata(&args.file)
        .with_context(|| format!("{} cannot be read", args.file.display()))?;
    let running = "a backup becomes a cluster of its own: give another --data DIR";
    let locked = LockedFolder::open(&args.target, running)?;
    let path = locked.folder.path();
    let state = nexus_raft::inspect(path).map_err(anyhow::Error::new)?;
    if state != FolderState::Empty {
        let path = path.display();
        return Err(Failure::Usage(format!(
            "data folder {path} is in use by a cluster, and a backup becomes one of its own: give \
             another --data DIR, or move the folder away"
        )));
    }
    let staging = locked.staging()?;
    let (sender, seen) = watch::channel((0, 0));
    let on_progress = move |done, total| {
        sender.send_replace((done, total));
    };
    let work = nexus_raft::restore(&staging, &args.file, on_progress);
    let made = locked.build(out, "restore", &seen, work).await?;
    locked.adopt(&staging.data, &made.cluster)?;
    locked.clear()?;
    let up = locked.up(&args.target);
    drop(locked.lock);
    if out.is_json() {
        out.value(&NewCluster::new(&made));
        return Ok(Exit::Done);
    }
    out.line(&format!(
        "cluster {} has everything that cluster {} had on {}",
        made.cluster,
        made.before,
        local_time(made.at_millis)
    ));
    print_next_steps(out, &up, &made.members);
    Ok(Exit::Done)
}

/// Runs `nexus recover`.
pub(crate) async fn recover(args: RecoverArgs, out: &mut Out) -> Result<Exit, Failure> {
    let mut locked = LockedFolder::open(&args.target, "stop it first, with nexus down")?;
    let survey =
        nexus_raft::summarize_folder(locked.folder.path()).await.map_err(anyhow::Error::new)?;
    let up = locked.up(&args.target);
    if survey.is_sole_voter() {
        return Err(Failure::Usage(format!(
            "this machine alone decides in cluster {}, so there is nothing to recover: start it \
             with {up}; machines that are gone are removed with nexus node remove NAME",
            survey.cluster
        )));
    }
    if !args.yes {
        if out.is_json() {
            out.value(&Preview {
                done: false,
                cluster: &survey.cluster,
                members: &survey.members,
                voters: &survey.voters,
                up_to: time::text(survey.at_millis),
            });
        } else {
            out.line(&plan(&survey));
        }
        return Ok(Exit::Done);
    }
    if !locked.name_given {
        locked.name.clone_from(&survey.name);
    }
    let staging = locked.staging()?;
    let (_sender, seen) = watch::channel((0, 0));
    let work = nexus_raft::recover(&staging, locked.folder.path(), args.drop_tail);
    let recovered = locked.build(out, "recover", &seen, work).await?;
    write_tail(&staging.data.join(TAIL_FILE), &recovered)?;
    // Queued messages are sent in the new cluster.
    outbox::copy(locked.folder.path(), &staging.data).context("queued messages are not kept")?;
    let stamp = file_timestamp(SystemClock.wall_millis());
    let aside = locked.folder.set_aside("recover", &stamp)?;
    let made = &recovered.cluster;
    locked.adopt(&aside.join(REBUILD_FOLDER), &made.cluster)?;
    if out.is_json() {
        out.value(&NewCluster {
            complete: Some(recovered.is_complete),
            complete_until: recovered.complete_until.map(time::text),
            unconfirmed: Some(recovered.unconfirmed.len()),
            kept: Some(aside),
            ..NewCluster::new(made)
        });
        return Ok(Exit::Done);
    }
    print_recovered(out, &recovered, (!args.drop_tail).then_some(locked.folder.path()));
    out.line(&format!("the old folder is kept: {}", aside.display()));
    let others = made.members.iter().filter(|name| **name != survey.name);
    print_next_steps(out, &up, &others.cloned().collect::<Vec<_>>());
    Ok(Exit::Done)
}

/// Reports how much of the old cluster was recovered. `folder` holds the list of entries that may
/// never have been acknowledged.
fn print_recovered(out: &mut Out, recovered: &Recovered, folder: Option<&Path>) {
    let made = &recovered.cluster;
    out.line(&format!(
        "cluster {} goes on with everything that this machine had of cluster {}, up to {}",
        made.cluster,
        made.before,
        local_time(made.at_millis)
    ));
    if !recovered.is_complete {
        out.line(&match recovered.complete_until {
            Some(until) => format!(
                "complete up to {}; what the others answered after that without this machine is \
                 missing",
                local_time(until)
            ),
            None => "what the others answered without this machine is missing".to_owned(),
        });
    }
    let count = recovered.unconfirmed.len();
    if let Some(folder) = folder.filter(|_| count > 0) {
        let tail = folder.join(TAIL_FILE);
        out.line(&format!(
            "{count} of the last entries may never have been answered, and count now: {}",
            tail.display()
        ));
    }
}

/// Describes what a recovery would do.
fn plan(survey: &FolderSummary) -> String {
    let FolderSummary { cluster, voters, .. } = survey;
    let others = survey.others().join(", ");
    let until = match survey.complete_until {
        Some(until) => format!("complete up to {}", local_time(until)),
        None => format!("the last of it from {}", local_time(survey.at_millis)),
    };
    let decide = if voters.len() > 1 { "decide together" } else { "decides alone" };
    format!(
        "Nothing was done yet.\n\
         In cluster {cluster}, {} {decide}. If enough of them can be started, start them instead: \
         then nothing is lost.\n\
         If they are gone for good, add --yes: this machine goes on in a new cluster with \
         everything that it has, {until}. The old folder is kept, and the others \
         ({others}) can only join again.",
        voters.join(", ")
    )
}

fn write_tail(path: &Path, recovered: &Recovered) -> Result<(), Failure> {
    if recovered.unconfirmed.is_empty() {
        return Ok(());
    }
    let lines = recovered
        .unconfirmed
        .iter()
        .map(|entry| format!("{} {} {}\n", entry.index, time::text(entry.at_millis), entry.kind));
    std::fs::write(path, lines.collect::<String>())
        .with_context(|| format!("{} cannot be written", path.display()))?;
    Ok(())
}

fn print_next_steps(out: &mut Out, up: &str, others: &[String]) {
    out.hint(&format!("start it with: {up}"));
    if !others.is_empty() {
        out.hint(&format!(
            "then let the others ({}) in: `nexus invite` here, and on each of them `nexus up \
             --join CODE --discard`",
            others.join(", ")
        ));
    }
}
