//! Bounds that a script would need gigabytes to reach.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};

use nexus_ids::NodeId;

use crate::apply::apply;
use crate::content::bodies::tables::{CHUNKS, STORAGE};
use crate::content::bodies::{Body, Chunk, Storage, read, storage, text};
use crate::kernel::store::MemoryStore;
use crate::protocol::command::projects::{Content, Manifest};
use crate::protocol::command::{
    Client, ClusterCommand, Command, ConversationCommand, DocumentCommand, ProjectCommand,
};
use crate::protocol::entry::{Actor, Answered, Entry, Proposal, RequestId, Stamp};
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

fn run(store: &mut MemoryStore, command: Command) -> Result<Reply, Rejection> {
    let founding = matches!(command, Command::Cluster(_));
    let actor = if founding { Actor::Node } else { Actor::Caller("mcp-1".into()) };
    let counter = u64::try_from(store.rows().count()).unwrap();
    let proposal = Proposal {
        version: crate::protocol::STATE_VERSION,
        request: RequestId::Client(format!("call-{counter}-{}", command.kind())),
        actor,
        answered: Answered { boot: 0, below: 0 },
        not_after: u64::MAX,
        command,
    };
    let entry =
        Entry { index: counter, stamp: Stamp { tick: 0, at: 1, node: NodeId(1) }, proposal };
    apply(store, &entry, &mut Vec::new()).unwrap()
}

fn cluster() -> MemoryStore {
    let mut store = MemoryStore::default();
    let found = ClusterCommand::Found {
        cluster: "c0ffee".into(),
        authority: vec![1; 9],
        public_key: vec![2; 9],
        name: "alpha".into(),
        host: "machine".into(),
    };
    run(&mut store, Command::Cluster(found)).unwrap();
    let register = ConversationCommand::Register {
        client: Client::Instance,
        cwd: String::new(),
        incarnation: 1,
    };
    run(&mut store, Command::Conversation(register)).unwrap();
    let manifest = Manifest { id: "web_a".into(), name: "A".into(), ..Manifest::default() };
    let docs = Content::Inline("0123456789".into());
    run(&mut store, Command::Project(ProjectCommand::Sync { manifest: manifest.into(), docs }))
        .unwrap();
    store
}

fn document(id: &str, content: Content) -> Command {
    let id = id.into();
    let title = "A title".into();
    Command::Document(DocumentCommand::Sync { id, title, content })
}

#[test]
fn texts_have_their_quota() {
    let mut store = cluster();
    let full = Storage { text_bytes: limits::TEXTS_QUOTA - 5, ..storage(&store).unwrap() };
    STORAGE.put(&mut store, (), &full).unwrap();
    let text = |length: usize| Content::Inline("x".repeat(length));
    let refused = run(&mut store, document("a", text(6))).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "content: texts are limited to 256 MiB in total, and 5 bytes are free; shorten documents \
         or notes, or delete projects"
    );
    let sha256 = vec![0; 32];
    let target = crate::protocol::command::projects::UploadTarget::Text;
    let begin = ProjectCommand::BeginUpload { target, size: 6, sha256 };
    let refused = run(&mut store, Command::Project(begin)).unwrap_err();
    assert!(refused.to_string().starts_with("size: texts are limited to 256 MiB"), "{refused}");
    // Replacing a text makes room for the new one.
    run(&mut store, document("a", text(5))).unwrap();
    run(&mut store, document("a", text(4))).unwrap();
    assert_eq!(storage(&store).unwrap().text_room(), 1);
    let refused = run(&mut store, document("a", text(6))).unwrap_err();
    assert!(refused.to_string().contains("5 bytes are free"), "{refused}");
}

#[test]
fn asset_count_is_limited() {
    let mut store = cluster();
    let asset = |name: &str| {
        let project = "web_a".into();
        let name = name.into();
        let bytes = vec![1];
        Command::Project(ProjectCommand::PutAsset { project, name, bytes })
    };
    run(&mut store, asset("one")).unwrap();
    let full = Storage { assets: limits::ASSETS_MAX, ..storage(&store).unwrap() };
    STORAGE.put(&mut store, (), &full).unwrap();
    let refused = run(&mut store, asset("two")).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "fileName: the cluster has 20,000 assets, which is the limit; delete some first"
    );
    run(&mut store, asset("one")).unwrap();
}

#[test]
fn deleted_chunk_is_distinguished_from_damaged_chunk() {
    let mut store = cluster();
    let body = Body { number: 1, size: 10 };
    assert_eq!(read(&store, body, 3, 4).unwrap().unwrap(), b"3456");
    assert_eq!(read(&store, Body { number: 9, size: 10 }, 0, 1).unwrap(), None);
    assert_eq!(text(&store, body).unwrap(), "0123456789");
    CHUNKS.put(&mut store, (1, 0), &Chunk { bytes: vec![0xff; 9] }).unwrap();
    read(&store, body, 3, 9).unwrap_err();
    text(&store, Body { number: 1, size: 9 }).unwrap_err();
    CHUNKS.delete(&mut store, (1, 0)).unwrap();
    text(&store, body).unwrap_err();
}
