//! Errors in creating, resuming or joining a cluster, and hints on how to fix them.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use nexus_node_config::folder::REBUILD_FOLDER;
use nexus_node_config::{CLUSTER_PORT, FolderError, SettingsError};
use nexus_node_format::firewall;
use nexus_raft::OpenError;
use nexus_raft::transport::quic::StartError;
use nexus_vendors::install::quoted;

use crate::app::port;

/// The note for a join that was undone.
const UNDONE_HINT: &str = "this attempt was undone, so this machine has its data as before";

/// An error in creating, resuming or joining a cluster.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EntryError {
    #[error(
        "data folder {} is empty, but its settings expect cluster {cluster}: was it moved or lost?",
        path.display()
    )]
    MissingData { path: PathBuf, cluster: String },
    #[error(
        "data folder {} is empty, but an earlier start wrote {}: was the folder moved or lost?",
        path.display(),
        file.display()
    )]
    InviteFileExists { path: PathBuf, file: PathBuf },
    #[error(
        "data folder {} belongs to cluster {found}, but its settings expect cluster {expected}",
        path.display()
    )]
    WrongCluster { path: PathBuf, found: String, expected: String },
    #[error("data folder {} contains an unfinished restore", .0.display())]
    UnfinishedRestore(PathBuf),
    #[error("data folder {} already belongs to another cluster: {why}", path.display())]
    AlreadyMember { path: PathBuf, why: String, command: String },
    #[error(
        "data folder {} was copied from another machine, whose node had not stopped: two machines \
         with the same data folder would lose writes",
        path.display()
    )]
    Copied { path: PathBuf },
    #[error("cannot use running.json in the data folder")]
    Mark(#[source] std::io::Error),
    #[error("the node in {} cannot start", path.display())]
    Open { path: PathBuf, address: SocketAddr, source: Box<OpenError> },
    #[error("cannot join the cluster")]
    Join {
        /// Set if the folder was restored to its earlier state.
        was_undone: bool,
        source: OpenError,
    },
    #[error("no machine of the cluster answered{}", at_addresses(seeds))]
    NoAnswer { seeds: Vec<String> },
    #[error("the cluster has not admitted this machine ({why})")]
    NotAdmitted { why: String },
    #[error("the join was cancelled before it was complete")]
    Stopped {
        /// Set if the folder was restored to its earlier state.
        was_undone: bool,
    },
    #[error(
        "--join cannot search for the cluster: multicast DNS is off ({off}), and no --seed is \
         given"
    )]
    NoDiscovery { off: &'static str },
    #[error("cannot read this machine's data")]
    Read(#[source] nexus_raft::ReadError),
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    Settings(#[from] SettingsError),
}

impl EntryError {
    /// Returns a hint on how to fix the error, if there is one.
    pub(crate) fn hint(&self) -> Option<String> {
        match self {
            Self::MissingData { .. } => Some(String::from(
                "if the data was moved, pass its folder with --data, or move it back. To rejoin \
                 without it, run `nexus invite` on another machine, then `nexus up --join CODE` \
                 here. To create a new cluster, run `nexus up --new`"
            )),
            Self::InviteFileExists { .. } => Some(String::from(
                "to rejoin the cluster, run `nexus invite --voter` on another machine, and pass \
                 the code in NEXUS_JOIN or --join. To create a new cluster, delete the files of \
                 --invite-file",
            )),
            Self::UnfinishedRestore(path) => Some(format!(
                "run `nexus restore FILE` again, or delete {} to start without the backup",
                path.join(REBUILD_FOLDER).display()
            )),
            Self::WrongCluster { .. } => Some(
                "pass the expected cluster's folder with --data. If this folder is the right one, \
                 remove clusterId from settings.json"
                    .to_owned(),
            ),
            Self::AlreadyMember { command, .. } => Some(format!(
                "to leave that cluster (its data is kept next to the data folder): {command}"
            )),
            Self::Copied { path } => Some(copy_hint(path)),
            Self::Mark(source) => full_hint(source),
            Self::Join { was_undone, .. } => {
                let then = if *was_undone {
                    UNDONE_HINT
                } else {
                    "the join is still pending: continue it with `nexus up --join` and the new \
                     code"
                };
                Some(format!(
                    "an invite code expires, and works only once unless it is reusable: create a \
                     new one with `nexus invite` on a machine of the cluster ({then})"
                ))
            }
            Self::NoAnswer { seeds } => Some(no_answer_hint(seeds)),
            Self::NotAdmitted { .. } => Some(
                "check `nexus status` on the inviting machine, and run the same command again"
                    .to_owned(),
            ),
            Self::Stopped { was_undone: true } => Some(UNDONE_HINT.to_owned()),
            Self::Stopped { was_undone: false } => Some(
                "the cluster may already have admitted this machine: run the same command again to \
                 continue"
                    .to_owned(),
            ),
            Self::NoDiscovery { .. } => Some(
                "add --seed ADDRESS:PORT, as in the second command that `nexus invite` printed, \
                 or turn multicast DNS on"
                    .to_owned(),
            ),
            Self::Open { source, address, .. } => match **source {
                OpenError::Transport(StartError::Bind { ref source, .. }) => {
                    Some(port_hint(*address, source.kind()))
                }
                OpenError::Transport(StartError::Tls(_)) => None,
                OpenError::Store(_)
                | OpenError::Identity(_)
                | OpenError::Authority(_)
                | OpenError::Invite(_)
                | OpenError::Unreachable(_)
                | OpenError::Later(_)
                | OpenError::Refused(_)
                | OpenError::Folder { .. }
                | OpenError::Raft(_) => full_hint(&**source),
            },
            Self::Read(_) | Self::Folder(_) | Self::Settings(_) => None,
        }
    }
}

pub(super) fn open_error(path: &Path, address: SocketAddr, source: OpenError) -> EntryError {
    EntryError::Open { path: path.to_owned(), address, source: Box::new(source) }
}

fn at_addresses(seeds: &[String]) -> String {
    if seeds.is_empty() { " on the LAN".to_owned() } else { format!(" at {}", seeds.join(", ")) }
}

fn no_answer_hint(seeds: &[String]) -> String {
    let port = seeds.iter().find_map(|seed| seed.rsplit_once(':')?.1.parse().ok());
    let rules = firewall::both_rules(&[(port.unwrap_or(CLUSTER_PORT), "udp")]);
    let seed = if seeds.is_empty() { " Then run the whole command of `nexus invite`." } else { "" };
    format!(
        "the invite is not used up. Check that nexus runs on the inviting machine, and allow the \
         port in its firewall: {rules}. If either machine is a Mac, allow nexus there in {}.{seed}",
        firewall::MACOS_SETTINGS
    )
}

fn copy_hint(path: &Path) -> String {
    let up = format!("nexus up --data {}", quoted(&path.to_string_lossy()));
    format!(
        "if you have moved it, and the old machine will never run it again: `{up} --moved`. To \
         join as a new machine, with a code from `nexus invite` on the old one: `{up} --join CODE \
         --discard`"
    )
}

/// Returns the hint for a cluster port that cannot be bound.
fn port_hint(address: SocketAddr, kind: ErrorKind) -> String {
    if kind == ErrorKind::AddrNotAvailable {
        return format!(
            "{}. Choose one with --cluster ADDRESS:PORT, or [::]:{} for all of them",
            port::not_local(address),
            address.port()
        );
    }
    if kind == ErrorKind::PermissionDenied {
        return "only root may use ports below 1024: choose another port with --cluster \
                ADDRESS:PORT, such as 5689"
            .to_owned();
    }
    format!(
        "find out what uses it with `ss -lunp 'sport = :{}'`, or choose another port with \
         --cluster ADDRESS:PORT (port 0 picks a free one)",
        address.port()
    )
}

/// Returns a hint if the cause of an error is a full disk.
pub(super) fn full_hint(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    use ErrorKind::{QuotaExceeded, StorageFull};
    let mut next = Some(error);
    while let Some(cause) = next {
        let kind = cause.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
        // RocksDB only says so in its message.
        if matches!(kind, Some(StorageFull | QuotaExceeded))
            || cause.to_string().contains("No space left on device")
        {
            return Some(
                "the disk is full: free some space and start again. No acknowledged write is lost"
                    .to_owned(),
            );
        }
        next = cause.source();
    }
    None
}
