//! Starting: founding a cluster, joining one, or resuming from the disk.
//!
//! `inspect` classifies a folder without changing it. Files are written in this order: keys and
//! certificates, the databases, and last of all `member`, which makes the folder a member's.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use minicbor::{Decode, Encode};
use nexus_domain::cluster::Availability;
use nexus_domain::command::Timing;
use nexus_domain::{NodeId, STATE_VERSION};
use nexus_rt::{Clock, Jobs};
use rustls::pki_types::CertificateDer;

use crate::identity::{
    Authority, AuthorityError, IdentityError, InviteCode, InviteError, NodeIdentity, NodeKey,
};
use crate::messages::{JoinAnswer, JoinRequest, KnownMember, Versioned};
use crate::store::StoreError;
use crate::store::folder::{check_format, write_file, write_format};
use crate::transport::quic::{self, JoinError, StartError};
use crate::wire::{decode, encode, seal, unseal};

/// The timeout of one round of dialling for a join.
const JOIN_TIMEOUT: Duration = Duration::from_secs(15);

/// The configuration with which a node starts.
#[derive(Clone, Debug)]
pub struct Config {
    /// The data folder.
    pub data: PathBuf,
    /// The name that the node asks for.
    pub name: String,
    /// The id of this machine, by which nodes on one host are recognized.
    pub host: String,
    /// The address on which QUIC listens.
    pub bind: SocketAddr,
    /// The addresses at which other nodes can reach it; if empty, only the bound one.
    pub advertise: Vec<SocketAddr>,
    /// True if this machine is portable, and so may sleep at any time. Others are preferred as
    /// voters.
    pub portable: bool,
    /// The rule by which one of three voters may decide alone, while this node leads.
    pub availability: Availability,
    /// The timing profile; `None` for the cluster's own.
    pub timing: Option<Timing>,
    /// The version of this binary.
    pub software: String,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// The spawner for background jobs.
    pub jobs: Jobs,
}

impl Config {
    /// Returns the addresses at which other nodes can reach this one: the advertised ones, or the
    /// bound one.
    pub(crate) fn advertised(&self, bound: SocketAddr) -> Vec<String> {
        let usable = !bound.ip().is_unspecified() && bound.port() != 0;
        let own = (self.advertise.is_empty() && usable).then_some(&bound);
        self.advertise.iter().chain(own).map(ToString::to_string).collect()
    }
}

/// The start mode of a node.
#[derive(Clone, Debug)]
pub enum Start {
    /// Founds a cluster with this node as its only member.
    Found,
    /// Resumes from the disk.
    Resume,
    /// Joins the cluster of an invite.
    Join {
        /// The invite.
        code: InviteCode,
        /// Addresses at which a member may be reached.
        seeds: Vec<SocketAddr>,
    },
}

/// The contents of a data folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Folder {
    /// Nothing.
    Empty,
    /// A join that was begun with this invite, and not finished.
    Joining {
        /// The public part of the invite.
        invite: String,
    },
    /// A member's data.
    Member {
        /// The cluster's id.
        cluster: String,
        /// The node's id.
        node: NodeId,
        /// The name with which it joined.
        name: String,
    },
}

/// A failure to start a node.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A database or file cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Keys or certificates.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The cluster's authority.
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    /// The invite code.
    #[error(transparent)]
    Invite(#[from] InviteError),
    /// The QUIC socket.
    #[error(transparent)]
    Transport(#[from] StartError),
    /// No member answered the join: try other addresses.
    #[error("join: no member was reached")]
    Unreachable(#[source] JoinError),
    /// A member answered that joining is not possible now: try again.
    #[error("join: temporarily unavailable: {0}")]
    Later(String),
    /// The cluster refused.
    #[error("join: refused: {0}")]
    Refused(String),
    /// The folder does not fit this kind of start.
    #[error("{}: {text}", path.display())]
    Folder {
        /// The folder.
        path: PathBuf,
        /// The problem and its fix.
        text: String,
    },
    /// Raft cannot start.
    #[error("raft: cannot start: {0}")]
    Raft(String),
}

/// The file that makes a folder a member's.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct MemberFile {
    #[n(0)]
    pub(crate) node: NodeId,
    #[n(1)]
    pub(crate) cluster: String,
    #[n(2)]
    pub(crate) name: String,
    #[cbor(n(3), with = "minicbor::bytes")]
    pub(crate) authority: Vec<u8>,
    /// The members that a join reported; the state is better informed once it has members.
    #[n(4)]
    pub(crate) known: Vec<KnownMember>,
    /// True if this node founded the cluster, and has to write its first entries.
    #[n(5)]
    pub(crate) founder: bool,
    #[n(6)]
    pub(crate) host: String,
}

/// A join under way: written before anything is dialled, so that a lost answer costs only a repeat.
#[derive(Clone, Debug, Encode, Decode)]
struct JoiningFile {
    #[n(0)]
    invite: String,
    /// An earlier invite that used the same key, and whose outcome is unknown.
    #[n(1)]
    before: Option<String>,
    /// True if no member has been told of this join yet. The file is rewritten just before that
    /// happens; until then, abandoning the join leaves nothing behind.
    #[n(2)]
    #[cbor(default)]
    unsent: bool,
}

/// The file that makes a folder a member's.
pub(crate) const MEMBER: &str = "member";
const JOINING: &str = "joining";
/// The file to which [`NodeKey::save`] writes the key.
const KEY_FILE: &str = "node.key";

/// Classifies a folder, and creates nothing.
///
/// # Errors
/// Fails if it cannot be read, or is of a format that this program does not know.
pub fn inspect(data: &Path) -> Result<Folder, OpenError> {
    let formatted = check_format(data)?;

    if let Some(member) = read_file::<MemberFile>(&data.join(MEMBER))? {
        if !formatted {
            let text = "is a member's folder without its format file; restore it from a backup";
            return Err(OpenError::Folder { path: data.to_owned(), text: text.into() });
        }
        let MemberFile { node, cluster, name, .. } = member;
        return Ok(Folder::Member { cluster, node, name });
    }
    if let Some(joining) = read_file::<JoiningFile>(&data.join(JOINING))? {
        return Ok(Folder::Joining { invite: joining.invite });
    }

    if data.join("log").exists() || data.join("state").exists() {
        let text = "holds databases but no member file; restore it from a backup, or start with an \
                    empty folder";
        return Err(OpenError::Folder { path: data.to_owned(), text: text.into() });
    }
    Ok(Folder::Empty)
}

fn read_file<T: for<'b> Decode<'b, ()>>(path: &Path) -> Result<Option<T>, OpenError> {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StoreError::io(path)(error).into()),
    };
    match unseal(&bytes) {
        Ok(value) => Ok(Some(value)),
        Err(error) => Err(StoreError::damaged(path, error).into()),
    }
}

/// Prepares the folder for a start, and returns which member it belongs to.
///
/// # Errors
/// See [`OpenError`].
pub(crate) async fn prepare(
    config: &Config,
    start: Start,
) -> Result<(MemberFile, NodeIdentity), OpenError> {
    std::fs::create_dir_all(&config.data).map_err(StoreError::io(&config.data))?;
    let folder = inspect(&config.data)?;
    match (start, folder) {
        (Start::Found, Folder::Empty) => found(config),
        (Start::Join { code, seeds }, Folder::Empty | Folder::Joining { .. }) => {
            join(config, &code, &seeds).await
        }
        (_, Folder::Member { .. }) => {
            let member = read_file::<MemberFile>(&config.data.join(MEMBER))?;
            let member = member.ok_or_else(|| OpenError::Folder {
                path: config.data.clone(),
                text: "its member file has just vanished".into(),
            })?;
            Ok((member, NodeIdentity::load(&config.data)?))
        }
        (Start::Found | Start::Resume, Folder::Joining { .. }) => Err(OpenError::Folder {
            path: config.data.clone(),
            text: "a join was started here and not finished; repeat `nexus up --join CODE` to \
                   resume it. To abandon it: if a folder with this name plus .before-join-TIME \
                   exists, move this folder away and that one back; otherwise delete the files \
                   joining and node.key here. Then run `nexus up`"
                .into(),
        }),
        (Start::Resume, Folder::Empty) => Err(OpenError::Folder {
            path: config.data.clone(),
            text: "is empty: there is nothing to resume".into(),
        }),
    }
}

/// The names and keys of a new cluster and its only member.
pub(crate) struct Founding {
    pub(crate) cluster: String,
    pub(crate) authority: Authority,
    pub(crate) identity: NodeIdentity,
}

impl Founding {
    /// Generates a cluster id, an authority, and the identity of `node`.
    pub(crate) fn new(node: NodeId, wall_millis: u64) -> Result<Self, OpenError> {
        let random = nexus_rt::unique_bytes::<10>();
        let cluster = data_encoding::BASE32_NOPAD.encode(&random).to_ascii_lowercase();
        let authority = Authority::generate(&cluster, wall_millis)?;
        let key = NodeKey::generate()?;
        let certificate = authority.issue(node, &cluster, &key.public_key(), wall_millis)?;
        // The authority's certificate is included: a joining machine compares it with its invite
        // code.
        let identity = NodeIdentity::new(key, vec![certificate, authority.certificate().clone()])?;
        Ok(Self { cluster, authority, identity })
    }

    /// Writes the keys and certificates.
    pub(crate) fn save(&self, data: &Path) -> Result<(), OpenError> {
        self.authority.save(data)?;
        self.identity.save(data)?;
        Ok(())
    }
}

fn found(config: &Config) -> Result<(MemberFile, NodeIdentity), OpenError> {
    let node = nexus_domain::cluster::FIRST_NODE;
    let founding = Founding::new(node, config.clock.wall_millis())?;
    founding.save(&config.data)?;

    let Founding { cluster, authority, identity } = founding;
    let member = MemberFile {
        node,
        cluster,
        name: config.name.clone(),
        authority: authority.certificate().to_vec(),
        known: Vec::new(),
        founder: true,
        host: config.host.clone(),
    };
    save_member(&config.data, &member)?;
    Ok((member, identity))
}

/// Returns the folder's member file; `None` if it is not a member's folder.
pub(crate) fn member_of(data: &Path) -> Result<Option<MemberFile>, OpenError> {
    check_format(data)?;
    read_file(&data.join(MEMBER))
}

/// Writes the file that makes a folder a member's.
pub(crate) fn save_member(data: &Path, member: &MemberFile) -> Result<(), OpenError> {
    write_format(data)?;
    let path = data.join(MEMBER);
    write_file(&path, &seal(member)).map_err(StoreError::io(&path))?;
    Ok(())
}

/// Joins a cluster; a join that has certainly failed leaves nothing behind.
async fn join(
    config: &Config,
    code: &InviteCode,
    seeds: &[SocketAddr],
) -> Result<(MemberFile, NodeIdentity), OpenError> {
    quic::check_address(config.bind)?;
    let joining = joining_file(read_file(&config.data.join(JOINING))?, code.id());
    let before = joining.before.clone();
    let joined = ask_to_join(config, code, seeds, joining).await;

    let undone = match &joined {
        Err(OpenError::Refused(_)) => undo_join(&config.data, before).map_err(OpenError::from),
        // Nothing was sent this time, but an earlier try may have sent something.
        Err(OpenError::Unreachable(JoinError::WrongAuthority { .. })) => {
            abandon_join(&config.data).map(drop)
        }
        Ok(_) | Err(_) => Ok(()),
    };
    if let Err(error) = undone {
        tracing::warn!(%error, "a refused join could not be undone");
    }
    joined
}

/// Returns the file to write for a join with this invite, given the file of an earlier join.
fn joining_file(earlier: Option<JoiningFile>, invite: &str) -> JoiningFile {
    let (before, unsent) = match earlier {
        None => (None, true),
        Some(file) if file.invite == invite => (file.before, file.unsent),
        // The earlier request was never sent, so it cannot have succeeded.
        Some(file) if file.unsent => (file.before, true),
        Some(file) => (Some(file.invite), true),
    };
    JoiningFile { invite: invite.to_owned(), before, unsent }
}

/// Abandons a join whose request was never sent, and returns whether the folder is empty
/// afterwards. A join that may have succeeded is kept, and resumes when it is repeated.
///
/// # Errors
/// Fails if the folder cannot be read or written.
pub fn abandon_join(data: &Path) -> Result<bool, OpenError> {
    if let Some(file) = read_file::<JoiningFile>(&data.join(JOINING))?.filter(|it| it.unsent) {
        undo_join(data, file.before)?;
    }
    Ok(inspect(data)? == Folder::Empty)
}

/// Moves the key and the record of an unfinished join to another folder, if there is such a join.
///
/// # Errors
/// Fails if the files cannot be moved.
pub fn move_pending_join(from: &Path, to: &Path) -> std::io::Result<()> {
    if !from.join(JOINING).exists() {
        return Ok(());
    }
    std::fs::create_dir_all(to)?;
    std::fs::rename(from.join(JOINING), to.join(JOINING))?;
    std::fs::rename(from.join(KEY_FILE), to.join(KEY_FILE))
}

/// Undoes a refused join: deletes the file that records it, then the key that was made for it. The
/// key stays while an earlier invite may have made it a member's.
fn undo_join(data: &Path, before: Option<String>) -> Result<(), StoreError> {
    let joining = data.join(JOINING);
    if let Some(invite) = before {
        let file = JoiningFile { invite, before: None, unsent: false };
        return write_file(&joining, &seal(&file)).map_err(StoreError::io(&joining));
    }
    std::fs::remove_file(&joining).map_err(StoreError::io(&joining))?;
    let key = data.join(KEY_FILE);
    std::fs::remove_file(&key).map_err(StoreError::io(&key))
}

async fn ask_to_join(
    config: &Config,
    code: &InviteCode,
    seeds: &[SocketAddr],
    file: JoiningFile,
) -> Result<(MemberFile, NodeIdentity), OpenError> {
    // The key is on disk before it is sent, and a repeated join reuses it. The cluster gives the
    // same key the same id, so a lost answer costs only a repeat.
    let key = match NodeKey::load(&config.data) {
        Ok(key) => key,
        Err(IdentityError::File(error)) if error.is_missing() => NodeKey::generate()?,
        Err(error) => return Err(error.into()),
    };
    key.save(&config.data)?;
    let joining = config.data.join(JOINING);
    write_file(&joining, &seal(&file)).map_err(StoreError::io(&joining))?;

    // The transport calls `request` just before it sends the secret. From then on the join may have
    // succeeded, so the file must say so first.
    let proof_key = key.duplicate()?;
    let request = |binding| {
        let told = seal(&JoiningFile { unsent: false, ..file });
        let noted = write_file(&joining, &told).inspect_err(|error| {
            tracing::warn!("{}: cannot be written: {error}", joining.display());
        });
        let message = JoinRequest {
            invite: code.id().to_owned(),
            secret: code.secret().to_vec(),
            public_key: proof_key.public_key(),
            // The proof is empty if it cannot be made, or if the file could not be written. The
            // other side then refuses the join.
            proof: match noted {
                Ok(()) => proof_key.prove_join(&binding).unwrap_or_default(),
                Err(_) => Vec::new(),
            },
            name: config.name.clone(),
            host: config.host.clone(),
            addresses: config.advertised(config.bind),
        };
        encode(&Versioned { state_version: STATE_VERSION, message })
    };

    let answered = quic::join(code, seeds, config.clock.clone(), request, JOIN_TIMEOUT).await;
    let bytes = answered.map_err(OpenError::Unreachable)?;
    let (member, identity) = welcomed(read_answer(&bytes)?, key, &config.host)?;

    // `joining` is deleted last, so that a crash leaves either a member or a join that can resume.
    identity.save(&config.data)?;
    save_member(&config.data, &member)?;
    std::fs::remove_file(&joining).map_err(StoreError::io(&joining))?;
    Ok((member, identity))
}

/// Decodes the answer to a join. An answer without a version is that of an older release.
fn read_answer(bytes: &[u8]) -> Result<JoinAnswer, OpenError> {
    match decode::<Versioned<JoinAnswer>>(bytes) {
        Ok(answer) => Ok(answer.message),
        Err(_) if decode::<JoinAnswer>(bytes).is_ok() => Err(OpenError::Refused(
            "the cluster runs an older nexus: upgrade its machines, then use the invite again"
                .to_owned(),
        )),
        Err(error) => Err(OpenError::Later(format!("the answer cannot be read: {error}"))),
    }
}

/// Returns the member file and the identity that the answer to a join gives a machine.
pub(crate) fn welcomed(
    answer: JoinAnswer,
    key: NodeKey,
    host: &str,
) -> Result<(MemberFile, NodeIdentity), OpenError> {
    let (node, name, cluster, certificate, authority, known) = match answer {
        JoinAnswer::Welcome { node, name, cluster, certificate, authority, members } => {
            (node, name, cluster, certificate, authority, members)
        }
        JoinAnswer::Refused(text) => return Err(OpenError::Refused(text)),
        JoinAnswer::Later(text) => return Err(OpenError::Later(text)),
    };

    let chain = vec![CertificateDer::from(certificate), CertificateDer::from(authority.clone())];
    let identity = NodeIdentity::new(key, chain)?;
    let host = host.to_owned();
    Ok((MemberFile { node, cluster, name, authority, known, founder: false, host }, identity))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn joining(data: &Path) -> Option<JoiningFile> {
        read_file(&data.join(JOINING)).unwrap()
    }

    fn write(data: &Path, file: &JoiningFile) {
        write_file(&data.join(JOINING), &seal(file)).unwrap();
        NodeKey::generate().unwrap().save(data).unwrap();
    }

    #[test]
    fn only_an_unsent_join_can_be_abandoned() {
        for (before, unsent, is_empty) in
            [(None, true, true), (None, false, false), (Some("old"), true, false)]
        {
            let folder = tempfile::tempdir().unwrap();
            let data = folder.path();
            assert!(abandon_join(data).unwrap(), "an empty folder stays empty");
            let before = before.map(str::to_owned);
            write(data, &JoiningFile { invite: "new".into(), before: before.clone(), unsent });
            assert_eq!(abandon_join(data).unwrap(), is_empty, "{before:?} {unsent}");
            assert_eq!(data.join(KEY_FILE).exists(), !is_empty, "{before:?} {unsent}");
            // The key may belong to a member, through the earlier invite.
            let left = joining(data).map(|file| (file.invite, file.unsent));
            let expected = if is_empty { None } else { Some(before.unwrap_or("new".into())) };
            assert_eq!(left, expected.map(|invite| (invite, false)));
        }
    }

    #[test]
    fn a_second_invite_keeps_the_first_one_only_if_it_was_sent() {
        let told = |unsent| {
            let earlier = JoiningFile { invite: "one".into(), before: Some("none".into()), unsent };
            let file = joining_file(Some(earlier), "two");
            (file.before.unwrap(), file.unsent)
        };
        assert_eq!(told(false), ("one".into(), true));
        assert_eq!(told(true), ("none".into(), true));
        for unsent in [true, false] {
            let earlier = JoiningFile { invite: "one".into(), before: None, unsent };
            let file = joining_file(Some(earlier), "one");
            assert_eq!((file.invite.as_str(), file.before, file.unsent), ("one", None, unsent));
        }
    }

    #[test]
    fn a_file_of_an_earlier_version_counts_as_sent() {
        #[derive(Encode)]
        struct Before {
            #[n(0)]
            invite: &'static str,
            #[n(1)]
            before: Option<String>,
        }
        let folder = tempfile::tempdir().unwrap();
        let bytes = seal(&Before { invite: "one", before: None });
        write_file(&folder.path().join(JOINING), &bytes).unwrap();
        assert!(!abandon_join(folder.path()).unwrap());
        assert!(!joining(folder.path()).unwrap().unsent);
    }
}
