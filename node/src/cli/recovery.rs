//! `nexus restore` and `nexus recover`: create a new cluster from a backup, or from this machine's
//! copy. Only a recovery from a conflict works while a node runs in the folder.

mod keep_side;

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nexus_node_cli::out::Out;
use nexus_node_cli::{Exit, Failure, conflict, keys, progress};
use nexus_node_config::folder::{Lock, REBUILD_FOLDER};
use nexus_node_config::{Config, Flags, Folder, FolderError, Settings, value};
use nexus_node_core::keyring::Keyring;
use nexus_node_core::outbox;
use nexus_node_format::join_names;
use nexus_node_format::time::{self, file_timestamp, local_time};
use nexus_node_repos::backups::{has_replica, link_replicas, restore_replicas};
use nexus_raft::{
    ATTACHMENTS_FOLDER, Folder as FolderState, FolderSummary, RebuildTarget, Rebuilt, Recovered,
    Restored,
};
use nexus_rt::{Clock as _, Jobs, SystemClock, error_chain};
use nexus_vendors::install::quoted;
use serde::Serialize;
use serde_json::Value;
use tokio::sync::watch;

use super::new_folders::NewFolders;

/// The file that lists entries that may never have been acknowledged.
const TAIL_FILE: &str = "recovered-tail.txt";

/// The hint for a recovery of a folder in which a node runs without a conflict.
const STOP_FIRST: &str = "stop it first with `nexus down`";

/// The options that `restore` and `recover` share.
#[derive(Debug, clap::Args)]
struct FolderArgs {
    /// Data folder [default on Linux: ~/.local/share/n2n-nexus]
    #[arg(long, value_name = "DIR", env = "NEXUS_ROOT")]
    data: Option<PathBuf>,
    /// Name of this machine [default: the host name]
    #[arg(long, value_name = "NAME", value_parser = value::node_name)]
    name: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

const RESTORE_HELP: &str = "\
The data folder must not contain a cluster yet. The new cluster has all data of the backup, and
consists of this machine only. Start it with `nexus up`, then add your own machines with
`nexus invite --mine` here, and `nexus up --join CODE --discard --mine` there. A colleague joins
without --mine, and gets their name back with `nexus machine owner NAME`.

If the cluster still runs and only your own machines were lost, join it again, and use --keys-only
to read your earlier direct messages.";

/// Arguments of `nexus restore`.
#[derive(Debug, clap::Args)]
#[command(after_help = RESTORE_HELP)]
pub(crate) struct RestoreArgs {
    /// Backup file, from `nexus backup`
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Leave out the commits of repositories that are damaged in the backup, and restore the rest
    #[arg(long)]
    skip_damaged: bool,
    /// Give only the backup's keys for direct messages to the running node
    #[arg(long, conflicts_with_all = ["skip_damaged", "name"])]
    keys_only: bool,
    #[command(flatten)]
    target: FolderArgs,
}

const RECOVER_HELP: &str = "\
If the machines do not have the same data, run this on the one whose data you want to keep, while
its node runs. It prints the command with which each other machine exports what only it has, and
joins again.

If writes stay blocked because too many machines are permanently lost, stop the node first. If you
can start enough of them again, do that instead, and no data is lost. The recovery creates a new
cluster from this machine's data, with no other machines in it. The old data folder is kept next to
the new one. Every other machine must join again with `nexus up --join CODE --discard`. For your own
machines, add --mine to the invite and the join. A colleague gets their name back with
`nexus machine owner NAME`.";

/// Arguments of `nexus recover`.
#[derive(Debug, clap::Args)]
#[command(after_help = RECOVER_HELP)]
pub(crate) struct RecoverArgs {
    /// Perform the recovery instead of only describing it
    #[arg(long)]
    yes: bool,
    /// Discard the latest writes that this machine never saw confirmed. This can lose acknowledged
    /// writes
    #[arg(long = "drop-unconfirmed")]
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
    #[serde(skip_serializing_if = "Vec::is_empty")]
    repositories: Vec<NewRepository>,
}

/// A repository of the new cluster. It has no machines until `nexus repo add`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct NewRepository {
    name: String,
    /// True if the data folder has a copy of the repository.
    has_commits: bool,
}

impl NewRepository {
    fn all(made: &Rebuilt, data: &Path) -> Vec<Self> {
        let added = made.repositories.iter().filter(|repo| repo.target.is_some());
        added
            .map(|repo| Self { name: repo.name.clone(), has_commits: has_replica(data, &repo.id) })
            .collect()
    }
}

impl NewCluster {
    fn new(made: &Rebuilt, data: &Path) -> Self {
        Self {
            cluster: made.cluster.clone(),
            from_cluster: made.before.clone(),
            up_to: time::text(made.at_millis),
            complete: None,
            complete_until: None,
            unconfirmed: None,
            kept: None,
            repositories: NewRepository::all(made, data),
        }
    }

    fn recovered(recovered: &Recovered, aside: PathBuf, data: &Path) -> Self {
        Self {
            complete: Some(recovered.is_complete),
            complete_until: recovered.complete_until.map(time::text),
            unconfirmed: Some(recovered.unconfirmed.len()),
            kept: Some(aside),
            ..Self::new(&recovered.cluster, data)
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

/// The data folder, locked for this command. A new folder that stays unused is removed again.
struct LockedFolder {
    folder: Folder,
    _created: NewFolders,
    lock: Lock,
    name: String,
    name_given: bool,
    host: String,
    /// The argument that selects this folder in a hint, with a leading space; empty by default.
    data_flag: String,
}

impl Drop for LockedFolder {
    fn drop(&mut self) {
        self.lock.remove_from_unused_folder();
    }
}

impl LockedFolder {
    /// Locks the folder. `running` is the hint for a folder in which a node runs.
    fn open(target: &FolderArgs, running: &str) -> Result<Self, Failure> {
        let folder = Folder::find(target.data.as_deref())?;
        let created = NewFolders::record(folder.path());
        folder.create()?;
        let lock = folder.lock(SystemClock.wall_millis()).map_err(|error| {
            if matches!(error, FolderError::Held { .. }) {
                return Failure::Usage(format!("{error}: {running}"));
            }
            error.into()
        })?;
        let flags = Flags { name: target.name.clone(), ..Flags::default() };
        let config = Config::load(folder.clone(), flags).context("invalid settings")?;
        let Config { name, name_given, host, .. } = config;
        let data_flag = match target.data {
            Some(_) => format!(" --data {}", quoted(&folder.path().to_string_lossy())),
            None => String::new(),
        };
        Ok(Self { folder, _created: created, lock, name, name_given, host, data_flag })
    }

    /// Creates the staging folder inside the data folder, and returns the parameters of the
    /// rebuild.
    fn staging(&self) -> Result<RebuildTarget, Failure> {
        let data = self.folder.path().join(REBUILD_FOLDER);
        self.clear()?;
        std::fs::create_dir(&data).with_context(|| format!("cannot create {}", data.display()))?;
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
                let text = format!("cannot delete {}", data.display());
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
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> Result<T, Failure> {
        let made = match progress::follow(out, what, seen, work).await {
            Ok(made) => made.map_err(Failure::from),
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
}

/// Runs `nexus restore`.
pub(crate) async fn restore(args: RestoreArgs, out: &mut Out) -> Result<Exit, Failure> {
    // Checked first, so that a mistyped name creates no folder.
    std::fs::metadata(&args.file)
        .with_context(|| format!("cannot read {}", args.file.display()))?;
    if args.keys_only {
        return restore_keys(&args, out).await;
    }
    let running = "a restore creates a new cluster, so choose another folder with --data DIR";
    let locked = LockedFolder::open(&args.target, running)?;
    let path = locked.folder.path();
    let state = nexus_raft::inspect(path).map_err(anyhow::Error::new)?;
    if state != FolderState::Empty {
        let path = path.display();
        return Err(Failure::Usage(format!(
            "data folder {path} already contains a cluster, and a restore creates a new one: \
             choose another folder with --data DIR, or move this one away"
        )));
    }
    let staging = locked.staging()?;
    let (sender, seen) = watch::channel((0, 0));
    let on_progress = move |done, total| {
        sender.send_replace((done, total));
    };
    let work = async {
        let restored = Box::pin(nexus_raft::restore(&staging, &args.file, on_progress)).await?;
        let data = staging.data.clone();
        let repositories = restored.cluster.repositories.clone();
        let unpack = move || restore_replicas(&data.join(ATTACHMENTS_FOLDER), &data, &repositories);
        staging.jobs.blocking("restore repositories", unpack).await??;
        if !args.skip_damaged {
            refuse_lost_commits(&restored, &staging.data)?;
        }
        anyhow::Ok(restored.cluster)
    };
    let made = locked.build(out, "restore", &seen, work).await?;
    if let Some(exported) = nexus_raft::keys_in_backup(&args.file).map_err(anyhow::Error::new)? {
        Keyring::load(path).import(&exported).context("cannot restore the keys of the backup")?;
    }
    locked.adopt(&staging.data, &made.cluster)?;
    locked.clear()?;
    let repositories = NewRepository::all(&made, path);
    if repositories.iter().any(|repository| !repository.has_commits) {
        out.warning(&format!(
            "{} lacks some commits, which another backup may have. To try one, restore it into \
             another folder with --data DIR",
            args.file.display()
        ));
    }
    if out.is_json() {
        out.value(&NewCluster::new(&made, path));
        return Ok(Exit::Done);
    }
    out.line(&format!("Restored the backup of {} as a new cluster.", local_time(made.at_millis)));
    // This machine replaces the only machine of a cluster, whatever its name was.
    let others = made.members.iter().filter(|name| made.members.len() > 1 && **name != locked.name);
    print_next_steps(out, &locked.data_flag, &others.cloned().collect::<Vec<_>>());
    print_repositories(out, &locked.data_flag, &repositories);
    Ok(Exit::Done)
}

/// Runs `nexus restore --keys-only`.
async fn restore_keys(args: &RestoreArgs, out: &mut Out) -> Result<Exit, Failure> {
    let Some(exported) = nexus_raft::keys_in_backup(&args.file).map_err(anyhow::Error::new)? else {
        return Err(Failure::Usage(format!(
            "{} has no keys, because an older nexus made it: read its messages with `nexus export \
             DIR --from FILE`",
            args.file.display()
        )));
    };
    let done = keys::import(&Folder::find(args.target.data.as_deref())?, &exported).await?;
    if out.is_json() {
        out.value(&done);
    } else {
        out.line(&done.message);
    }
    Ok(Exit::Done)
}

/// Fails if the backup is damaged, and a repository in the folder `data` has no commits.
fn refuse_lost_commits(restored: &Restored, data: &Path) -> anyhow::Result<()> {
    let Some(damage) = &restored.damage else { return Ok(()) };
    let repositories = NewRepository::all(&restored.cluster, data);
    let lost: Vec<_> =
        repositories.iter().filter(|it| !it.has_commits).map(|it| &*it.name).collect();
    anyhow::ensure!(
        lost.is_empty(),
        "{}. Add --skip-damaged to restore everything except the commits of {}",
        error_chain(damage),
        join_names(&lost, "and")
    );
    Ok(())
}

/// Runs `nexus recover`.
pub(crate) async fn recover(args: RecoverArgs, out: &mut Out) -> Result<Exit, Failure> {
    let folder = Folder::find(args.target.data.as_deref())?;
    if let Some(plan) = conflict::find(&folder).await? {
        return keep_side::run(&args, &folder, &plan, out).await;
    }
    let mut locked = LockedFolder::open(&args.target, STOP_FIRST)?;
    let survey = summarize(&locked).await?;
    if survey.is_sole_voter() && !survey.has_conflict {
        let data = &locked.data_flag;
        return Err(Failure::Usage(format!(
            "there is nothing to recover, because this machine can write without the others. Start \
             it with `nexus up{data}`, and remove lost machines with `nexus machine remove NAME \
             --lost{data}`"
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
    let (recovered, aside) = rebuild(&mut locked, &survey, args.drop_tail, out).await?;
    let made = &recovered.cluster;
    let data = locked.folder.path();
    if out.is_json() {
        out.value(&NewCluster::recovered(&recovered, aside, data));
        return Ok(Exit::Done);
    }
    let others = made.members.iter().filter(|name| **name != survey.name);
    print_next_steps(out, &locked.data_flag, &others.cloned().collect::<Vec<_>>());
    print_repositories(out, &locked.data_flag, &NewRepository::all(made, data));
    Ok(Exit::Done)
}

async fn summarize(locked: &LockedFolder) -> anyhow::Result<FolderSummary> {
    Ok(nexus_raft::summarize_folder(locked.folder.path()).await?)
}

/// Replaces a folder's cluster with a new one. Also returns the place of the old data.
async fn rebuild(
    locked: &mut LockedFolder,
    survey: &FolderSummary,
    drops_tail: bool,
    out: &mut Out,
) -> Result<(Recovered, PathBuf), Failure> {
    if !locked.name_given {
        locked.name.clone_from(&survey.name);
    }
    let staging = locked.staging()?;
    let (_sender, seen) = watch::channel((0, 0));
    let work = async {
        let old = locked.folder.path();
        let recovered = Box::pin(nexus_raft::recover(&staging, old, drops_tail)).await?;
        link_replicas(old, &staging.data, &recovered.cluster.repositories)
            .context("cannot copy the repositories")?;
        anyhow::Ok(recovered)
    };
    let recovered = locked.build(out, "recover", &seen, work).await?;
    write_tail(&staging.data.join(TAIL_FILE), &recovered)?;
    // Queued messages are sent in the new cluster.
    outbox::copy(locked.folder.path(), &staging.data).context("cannot copy the queued messages")?;
    let stamp = file_timestamp(SystemClock.wall_millis());
    let aside = locked.folder.set_aside("recover", &stamp)?;
    locked.adopt(&aside.join(REBUILD_FOLDER), &recovered.cluster.cluster)?;
    if !out.is_json() {
        print_recovered(out, &recovered, (!drops_tail).then_some(locked.folder.path()));
        out.line(&format!("The old data folder is kept as {}.", aside.display()));
    }
    Ok((recovered, aside))
}

/// Reports how much of the old cluster was recovered. `folder` holds the list of entries that may
/// never have been acknowledged.
fn print_recovered(out: &mut Out, recovered: &Recovered, folder: Option<&Path>) {
    let until = local_time(recovered.cluster.at_millis);
    out.line(&format!("Created a new cluster from this machine's data, last changed at {until}."));
    if !recovered.is_complete {
        out.line(&match recovered.complete_until {
            Some(until) => format!(
                "The data is complete up to {}. Later writes that reached only other machines are \
                 missing.",
                local_time(until)
            ),
            None => "Writes that reached only other machines are missing.".to_owned(),
        });
    }
    let count = recovered.unconfirmed.len();
    if let Some(folder) = folder
        && count > 0
    {
        let tail = folder.join(TAIL_FILE);
        out.line(&format!(
            "Kept {count} recent writes that may never have been acknowledged. They are listed in \
             {}.",
            tail.display()
        ));
    }
}

/// Describes what a recovery would do.
fn plan(survey: &FolderSummary) -> String {
    let voters = survey.voters.join(", ");
    let others = survey.others().join(", ");
    let until = match survey.complete_until {
        Some(until) => format!("which is complete up to {}", local_time(until)),
        None => format!("last changed at {}", local_time(survey.at_millis)),
    };
    let needed = if survey.voters.len() > 1 { "a majority of " } else { "" };
    let condition = if survey.has_conflict {
        "Another machine may have writes that this one lacks. It exports them when it joins \
         again.\nTo keep this machine's side"
            .to_owned()
    } else {
        format!(
            "Writes need {needed}{voters}. If you can start enough machines, do that instead, and \
             no data is lost.\nIf they are permanently lost or refused"
        )
    };
    format!(
        "Nothing was done yet.\n\
         {condition}, add --yes. That creates a new cluster from this machine's data, {until}. The \
         old data folder is kept, and the other machines ({others}) must join again."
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
        .with_context(|| format!("cannot write {}", path.display()))?;
    Ok(())
}

fn print_repositories(out: &mut Out, data: &str, repositories: &[NewRepository]) {
    for NewRepository { name, has_commits } in repositories {
        let word = quoted(name);
        if *has_commits {
            out.hint(&format!(
                "then run `nexus repo add{data}` in a clone of {name}, or `nexus repo clone \
                 {word}{data}` if you have none. Repeat any --agent, --max-agents and --full that \
                 you had set"
            ));
        } else {
            out.warning(&format!(
                "this machine lacks the commits of repository {name}: let a machine that had it \
                 join again, and run `nexus repo add` there. If none is left, run `nexus repo \
                 add{data}` here in an up-to-date clone. To start over from an older clone, cancel \
                 its tasks and run `nexus repo remove {word}{data}` first, which also deletes its \
                 settings"
            ));
        }
    }
}

fn print_next_steps(out: &mut Out, data: &str, others: &[String]) {
    out.hint(&format!("start the node with `nexus up{data}`"));
    if !others.is_empty() {
        out.hint(&format!(
            "then add the other machines ({}): for each of your own, run `nexus invite \
             --mine{data}` here, and `nexus up --join CODE --discard --mine` there",
            others.join(", ")
        ));
        out.hint(
            "a colleague joins without --mine, and gets their name back with `nexus machine owner \
             NAME`",
        );
    }
}
