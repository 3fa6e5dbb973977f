//! Transfers nexus binaries between members, for `nexus upgrade`.
//!
//! Transfers use the cluster's authenticated connections, so only members can request or offer a
//! binary.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, Stream};
use nexus_contract::upgrade::{BinaryOffer, BinaryView};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::NodeId;
use nexus_node_config::VERSION;
use nexus_node_core::{Context, peer};
use nexus_node_format::{join_names, to_u64, versions};
use nexus_raft::{Cluster, MemberState, MemberStatus};
use nexus_rt::{Jobs, boxed};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::binaries;

/// The size of one transferred part.
const PART_BYTES: usize = 1 << 20;
/// The timeout for a part, or for a description, which requires packing the binaries first.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The time for which the archive stays cached after the last request.
const CACHE_TTL: Duration = Duration::from_secs(60);

/// The metadata of a binary that a member offers.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Description {
    version: String,
    /// The operating system and the architecture.
    system: String,
    hash: String,
    bytes: usize,
}

/// The cached archive of the binaries.
#[derive(Debug, Clone)]
struct CachedArchive {
    description: Description,
    bytes: Bytes,
    last_used: Instant,
}

/// Serves this node's binaries to other members.
#[derive(Debug, Clone)]
pub struct BinaryServer {
    jobs: Jobs,
    cached: Arc<Mutex<Option<CachedArchive>>>,
}

/// A request of another node for this node's binaries.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum UpgradeRequest {
    /// Describe the binaries.
    Program,
    /// Send the next part of them.
    Part {
        /// The hash of their archive.
        hash: String,
        /// The number of bytes that were already received.
        from: usize,
    },
    /// Ask for a turn in `nexus upgrade --all`.
    Follow {
        /// The asker's operating system and architecture.
        system: String,
        /// The upgrade that has failed there, or that its owner has undone.
        skipped: Option<u64>,
    },
    /// End that turn without the new version.
    Failed {
        /// The error.
        why: String,
    },
}

impl BinaryServer {
    /// Creates the server. The binaries are packed on the first request.
    pub fn new(jobs: Jobs) -> Self {
        Self { jobs, cached: Arc::default() }
    }

    /// Returns the description of this node's binaries.
    pub(crate) async fn describe(&self) -> Result<Bytes, String> {
        let cached = self.cached_archive().await?;
        let text = serde_json::to_vec(&cached.description);
        text.map(Bytes::from).map_err(|error| error.to_string())
    }

    /// Returns a part of the archive; empty after its end.
    pub(crate) async fn part(&self, hash: &str, from: usize) -> Result<Bytes, String> {
        let cached = self.cached_archive().await?;
        if hash != cached.description.hash {
            return Err("its binary has just been replaced: try again".to_owned());
        }
        let end = cached.bytes.len().min(from.saturating_add(PART_BYTES));
        Ok(if from < end { cached.bytes.slice(from..end) } else { Bytes::new() })
    }

    /// Returns the cached archive, packing it first if needed.
    async fn cached_archive(&self) -> Result<CachedArchive, String> {
        let mut slot = self.cached.lock().await;
        let cached = match &mut *slot {
            Some(cached) => cached,
            none => none.insert(self.pack().await?),
        };
        cached.last_used = Instant::now();
        Ok(cached.clone())
    }

    async fn pack(&self) -> Result<CachedArchive, String> {
        let pack = || {
            let packed = binaries::pack_own()?;
            Ok::<_, io::Error>((packed.compress()?, packed.hash))
        };
        let packing = self.jobs.blocking("pack program", pack).await;
        let (bytes, hash) =
            packing.map_err(io::Error::other).flatten().map_err(|error| error.to_string())?;
        self.jobs.spawn("forget program", self.clone().evict_when_idle());
        let description =
            Description { version: VERSION.to_owned(), system: system(), hash, bytes: bytes.len() };
        Ok(CachedArchive { description, bytes: bytes.into(), last_used: Instant::now() })
    }

    /// Drops the cached archive once it is unused: it takes a third of a node's memory.
    async fn evict_when_idle(self) {
        let token = self.jobs.token();
        let wait = async {
            loop {
                tokio::time::sleep(CACHE_TTL).await;
                let mut slot = self.cached.lock().await;
                if slot.as_ref().is_none_or(|cached| cached.last_used.elapsed() >= CACHE_TTL) {
                    *slot = None;
                    return;
                }
            }
        };
        token.run_until_cancelled(wait).await;
    }
}

/// Returns the operating system and the architecture of this binary.
pub(crate) fn system() -> String {
    format!("{} {}", std::env::consts::OS, std::env::consts::ARCH)
}

/// Returns this node's binary and the offer of another machine: the newest, or that of `from`.
///
/// # Errors
/// If there is no such machine, or its binary cannot be fetched.
#[boxed]
pub async fn program(context: &Context, from: Option<&str>) -> Result<BinaryView, ApiError> {
    let path = nexus_rt::platform::installed_executable()
        .map_err(|error| ApiError::internal(error.to_string()))?;
    Ok(BinaryView {
        version: VERSION.to_owned(),
        path: path.display().to_string(),
        offer: find_offer(context, from).await?.map(|(_, offer)| offer),
    })
}

/// Returns the size and the byte stream of a machine's archive.
///
/// # Errors
/// If there is no such machine, or its binary cannot be fetched.
pub async fn archive(
    context: &Context,
    from: &str,
) -> Result<(u64, impl Stream<Item = io::Result<Bytes>> + Send + 'static), ApiError> {
    let Some((node, offer)) = find_offer(context, Some(from)).await? else {
        return Err(ApiError::new(ErrorCode::NotFound, format!("{from} offers no binary")));
    };
    let bytes = offer.bytes;
    let begin = (context.cluster.clone(), offer.hash, 0_usize);
    let parts = stream::try_unfold(begin, move |(cluster, hash, from)| async move {
        let part = UpgradeRequest::Part { hash: hash.clone(), from };
        let part = peer::request(&cluster, node, &part, REQUEST_TIMEOUT).await;
        let part = part.map_err(io::Error::other)?;
        let next = from.saturating_add(part.len());
        Ok((!part.is_empty()).then_some((part, (cluster, hash, next))))
    });
    Ok((bytes, parts))
}

async fn find_offer(
    context: &Context,
    from: Option<&str>,
) -> Result<Option<(NodeId, BinaryOffer)>, ApiError> {
    let members = context.cluster.status().await.members;
    let candidates = candidates(&members, context.cluster.node(), from)?;
    let mut last_error = None;
    for member in candidates {
        let name = &member.name;
        match fetch_description(&context.cluster, member.id).await {
            Ok(theirs) if theirs.system == system() => {
                let offer = BinaryOffer {
                    from: name.clone(),
                    version: theirs.version,
                    hash: theirs.hash,
                    bytes: to_u64(theirs.bytes),
                };
                return Ok(Some((member.id, offer)));
            }
            Ok(theirs) => {
                last_error = Some(format!(
                    "{name} has nexus {} for {}, and this machine is {}",
                    theirs.version,
                    theirs.system,
                    system()
                ));
            }
            Err(text) => {
                last_error = Some(format!("cannot get the binary of {name}: {text}"));
            }
        }
    }
    let Some(last_error) = last_error else { return Ok(None) };
    let text = format!(
        "{last_error}. Install the new version here as the README describes, then run `nexus \
         restart`"
    );
    Err(ApiError::new(ErrorCode::Conflict, text))
}

/// Returns the members to ask for a binary, best first.
fn candidates<'a>(
    members: &'a [MemberStatus],
    own: NodeId,
    from: Option<&str>,
) -> Result<Vec<&'a MemberStatus>, ApiError> {
    let others = || members.iter().filter(|member| member.id != own);
    if let Some(name) = from {
        if let Some(member) = others().find(|member| member.name == name) {
            if member.state == MemberState::Up {
                return Ok(vec![member]);
            }
            let text = format!("{name} is offline: wake it, or run `nexus up` there");
            return Err(ApiError::new(ErrorCode::Conflict, text));
        }
        let names: Vec<&str> = others().map(|member| member.name.as_str()).collect();
        let text = format!(
            "there is no other machine {name:?}; the others are {}",
            join_names(&names, "and")
        );
        return Err(ApiError::new(ErrorCode::NotFound, text));
    }
    let is_newer = |member: &&MemberStatus| {
        member.state == MemberState::Up && versions::is_newer(&member.version, VERSION)
    };
    let mut newer: Vec<&MemberStatus> = others().filter(is_newer).collect();
    newer.sort_by(|one, other| {
        versions::is_newer(&other.version, &one.version)
            .cmp(&versions::is_newer(&one.version, &other.version))
    });
    Ok(newer)
}

async fn fetch_description(cluster: &Cluster, node: NodeId) -> Result<Description, String> {
    let text = peer::request(cluster, node, &UpgradeRequest::Program, REQUEST_TIMEOUT).await;
    let text = text.map_err(|error| error.to_string())?;
    serde_json::from_slice(&text).map_err(|error| format!("cannot read its answer: {error}"))
}

#[cfg(test)]
mod tests {
    use nexus_raft::MemberRole;

    use super::*;

    fn member(id: NodeId, version: &str, state: MemberState) -> MemberStatus {
        MemberStatus {
            id,
            name: format!("m{id}"),
            role: MemberRole::Voter,
            state,
            addresses: Vec::new(),
            version: version.to_owned(),
            lag: 0,
            since: 0,
            clock_ahead_millis: None,
            writes_without: None,
            link: None,
        }
    }

    #[test]
    fn newest_reachable_binary_is_preferred() {
        let up = MemberState::Up;
        let members = [
            member(NodeId(1), "1000.0.0", up),
            member(NodeId(2), "1000.2.0", up),
            member(NodeId(3), "1000.10.0", up),
            member(NodeId(4), "1001.0.0", MemberState::Asleep),
            member(NodeId(5), "0.0.1", up),
            member(NodeId(6), "2000.0.0", up),
        ];
        let ids = |from| {
            let found = candidates(&members, NodeId(6), from)?;
            Ok::<_, ApiError>(found.iter().map(|member| member.id).collect::<Vec<_>>())
        };
        assert_eq!(ids(None).unwrap(), [NodeId(3), NodeId(2), NodeId(1)]);
        assert_eq!(ids(Some("m5")).unwrap(), [NodeId(5)]);
        assert!(ids(Some("m4")).unwrap_err().to_string().contains("wake it"));
        let error = ids(Some("m6")).unwrap_err();
        assert!(error.to_string().contains("m1, m2, m3, m4 and m5"), "{error}");
    }

    #[tokio::test]
    async fn binary_is_transferred_in_parts() {
        let server = BinaryServer::new(Jobs::new());
        let described = server.describe().await.unwrap();
        let Description { hash, bytes, system: for_system, version } =
            serde_json::from_slice(&described).unwrap();
        assert_eq!((for_system, version.as_str()), (system(), VERSION));
        let mut whole = Vec::new();
        loop {
            let part = server.part(&hash, whole.len()).await.unwrap();
            if part.is_empty() {
                break;
            }
            whole.extend_from_slice(&part);
        }
        assert_eq!(whole.len(), bytes);
        assert!(server.part("other", 0).await.unwrap_err().contains("replaced"));
    }
}
