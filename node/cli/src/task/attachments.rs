//! Uploads the files of `nexus task add --attach`.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use data_encoding::{BASE64, HEXLOWER};
use nexus_contract::ErrorCode;
use nexus_contract::limits::MESSAGE_CHARS_MAX;
use nexus_contract::projects::{SyncProjectAssets, UploadProjectAsset, UploadProjectAssetInput};
use nexus_node_format::attachments::{self, BYTES_MAX, COUNT_MAX, PROJECT};
use nexus_node_format::to_u64;
use sha2::{Digest as _, Sha256};

use crate::Failure;
use crate::person::CallerArgs;

/// The number of characters that are kept of the end of a file's name.
const NAME_CHARS_MAX: usize = 100;

const LONG_DESCRIPTION: &str = "The request is in the attached file request.md. Read all of it.";

/// Uploads files, and returns the description with a line for each. A description that is too long
/// for a task becomes such a file.
pub(super) async fn add_to(
    mut description: Option<String>,
    files: &[PathBuf],
    caller: &CallerArgs,
) -> Result<Option<String>, Failure> {
    if files.len() > COUNT_MAX {
        return Err(Failure::Usage(format!("a task takes at most {COUNT_MAX} attachments")));
    }
    let mut uploads: Vec<_> = files.iter().map(|file| read(file)).collect::<Result<_, _>>()?;
    let lines: usize = uploads.iter().map(|it| attachments::line(&it.file_name).len() + 2).sum();
    let chars_max = u64::from(MESSAGE_CHARS_MAX).saturating_sub(to_u64(lines));
    if let Some(long) = description.take_if(|text| to_u64(text.chars().count()) > chars_max) {
        if to_u64(long.len()) > BYTES_MAX || files.len() == COUNT_MAX {
            return Err(Failure::Usage(format!(
                "the description is too long: a long one counts as one of {COUNT_MAX} \
                 attachments, and has at most 3 MiB"
            )));
        }
        uploads.insert(0, upload_of("request.md", long.as_bytes()));
        description = Some(LONG_DESCRIPTION.to_owned());
    }
    let mut paragraphs = Vec::from_iter(description);
    for input in uploads {
        let upload = || caller.person.call::<UploadProjectAsset>(&caller.local, &input);
        match upload().await {
            Err(Failure::Refused(error)) if error.code == ErrorCode::NotFound => {
                create_project(caller).await?;
                upload().await?
            }
            result => result?,
        };
        paragraphs.push(attachments::line(&input.file_name));
    }
    Ok((!paragraphs.is_empty()).then(|| paragraphs.join("\n\n")))
}

fn read(file: &Path) -> Result<UploadProjectAssetInput, Failure> {
    let refused = |why: &str| Failure::Usage(format!("cannot attach {}: {why}", file.display()));
    let mut content = Vec::new();
    let read = File::open(file).and_then(|it| it.take(BYTES_MAX + 1).read_to_end(&mut content));
    if to_u64(read.map_err(|error| refused(&error.to_string()))?) > BYTES_MAX {
        return Err(refused("it exceeds the limit of 3 MiB; shrink it, or commit it"));
    }
    let name = file.file_name().unwrap_or_default().to_string_lossy().replace("..", "_");
    let name = name.replace(|it: char| !it.is_ascii_alphanumeric() && !".-".contains(it), "_");
    let name = name.split_at(name.len().saturating_sub(NAME_CHARS_MAX)).1;
    Ok(upload_of(name, &content))
}

fn upload_of(name: &str, content: &[u8]) -> UploadProjectAssetInput {
    UploadProjectAssetInput {
        project_id: PROJECT.to_owned(),
        // With the hash, no task's file replaces that of another.
        file_name: format!("{:.12}-{name}", HEXLOWER.encode(&Sha256::digest(content))),
        base64_content: BASE64.encode(content),
        expected_updated_at: None,
    }
}

async fn create_project(caller: &CallerArgs) -> Result<(), Failure> {
    let input = serde_json::from_value(attachments::new_project()).map_err(anyhow::Error::new)?;
    caller.person.call::<SyncProjectAssets>(&caller.local, &input).await.map(drop)
}
