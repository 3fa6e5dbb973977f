//! Projects, documents and uploads in a seed's log.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};

use sha2::{Digest as _, Sha256};

use super::Sequence;
use crate::content::bodies::{self, Upload, UploadFor};
use crate::content::documents;
use crate::protocol::command::projects::{
    Billing, Content, Endpoint, FeatureTier, Manifest, Patch, Relation, RelationKind, UploadTarget,
};
use crate::protocol::command::revisions::{Expected, Revise, Revision};
use crate::protocol::command::{Command, DocumentCommand, ProjectCommand};
use crate::protocol::limits::CHUNK_BYTES;

impl Sequence {
    /// Makes a command of projects or documents.
    pub(super) fn project_command(&mut self) -> Command {
        match self.random.below(100) {
            0..=19 => Command::Project(self.sync()),
            20..=29 => Command::Project(self.update()),
            30..=36 => {
                let from = self.project_id();
                let to = self.project_id();
                Command::Project(ProjectCommand::Rename { from, to })
            }
            37..=42 => Command::Project(ProjectCommand::Delete { id: self.project_id() }),
            43..=59 => Command::Project(self.asset()),
            60..=74 => Command::Project(self.begin()),
            75..=77 => self.quota(),
            78..=84 => self.revise(),
            85..=88 => {
                let id = self.document_id();
                Command::Document(DocumentCommand::Delete { id })
            }
            _ => {
                let content = Content::Inline(self.markdown());
                self.document(content)
            }
        }
    }

    /// Makes a quota: mostly generous, sometimes one that keeps nearly everything out.
    pub(super) fn quota(&mut self) -> Command {
        let bytes =
            if self.random.chance(70) { u64::MAX >> 28 } else { self.random.below(200_000) };
        Command::Project(ProjectCommand::SetQuota { bytes })
    }

    /// Returns a project's id: one of a few, so that they collide; sometimes an invalid one.
    fn project_id(&mut self) -> String {
        match self.random.below(50) {
            0 => "../etc".into(),
            number => format!("web_{}", number.checked_rem(7).unwrap_or_default()),
        }
    }

    fn document_id(&mut self) -> String {
        format!("doc-{}", self.random.below(4))
    }

    fn markdown(&mut self) -> String {
        "# A title\n\nText with ünïcode.\n".repeat(self.length(4))
    }

    fn relations(&mut self) -> Vec<Relation> {
        let kinds = [RelationKind::Dependency, RelationKind::Parent, RelationKind::Related];
        let mut relations = Vec::new();
        for _ in 0..self.random.below(4) {
            let kind = self.random.one(&kinds).copied().unwrap_or(RelationKind::Child);
            relations.push(Relation { target: self.project_id(), kind });
        }
        relations
    }

    fn sync(&mut self) -> ProjectCommand {
        let id = self.project_id();
        let dependencies = self.random.chance(40).then(|| [(self.project_id(), "^1".to_string())]);
        let manifest = Manifest {
            name: format!("The {id}"),
            description: "Sells things. ".repeat(self.length(5)),
            tech_stack: vec!["rust".into(); self.length(3)],
            relations: self.relations(),
            endpoints: vec![
                Endpoint {
                    name: "http".into(),
                    url: "https://shop.example".into(),
                    description: String::new(),
                };
                self.length(3)
            ],
            billing: self
                .random
                .chance(30)
                .then(|| Billing { plain: "free".into(), price: "0".into() }),
            api_dependencies: dependencies.map(Into::into),
            feature_tier: if self.random.chance(50) {
                FeatureTier::Team
            } else {
                FeatureTier::Unspecified
            },
            id,
            ..Manifest::default()
        };
        let docs = Content::Inline(self.markdown());
        ProjectCommand::Sync { manifest: manifest.into(), docs }
    }

    /// Makes a change that expects to replace something, which is not always there.
    fn revise(&mut self) -> Command {
        let asset = self.asset();
        let change = match self.random.below(4) {
            0 => Revision::Project(self.update()),
            1 => Revision::Project(asset),
            _ => {
                let id = self.document_id();
                let title = "revised".into();
                let content = Content::Inline(self.markdown());
                Revision::Document(DocumentCommand::Sync { id, title, content })
            }
        };
        let written = match &change {
            Revision::Document(change) => documents::written(&self.state, change).ok().flatten(),
            Revision::Project(_) => None,
        };
        let expected = match (written, self.random.below(4)) {
            (Some(there), 0..=2) => Expected::WrittenAt(there.at),
            (_, 0) => Expected::Nothing,
            (_, 1) => Expected::Hash(Sha256::digest([7]).to_vec()),
            _ => Expected::Something,
        };
        Command::Revise(Revise { expected, change })
    }

    fn update(&mut self) -> ProjectCommand {
        let patch = Patch {
            name: self.random.chance(50).then(|| "n".repeat(self.length(220))),
            relations: self.random.chance(50).then(|| self.relations()),
            last_updated: self.random.chance(30).then(|| "yesterday".to_string()),
            ..Patch::default()
        };
        ProjectCommand::Update { id: self.project_id(), patch: patch.into() }
    }

    fn asset(&mut self) -> ProjectCommand {
        let project = self.project_id();
        let name = format!("dir/file-{}", self.random.below(3));
        if self.random.chance(25) {
            return ProjectCommand::DeleteAsset { project, name: name.replace('/', "_") };
        }
        ProjectCommand::PutAsset { project, name, bytes: vec![7; self.length(300)] }
    }

    /// Continues an open upload, mostly as its owner; sometimes begins another one.
    pub(super) fn continue_upload(&mut self) -> Option<(String, Command)> {
        let open = bodies::uploads(&self.state).unwrap_or_default();
        let (number, upload) = self.random.one(&open)?.clone();
        let command = if self.random.chance(35) {
            Command::Project(self.begin())
        } else {
            self.upload_step(number, &upload)
        };
        let owner = if self.random.chance(95) { upload.owner } else { self.some_caller().1 };
        Some((owner, command))
    }

    fn begin(&mut self) -> ProjectCommand {
        let target = if self.random.chance(60) {
            let name = format!("file-{}", self.random.below(3));
            UploadTarget::Asset { project: self.project_id(), name }
        } else {
            UploadTarget::Text
        };
        // Mostly one chunk, sometimes two, rarely so many that timers must sweep them.
        let size = match self.random.below(20) {
            0 => 0,
            1..=4 => CHUNK_BYTES.saturating_add(self.random.below(100)),
            5 if self.random.chance(30) => CHUNK_BYTES.saturating_mul(17),
            _ => self.random.below(500),
        };
        let mut sha256 = Sha256::digest(content(size)).to_vec();
        if self.random.chance(10) {
            sha256.reverse();
        }
        ProjectCommand::BeginUpload { target, size, sha256 }
    }

    fn upload_step(&mut self, upload: u64, known: &Upload) -> Command {
        if self.random.chance(5) {
            return Command::Project(ProjectCommand::AbandonUpload { upload });
        }
        if known.is_complete() || self.random.chance(3) {
            return match known.target {
                UploadFor::Asset { .. } => Command::Project(ProjectCommand::CommitAsset { upload }),
                UploadFor::Text => self.document(Content::Uploaded(upload)),
            };
        }
        let index = known.next().saturating_add(u64::from(self.random.chance(3)));
        let length = known.size.saturating_sub(known.received).min(CHUNK_BYTES);
        let bytes = content(length.saturating_sub(u64::from(self.random.chance(3))));
        Command::Project(ProjectCommand::UploadChunk { upload, index, bytes })
    }

    fn document(&mut self, content: Content) -> Command {
        Command::Document(match self.random.below(4) {
            0 => DocumentCommand::SetStrategy { content },
            1 if matches!(content, Content::Uploaded(_)) => {
                let manifest = Manifest {
                    id: self.project_id(),
                    name: "With long notes".into(),
                    ..Manifest::default()
                };
                let sync = ProjectCommand::Sync { manifest: manifest.into(), docs: content };
                return Command::Project(sync);
            }
            _ => {
                let title = "t".repeat(self.length(30));
                DocumentCommand::Sync { id: self.document_id(), title, content }
            }
        })
    }
}

/// Returns the contents of an upload of this size; all its chunks are alike.
fn content(size: u64) -> Vec<u8> {
    vec![b'x'; usize::try_from(size).unwrap_or_default()]
}
