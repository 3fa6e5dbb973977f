//! `nexus upgrade`: installs a newer binary from another machine, and restarts the node.
//!
//! Only a person starts an upgrade: on this machine, where they confirm its source, or with `--all`
//! on another of their own. Any member can claim a newer version, and automatic upgrades would
//! spread a faulty one before anyone noticed.

mod rollout;
mod staging;

use std::fs::File;
use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use nexus_contract::http::{ClusterView, MemberState, PATH_CLUSTER, Role};
use nexus_contract::upgrade::{BinaryOffer, BinaryView, PATH_ARCHIVE, PATH_PROGRAM};
use nexus_contract::{Hint, Reason};
use nexus_node_format::{join_names, time, to_u64};
use nexus_rt::{Clock as _, SystemClock, boxed};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;
use staging::{Binary, Staging};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, progress, restart};

/// The time to wait for other machines that are restarting.
const PEER_RESTART_TIMEOUT: Duration = Duration::from_secs(20);
/// The longest downtime for which a machine counts as restarting.
const RECENTLY_STOPPED_MILLIS: u64 = 2 * 60 * 1_000;
/// The poll interval during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

const AFTER_HELP: &str = "\
Install the new version on one machine, and run `nexus upgrade --all` there. The machines that you
joined with --mine then install it one after another, and one that sleeps does so when it returns.
On any other machine, run `nexus upgrade`. `nexus status` shows the version of each machine, and
names those that cannot write until they are upgraded.

Any machine in the cluster can offer a binary, and that binary then runs with your permissions. So
nexus shows the machine, the version and the hashes, and runs nothing until you accept them.
Scripts accept with --sha256 or --yes.

Examples:
  nexus upgrade                      install the newest binary of any online machine
  nexus upgrade --all                give all your machines the binary of this one
  nexus upgrade --check              only check for a newer version
  nexus upgrade --from desk          install the binary of desk, even if it is older
  nexus upgrade --from desk --yes    the same, without asking";

/// Arguments of `nexus upgrade`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct UpgradeArgs {
    /// Restart with the installed binary, and have all your own machines of this platform install
    /// it
    #[arg(long, conflicts_with_all = ["from", "check", "sha256"])]
    all: bool,
    /// Install the binary of the named machine, even if it is older
    #[arg(long, value_name = "NAME")]
    from: Option<String>,
    /// Check for a newer version without installing it
    #[arg(long)]
    check: bool,
    /// Install without asking (add --from to choose a machine that you trust)
    #[arg(long, short)]
    yes: bool,
    /// Install without asking, but only the archive with this hash, which --check shows
    #[arg(long, value_name = "HASH")]
    sha256: Option<String>,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: UpgradeArgs, out: &mut Out) -> Result<Exit, Failure> {
    if args.local.given_endpoint().is_some() {
        let text = "only the local node can be upgraded: remove --endpoint, and unset \
                    NEXUS_ENDPOINT";
        return Err(Failure::Usage(text.to_owned()));
    }
    if args.all {
        return rollout::run(&args.local, out).await;
    }
    let view = query(&args).await?;
    let Some(offer) = view.offer else {
        if out.is_json() {
            out.value(&json!({"ok": true, "version": view.version}));
        } else {
            out.line(&format!(
                "Already up to date: no online machine has a newer version than nexus {}.",
                view.version
            ));
        }
        return Ok(Exit::Done);
    };
    if args.check {
        if out.is_json() {
            out.value(&json!({"ok": true, "version": view.version, "offer": offer}));
        } else {
            out.line(&format!(
                "{} has nexus {}. This machine has {}.",
                offer.from, offer.version, view.version
            ));
            out.note(&format!("archive SHA-256: {}", offer.hash));
        }
        return Ok(Exit::Done);
    }
    if let Some(hash) =
        args.sha256.as_ref().filter(|it| !it.trim().eq_ignore_ascii_case(&offer.hash))
    {
        let from = &offer.from;
        let offered = &offer.hash;
        let text = format!("{from} offers the archive {offered}, not {hash}: nothing was changed");
        return Err(anyhow::anyhow!(text).into());
    }
    let staging = Staging::beside(Path::new(&view.path), &args.local)?;
    let archive = fetch(&args.local, &offer, &staging, out).await?;
    let binaries = staging.unpack(&archive, &offer)?;
    confirm(&args, &offer, &binaries, out)?;
    if let Err(error) = staging.sign(&binaries) {
        out.warning(&format!("{error:#}; it keeps the signature that it came with"));
    }
    staging.test(&binaries, &offer)?;
    staging.install(&binaries)?;
    replace_client(&staging, out);
    wait_for_restarting_voters(&args.local, out).await?;
    let version = restart::restart(&args.local).await?.map(|health| health.version);
    let now = version.unwrap_or_else(|| offer.version.clone());
    if out.is_json() {
        out.value(&json!({
            "ok": true, "version": now, "before": view.version, "from": offer.from,
            "hash": offer.hash, "binaries": binaries,
        }));
    } else {
        out.line(&format!("Installed nexus {now} from {}.", offer.from));
    }
    Ok(Exit::Done)
}

/// Keeps containers from using the `nexus-client` of the previous version.
fn replace_client(staging: &Staging, out: &mut Out) {
    match staging.link_client() {
        Ok(false) => {}
        Ok(true) => out.note(
            "Replaced nexus-client with a link to nexus. If an image lacks the libraries of nexus, \
             install nexus-client from a package.",
        ),
        Err(error) => out.warning(&format!("{error:#}; containers use it until you remove it")),
    }
}

/// Asks the node for the available upgrade.
async fn query(args: &UpgradeArgs) -> Result<BinaryView, Failure> {
    let query = args.from.as_ref().map(|from| format!("?from={}", encoded(from)));
    let path = format!("{PATH_PROGRAM}{}", query.unwrap_or_default());
    args.local.node()?.of_any_version().get(&path).await.map_err(|error| {
        let error = error.into_api_error(None);
        if !error.is(Reason::UnknownRoute) {
            return error.into();
        }
        let outdated =
            error.wrap("the node runs an older nexus, which cannot be upgraded this way");
        outdated.with_hint(Hint::text("run `nexus down`, then `nexus up`")).into()
    })
}

fn encoded(name: &str) -> impl std::fmt::Display {
    utf8_percent_encode(name, NON_ALPHANUMERIC)
}

/// Shows where the binaries come from, and asks the user unless a flag has accepted them.
fn confirm(
    args: &UpgradeArgs,
    offer: &BinaryOffer,
    binaries: &[Binary],
    out: &mut Out,
) -> Result<(), Failure> {
    // Quoted, because the other machine chooses both texts.
    out.note(&format!("The machine {:?} offers nexus {:?}. SHA-256:", offer.from, offer.version));
    out.note(&format!("  {}  archive", offer.hash));
    for Binary { name, sha256 } in binaries {
        out.note(&format!("  {sha256}  {name}"));
    }
    if binaries.len() == 1 {
        out.warning("the archive has no nexus-hook: an installed one keeps its version");
    }
    if args.yes || args.sha256.is_some() {
        return Ok(());
    }
    if !std::io::stdin().is_terminal() {
        return Err(Failure::Usage(format!(
            "the upgrade needs your confirmation, and nothing was changed: run it in a terminal, \
             or add --sha256 {} or --yes",
            offer.hash
        )));
    }
    out.note(
        "These binaries will run with your permissions. Trust that machine and install? [y/N]",
    );
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer).context("cannot read the answer")?;
    if ["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
        return Ok(());
    }
    Err(anyhow::anyhow!("the upgrade was declined, and nothing was changed").into())
}

/// Downloads the archive, and returns its path.
async fn fetch(
    local: &LocalArgs,
    offer: &BinaryOffer,
    staging: &Staging,
    out: &mut Out,
) -> Result<PathBuf, Failure> {
    let path = staging.path("archive");
    let (sender, seen) = watch::channel((0, offer.bytes));
    let what = format!("nexus {} from {}", offer.version, offer.from);
    let node = local.node()?.of_any_version();
    let work = async {
        let failed = || format!("cannot write {}", path.display());
        let mut file = File::create(&path).with_context(failed)?;
        let from = format!("{PATH_ARCHIVE}?from={}", encoded(&offer.from));
        let mut download = node.download(&from).await?;
        let mut bytes: u64 = 0;
        while let Some(part) = download.next().await? {
            file.write_all(&part).with_context(failed)?;
            bytes = bytes.saturating_add(to_u64(part.len()));
            sender.send_replace((bytes, offer.bytes));
        }
        Ok::<_, Failure>(())
    };
    progress::follow(out, &what, &seen, work).await??;
    Ok(path)
}

/// Waits for machines that have just stopped. Restarting one at a time keeps the quorum.
async fn wait_for_restarting_voters(local: &LocalArgs, out: &mut Out) -> Result<(), Failure> {
    let since = Instant::now();
    let node = local.node()?.of_any_version();
    let mut was_announced = false;
    loop {
        let view: ClusterView = node.get(PATH_CLUSTER).await?;
        let gone = recently_stopped(&view, SystemClock.wall_millis());
        if gone.is_empty() || since.elapsed() >= PEER_RESTART_TIMEOUT {
            return Ok(());
        }
        if !std::mem::replace(&mut was_announced, true) {
            out.note(&format!(
                "Waiting for {} to restart (up to {} s), so that machines restart one at a time.",
                join_names(&gone, "and"),
                PEER_RESTART_TIMEOUT.as_secs()
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn recently_stopped(view: &ClusterView, now: u64) -> Vec<&str> {
    let left = view.members.iter().filter(|member| {
        let since = member.since.as_deref().and_then(time::millis);
        let lately = since.is_some_and(|since| now.saturating_sub(since) < RECENTLY_STOPPED_MILLIS);
        member.role == Role::Voter && member.state == MemberState::Down && lately
    });
    left.map(|member| member.name.as_str()).collect()
}
