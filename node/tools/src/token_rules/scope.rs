//! Refuses a call that names a task, room, meeting or vote which its agent token does not see.
//!
//! Lists and searches leave those out instead, with `Call::visible`. The state machine checks
//! writes again, except for the tokens of runs.

use nexus_contract::board::Board;
use nexus_contract::chat::{ReadMessages, SendMessage};
use nexus_contract::decisions::Decide;
use nexus_contract::meetings::{JoinMeeting, LeaveMeeting, ListMeetings, Stance};
use nexus_contract::rooms::Rooms;
use nexus_contract::tasks::{CancelTask, CreateTask, GetTask, UpdateTask};
use nexus_contract::tool::Tool as _;
use nexus_contract::{ApiError, Reason, validate};
use nexus_domain::tokens::Scope;
use nexus_domain::{Fault, Read};
use nexus_node_core::{Call, Context};
use serde_json::Value;

use crate::messaging::chat::room_of;
use crate::messaging::meetings::short_ids;
use crate::work::tasks::parse_task_id;

const FIX_FOR_TASK: &str = "ask a person to assign it to you, or for a token with --repo NAME";
const FIX_FOR_ROOM: &str = "send a direct message instead, or ask a person for an invitation to a \
                            meeting, or for a token with --room NAME";

/// A thing that a call names.
enum Subject {
    Task(String),
    /// The key of a task.
    Key(String),
    Room(String),
    /// The room of a post.
    Post(String),
    /// The meeting of a draft that names none.
    DefaultMeeting,
    Vote(u64),
}

/// Checks that the call's token sees all that the call names.
pub(super) async fn check(
    context: &Context,
    call: &Call<'_>,
    mut args: Value,
) -> Result<(), ApiError> {
    let Some(scope) = call.scope else { return Ok(()) };
    short_ids::expand_arguments(context, &mut args).await;
    let caller = call.known_caller().map_or("", |caller| caller.id.as_str());

    for subject in subjects(call.tool, args)? {
        if context.read(|view| subject.is_hidden(view, scope, caller)).await?.value {
            return Err(subject.refusal());
        }
    }
    Ok(())
}

fn subjects(tool: &str, args: Value) -> Result<Vec<Subject>, ApiError> {
    use Subject::{DefaultMeeting, Key, Post, Room, Task, Vote};
    let named = match tool {
        GetTask::NAME => vec![Some(Task(validate::input::<GetTask>(args)?.input.task_id))],
        UpdateTask::NAME => vec![Some(Task(validate::input::<UpdateTask>(args)?.input.task_id))],
        CancelTask::NAME => vec![Some(Task(validate::input::<CancelTask>(args)?.input.task_id))],
        Board::NAME => vec![validate::input::<Board>(args)?.input.task_id.map(Task)],
        CreateTask::NAME => {
            let input = validate::input::<CreateTask>(args)?.input;
            let needed = input.depends_on.into_iter().map(|id| Some(Task(id)));
            needed.chain([input.key.map(Key), input.source_meeting_id.map(Room)]).collect()
        }
        SendMessage::NAME => {
            let input = validate::input::<SendMessage>(args)?.input;
            if input.draft == Some(true) {
                vec![Some(input.meeting_id.map_or(DefaultMeeting, Room))]
            } else {
                vec![input.meeting_id.map(Post)]
            }
        }
        ReadMessages::NAME => {
            vec![validate::input::<ReadMessages>(args)?.input.meeting_id.map(Room)]
        }
        ListMeetings::NAME => {
            let input = validate::input::<ListMeetings>(args)?.input;
            vec![input.meeting_id.map(Room), input.before.map(Room)]
        }
        JoinMeeting::NAME => {
            vec![Some(Room(validate::input::<JoinMeeting>(args)?.input.meeting_id))]
        }
        LeaveMeeting::NAME => {
            vec![Some(Room(validate::input::<LeaveMeeting>(args)?.input.meeting_id))]
        }
        Stance::NAME => vec![Some(Room(validate::input::<Stance>(args)?.input.meeting_id))],
        Rooms::NAME => vec![validate::input::<Rooms>(args)?.input.name.map(Room)],
        Decide::NAME => {
            let input = validate::input::<Decide>(args)?.input;
            vec![input.id.map(Vote), input.room.map(Room)]
        }
        _ => Vec::new(),
    };
    Ok(named.into_iter().flatten().collect())
}

impl Subject {
    /// Returns whether the token does not see it. A missing room counts too, so that the error
    /// does not tell which names exist.
    fn is_hidden(&self, state: &dyn Read, scope: &Scope, caller: &str) -> Result<bool, Fault> {
        match self {
            // The tool reports an id that is no number.
            Self::Task(id) => {
                parse_task_id("taskId", id).map_or(Ok(false), |id| scope.hides_task(state, id))
            }
            Self::Key(key) => scope.hides_key(state, key),
            Self::Room(id) => Ok(!scope.sees_room(state, &room_of(id))?),
            Self::Post(id) => Ok(!scope.may_post(state, caller, &room_of(id))?),
            Self::DefaultMeeting => scope.hides_default_meeting(state, caller),
            Self::Vote(id) => scope.hides_vote(state, *id),
        }
    }

    fn refusal(&self) -> ApiError {
        let (what, fix) = match self {
            Self::Task(id) => (format!("task {id}"), FIX_FOR_TASK),
            Self::Key(_) => ("the task that has this key".to_owned(), "choose another key"),
            Self::Room(id) | Self::Post(id) => {
                (format!("a room or meeting {id:.200}"), FIX_FOR_ROOM)
            }
            Self::DefaultMeeting => ("the active meeting".to_owned(), FIX_FOR_ROOM),
            Self::Vote(id) => (format!("the room of vote {id}"), FIX_FOR_ROOM),
        };
        ApiError::because(Reason::NotAllowed, format!("an agent token cannot see {what}: {fix}"))
    }
}
