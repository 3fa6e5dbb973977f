//! The attachments of a task: files of one project, which its description or comments name.

use serde_json::{Value, json};

/// The project that holds the attachments of all tasks.
pub const PROJECT: &str = "doc_attachments";
/// The maximum number of files of one task.
pub const COUNT_MAX: usize = 10;
/// The size limit of one file, which is that of `upload_project_asset`.
pub const BYTES_MAX: u64 = 3 * 1024 * 1024;

const PREFIX: &str = "Attachment: doc_attachments/";

/// Returns the arguments of `sync_project_assets` that create the project.
pub fn new_project() -> Value {
    let about = "The files that are attached to tasks.";
    let manifest = json!({
        "id": PROJECT, "name": "Attachments", "description": about, "techStack": [],
        "relations": [], "repositoryUrl": "", "localPath": "", "endpoints": [], "apiSpec": [],
    });
    json!({"manifest": manifest, "internalDocs": about})
}

/// Returns the line of a description that attaches a file of the project.
pub fn line(name: &str) -> String {
    format!("{PREFIX}{name}")
}

/// Returns the names of the files that a description attaches.
pub fn names(description: &str) -> impl Iterator<Item = &str> {
    description.lines().filter_map(|line| line.trim().strip_prefix(PREFIX))
}
