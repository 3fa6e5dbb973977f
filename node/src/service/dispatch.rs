//! The table of tools and the functions that serve them: the one place where the contract meets the
//! services.

use nexus_contract::ApiError;
use nexus_contract::board::Board;
use nexus_contract::chat::{ReadMessages, SendMessage};
use nexus_contract::conversations::{Listen, Peers, SetProfile};
use nexus_contract::decisions::Decide;
use nexus_contract::documents::{
    GetGlobalDoc, GetGlobalStrategy, ListGlobalDocs, SyncGlobalDoc, UpdateGlobalStrategy,
};
use nexus_contract::events::ListEvents;
use nexus_contract::mail::{Read, Reply, Send};
use nexus_contract::maintenance::HostMaintenance;
use nexus_contract::meetings::{
    ArchiveMeeting, EndMeeting, JoinMeeting, LeaveMeeting, ListMeetings, ReopenMeeting, Stance,
    StartMeeting,
};
use nexus_contract::principles::Principles;
use nexus_contract::projects::{
    GetGlobalTopology, GetProject, HostDeleteProject, RenameProject, SearchProjects,
    SyncProjectAssets, UpdateProject, UploadProjectAsset,
};
use nexus_contract::receipts::Receipts;
use nexus_contract::reminders::Remind;
use nexus_contract::rooms::Rooms;
use nexus_contract::steering::CodingAgents;
use nexus_contract::tasks::{CancelTask, CreateTask, GetTask, ListTasks, UpdateTask};
use nexus_contract::tool::Tool;
use nexus_contract::validate::{self, Checked};
use serde_json::{Map, Value};

use super::{
    Call, Service, ToolResult, agents, assets, board, chat, conversations, decisions, documents,
    events, mail, maintenance, meetings, principles, projects, receipts, reminders, rooms, tasks,
};

/// Generates `run` from a table. A handler takes the service, the call, and the checked input of
/// the tool.
macro_rules! dispatch {
    ($($tool:ty => $handler:path,)*) => {
        /// Checks the arguments of a call and serves it.
        pub(super) async fn run(service: &Service, call: &Call<'_>, args: Value) -> ToolResult {
            match call.tool {
                $(<$tool as Tool>::NAME => {
                    let Checked { input, note } = validate::input::<$tool>(args)?;
                    Ok(with_note($handler(service, call, input).await?, note))
                })*
                other => Err(ApiError::internal(format!("tool {other} has no handler"))),
            }
        }

        #[cfg(test)]
        const SERVED: &[&str] = &[$(<$tool as Tool>::NAME),*];
    };
}

dispatch! {
    Peers => conversations::peers,
    SetProfile => conversations::set_profile,
    Listen => conversations::listen,
    Send => mail::send,
    Read => mail::read,
    Reply => mail::reply,
    SendMessage => chat::send_message,
    ReadMessages => chat::read_messages,
    ListMeetings => meetings::list_meetings,
    StartMeeting => meetings::start_meeting,
    EndMeeting => meetings::end_meeting,
    ArchiveMeeting => meetings::archive_meeting,
    ReopenMeeting => meetings::reopen_meeting,
    JoinMeeting => meetings::join_meeting,
    LeaveMeeting => meetings::leave_meeting,
    Stance => meetings::stances::stance,
    CreateTask => tasks::create_task,
    GetTask => tasks::get_task,
    ListTasks => tasks::list_tasks,
    UpdateTask => tasks::update_task,
    CancelTask => tasks::cancel_task,
    SyncProjectAssets => projects::sync_project_assets,
    UploadProjectAsset => assets::upload_project_asset,
    UpdateProject => projects::update_project,
    RenameProject => projects::rename_project,
    SearchProjects => projects::search_projects,
    GetGlobalTopology => projects::get_global_topology,
    GetProject => projects::get_project,
    HostDeleteProject => projects::host_delete_project,
    SyncGlobalDoc => documents::sync_global_doc,
    GetGlobalDoc => documents::get_global_doc,
    ListGlobalDocs => documents::list_global_docs,
    UpdateGlobalStrategy => documents::update_global_strategy,
    GetGlobalStrategy => documents::get_global_strategy,
    ListEvents => events::list_events,
    HostMaintenance => maintenance::host_maintenance,
    Receipts => receipts::receipts,
    CodingAgents => agents::tool::coding_agents,
    Board => board::board,
    Rooms => rooms::room,
    Decide => decisions::decide,
    Remind => reminders::remind,
    Principles => principles::principles,
}

/// Adds what the caller should know about its arguments to the note of an answer.
pub(super) fn with_note(
    mut result: Map<String, Value>,
    note: Option<String>,
) -> Map<String, Value> {
    if let Some(note) = note {
        let own = result.get("note").and_then(Value::as_str);
        let note = own.map_or(note.clone(), |own| format!("{own} {note}"));
        result.insert("note".to_owned(), note.into());
    }
    result
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use super::{SERVED, with_note};

    #[test]
    fn an_answer_keeps_its_own_note() {
        let with = |result: Value, note: Option<&str>| {
            let result = result.as_object().unwrap().clone();
            Value::Object(with_note(result, note.map(str::to_owned)))
        };
        assert_eq!(with(json!({"ok": true}), None), json!({"ok": true}));
        assert_eq!(with(json!({"ok": true}), Some("B.")), json!({"ok": true, "note": "B."}));
        assert_eq!(with(json!({"note": "A."}), Some("B.")), json!({"note": "A. B."}));
        assert_eq!(with(json!({"note": null}), Some("B.")), json!({"note": "B."}));
    }

    /// Otherwise it would be overwritten.
    #[test]
    fn the_note_of_every_answer_is_a_text() {
        for tool in nexus_contract::catalog::all() {
            let note = tool.output_schema["properties"].get("note");
            let is_text = note.is_none_or(|note| note["type"].to_string().contains("string"));
            assert!(is_text, "{}: {note:?}", tool.name);
        }
    }

    #[test]
    fn every_tool_of_the_catalogue_has_a_handler() {
        let listed = nexus_contract::catalog::all().iter().map(|tool| tool.name);
        assert_eq!(listed.collect::<BTreeSet<_>>(), SERVED.iter().copied().collect());
    }
}
