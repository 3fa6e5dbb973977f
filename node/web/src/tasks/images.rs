//! Images in messages to a task's agent.
//!
//! `node/web/page/images.js` uploads the images when their message is sent. The message then ends
//! with the lines that attach them, as with `nexus task add --attach`.

use std::collections::BTreeSet;

use data_encoding::{BASE64, HEXLOWER};
use maud::{Markup, html};
use nexus_contract::board::{Action, Board, BoardInput, StepKind};
use nexus_contract::projects::{SyncProjectAssets, UploadProjectAsset, UploadProjectAssetInput};
use nexus_contract::tasks::{GetTask, GetTaskInput};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_format::attachments::{self, BYTES_MAX, COUNT_MAX, PROJECT};
use nexus_node_format::to_u64;
use sha2::{Digest as _, Sha256};

use crate::address::link;
use crate::markdown;
use crate::strings::tasks::page as strings;
use crate::ui::{self, lucide};
use crate::visit::Visit;

/// Stores an image for a task, and returns the line that attaches it.
pub(crate) async fn upload(visit: &Visit<'_>, id: &str, image: &[u8]) -> Result<String, ApiError> {
    let invalid = |text: &str| ApiError::new(ErrorCode::BadRequest, text);
    if to_u64(image.len()) > BYTES_MAX {
        return Err(invalid(strings::image_too_large()));
    }
    let extension = extension(image).ok_or_else(|| invalid(strings::not_an_image()))?;
    visit.query::<GetTask>(&GetTaskInput { task_id: id.to_owned(), full: None }).await?;
    let input = UploadProjectAssetInput {
        project_id: PROJECT.to_owned(),
        file_name: format!("{:.12}-image.{extension}", HEXLOWER.encode(&Sha256::digest(image))),
        base64_content: BASE64.encode(image),
        expected_updated_at: None,
    };
    match visit.call::<UploadProjectAsset>(None, &input).await {
        Err(error) if error.code == ErrorCode::NotFound => {
            let project = serde_json::from_value(attachments::new_project());
            let project = project.map_err(|error| ApiError::internal(error.to_string()))?;
            visit.call::<SyncProjectAssets>(None, &project).await?;
            visit.call::<UploadProjectAsset>(None, &input).await?
        }
        result => result?,
    };
    Ok(attachments::line(&input.file_name))
}

/// Recognises the formats that models can view.
fn extension(image: &[u8]) -> Option<&'static str> {
    match image {
        [0x89, b'P', b'N', b'G', ..] => Some("png"),
        [0xff, 0xd8, 0xff, ..] => Some("jpg"),
        [b'G', b'I', b'F', b'8', ..] => Some("gif"),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some("webp"),
        _ => None,
    }
}

/// Refuses a message if the worker would leave out an image that the agent has not seen.
pub(super) async fn check_count(visit: &Visit<'_>, id: &str, text: &str) -> Result<(), ApiError> {
    if attachments::names(text).next().is_none() {
        return Ok(());
    }
    let input =
        BoardInput { action: Action::Show, task_id: Some(id.to_owned()), ..BoardInput::default() };
    let steps = visit.query::<Board>(&input).await?.steps;
    let recent = steps.iter().rev().take_while(|step| step.did != StepKind::Submitted);
    let texts = recent.map(|step| step.text.as_str()).chain([text]);
    if texts.flat_map(attachments::names).collect::<BTreeSet<_>>().len() > COUNT_MAX {
        return Err(ApiError::new(ErrorCode::BadRequest, strings::too_many_images(COUNT_MAX)));
    }
    Ok(())
}

/// Renders Markdown, and links to its attachments. The script adds the thumbnails, because their
/// URLs need the session's secret prefix.
pub(crate) fn with_attachments(text: &str) -> Markup {
    let names: Vec<_> = attachments::names(text).collect();
    if names.is_empty() {
        return markdown::render(text);
    }
    let words: Vec<_> = text.lines().filter(|it| attachments::names(it).next().is_none()).collect();
    html! {
        (markdown::render(&words.join("\n")))
        div.attachments {
            @for name in names {
                a.attachment href=(link(&["projects", PROJECT, "files", name])) {
                    (ui::chip(lucide::LuPaperclip, name))
                }
            }
        }
    }
}

/// Renders the place for the thumbnails of an unsent message, with the script's settings.
pub(super) fn previews(id: &str) -> Markup {
    html! {
        div.attachments #image-previews data-upload=(link(&["tasks", id, "images"]))
            data-prefix=(attachments::line("")) data-not-an-image=(strings::not_an_image())
            data-bytes-max=(BYTES_MAX) data-too-large=(strings::image_too_large())
            data-count-max=(COUNT_MAX) data-too-many=(strings::too_many_images(COUNT_MAX))
            data-uploading=(strings::uploading()) data-not-sent=(strings::upload_failed())
            data-remove-label=(strings::remove_image()) {}
    }
}

/// Renders the button that chooses images.
pub(super) fn picker() -> Markup {
    html! {
        input #image-files type="file" accept="image/png,image/jpeg,image/gif,image/webp" multiple
            hidden aria-label=(strings::attach_image());
        button.icon-button #attach-image type="button" aria-label=(strings::attach_image())
            title=(strings::attach_image()) { (ui::icon(lucide::LuImagePlus)) }
    }
}
