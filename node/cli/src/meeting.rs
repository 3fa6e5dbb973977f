//! `nexus meeting`: starts, shows, takes part in and ends meetings.

pub(crate) mod drafts;
mod follow;
pub(crate) mod lookup;
mod show;
mod start;

use drafts::Drafts;
use nexus_contract::chat::{SendMessage, SendMessageInput};
use nexus_contract::meetings::{
    Approver, ArchiveMeeting, EndMeeting, EndMeetingInput, JoinMeeting, JoinMeetingInput,
    LeaveMeeting, ListMeetings, ListMeetingsInput, Meeting, MeetingInput, MeetingStatus, Mode,
    Opinion, ReopenMeeting, Seat, Stance, StanceInput,
};
use nexus_contract::tasks::{
    CreateTask, CreateTaskOutput, ListTasks, ListTasksInput, Task, TaskStatus,
};
use nexus_contract::tool::Tool;
use nexus_contract::{ApiError, ErrorCode, limits};
use nexus_node_format::meetings::{is_task_for, task_for};
use nexus_rt::boxed;

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, call, prompt, send, task};

const AFTER_HELP: &str = "\
A meeting brings agents and people on any machine to one decision. Each invited
agent states its position, the first one drafts the decision, and all endorse it
or object. The outcome goes to your Inbox.

Name a meeting by its id or its topic.

The names claude and codex start that installed agent read-only in this folder,
unless an agent, a person or a profile has the name.

Examples:
  nexus meeting start \"REST or RPC?\" --with claude,codex --wait
  nexus meeting start \"Cart API\" --with claude@shop,codex@api,critic \\
      --question \"REST or RPC?\" --wait
  nexus meeting                        list the active meetings
  nexus meeting follow 000k            watch it until it ends
  nexus meeting invite 000k anna       add a member
  nexus meeting say 000k \"Browsers must be able to call it.\"
  nexus meeting endorse 000k 12        endorse the draft with the id 12
  nexus meeting task 000k              turn the decision into a task";

/// Arguments of `nexus meeting`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct MeetingArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List the active meetings
    List {
        /// Also list ended and archived meetings
        #[arg(long)]
        all: bool,
    },
    /// Show a meeting with its members, draft and latest messages
    Show {
        #[command(flatten)]
        meeting: MeetingRef,
        /// Show this many messages
        #[arg(long, short = 'n', default_value_t = 20)]
        count: u32,
    },
    /// Start a meeting, and invite its members
    Start(start::StartArgs),
    /// Invite agents, people, tasks or profiles, or ask a member again
    Invite(Members),
    /// Remove members, so that the meeting no longer waits for them
    Remove(Members),
    /// Show a meeting's messages until it ends; fail if it has no decision
    Follow(MeetingRef),
    /// Create a task from a meeting's decision
    Task {
        #[command(flatten)]
        meeting: MeetingRef,
        /// Work in this repository [default: that of this clone; without one, add a to-do]
        #[arg(long, visible_alias = "repo", value_name = "NAME")]
        project: Option<String>,
    },
    /// Join a meeting
    Join {
        #[command(flatten)]
        meeting: MeetingRef,
        /// Let drafts be decided without your endorsement
        #[arg(long)]
        optional: bool,
        /// Take the user's seat, and decide drafts yourself
        #[arg(long)]
        seat: bool,
    },
    /// Leave a meeting
    Leave(MeetingRef),
    /// Post a message or a draft
    Say {
        #[command(flatten)]
        meeting: MeetingRef,
        /// The message [default: standard input]
        text: Vec<String>,
        /// Post it as the draft of the decision, for the members to endorse
        #[arg(long)]
        draft: bool,
    },
    /// Endorse a draft
    #[command(alias = "approve")]
    Endorse {
        #[command(flatten)]
        draft: DraftRef,
        /// A reservation that does not block the decision
        note: Vec<String>,
    },
    /// Object to a draft
    Object {
        #[command(flatten)]
        draft: DraftRef,
        /// The reason
        #[arg(required = true)]
        reason: Vec<String>,
    },
    /// End a meeting without a decision
    End {
        #[command(flatten)]
        meeting: MeetingRef,
        /// A summary for the members
        summary: Vec<String>,
    },
    /// Reopen an ended or archived meeting, without its draft
    Reopen(MeetingRef),
    /// Archive an ended meeting; it stays readable
    Archive(MeetingRef),
}

#[derive(Debug, clap::Args)]
struct MeetingRef {
    /// The meeting's id or topic
    meeting: String,
}

impl MeetingRef {
    async fn id(&self, caller: &CallerArgs) -> Result<String, Failure> {
        lookup::full_id(&caller.person, &caller.local, &self.meeting).await
    }
}

#[derive(Debug, clap::Args)]
struct Members {
    #[command(flatten)]
    meeting: MeetingRef,
    /// Their names, as `nexus peers` and `nexus profile` list them
    #[arg(required = true, value_name = "NAME", value_delimiter = ',')]
    names: Vec<String>,
}

#[derive(Debug, clap::Args)]
struct DraftRef {
    #[command(flatten)]
    meeting: MeetingRef,
    /// The draft's number, or the id of its message
    // Required, so that nobody endorses a draft that replaced the one they read.
    #[arg(value_name = "DRAFT")]
    id: u64,
}

/// Runs the command.
///
/// # Errors
/// If the meeting does not exist, or the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: MeetingArgs, out: &mut Out) -> Result<Exit, Failure> {
    let caller = &args.caller;
    match args.verb.unwrap_or(Verb::List { all: false }) {
        Verb::List { all } => {
            let status = (!all).then_some(MeetingStatus::Active);
            let input =
                ListMeetingsInput { status, limit: limits::MEETINGS_MAX, ..Default::default() };
            caller
                .call::<ListMeetings>(&input, out, |found, out| show::list(&found, all, out))
                .await
        }
        Verb::Show { meeting, count } => show::meeting(caller, &meeting.meeting, count, out).await,
        Verb::Start(args) => start::start(caller, args, out).await,
        Verb::Invite(members) => start::change_members(caller, members, true, out).await,
        Verb::Remove(members) => start::change_members(caller, members, false, out).await,
        Verb::Follow(meeting) => follow::follow(caller, &meeting.id(caller).await?, out).await,
        Verb::Task { meeting, project } => create_task(caller, meeting, project, out).await,
        Verb::Join { meeting, optional, seat } => {
            let input = JoinMeetingInput {
                meeting_id: meeting.id(caller).await?,
                mode: Mode::Active,
                approver: Some(if optional { Approver::Optional } else { Approver::Required }),
                since: None,
                seat: seat.then_some(Seat::User),
            };
            caller
                .call::<JoinMeeting>(&input, out, |done, out| show::joined(&done, seat, out))
                .await
        }
        Verb::Say { meeting, text, draft } => say(caller, meeting, text, draft, out).await,
        Verb::Endorse { draft, note } => stance(caller, draft, Opinion::Endorse, &note, out).await,
        Verb::Object { draft, reason } => {
            stance(caller, draft, Opinion::Object, &reason, out).await
        }
        Verb::End { meeting, summary } => {
            lookup::check_no_further_id(&caller.person, &caller.local, &summary).await?;
            let id = meeting.id(caller).await?;
            let did = if lookup::is_full_id(&id) { "Ended meeting" } else { "Closed room" };
            let done = format!("{did} {}.", lookup::short_id(&id));
            let input = EndMeetingInput { meeting_id: Some(id), summary: joined(&summary) };
            caller.call::<EndMeeting>(&input, out, |_, out| out.line(&done)).await
        }
        Verb::Leave(meeting) => change::<LeaveMeeting>(caller, meeting, "Left", out).await,
        Verb::Reopen(meeting) => change::<ReopenMeeting>(caller, meeting, "Reopened", out).await,
        Verb::Archive(meeting) => change::<ArchiveMeeting>(caller, meeting, "Archived", out).await,
    }
}

async fn say(
    caller: &CallerArgs,
    meeting: MeetingRef,
    text: Vec<String>,
    is_draft: bool,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let id = meeting.id(caller).await?;
    let is_moderated =
        is_draft && follow::load(caller, &id).await.is_ok_and(|it| it.0.agenda.is_some());
    let input = SendMessageInput {
        meeting_id: Some(id.clone()),
        message: send::text(text)?,
        category: None,
        draft: is_draft.then_some(true),
    };
    let (done, result) = caller.person.call::<SendMessage>(&caller.local, &input).await?;
    if out.is_json() {
        out.value(&result);
        return Ok(Exit::Done);
    }
    let drafts = if is_draft {
        Drafts::load(&caller.person, &caller.local, &id).await
    } else {
        Drafts::default()
    };
    show::posted(&id, is_moderated, &done, &drafts, out);
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

async fn create_task(
    caller: &CallerArgs,
    given: MeetingRef,
    project: Option<String>,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let meeting = lookup::find(&caller.person, &caller.local, &given.meeting).await?;
    let Some(decision) = show::decision(caller, &meeting).await? else {
        let id = lookup::short_id(&meeting.id);
        let text =
            format!("meeting {id} has not ended in a decision: see `nexus meeting show {id}`");
        return Err(ApiError::new(ErrorCode::Conflict, text).into());
    };
    let project = match project {
        None => task::project::of_current_clone(&caller.local).await,
        given => given,
    };
    if let Some(task) = existing_task(caller, &meeting, project.as_deref()).await? {
        let message = format!("Task {} already exists for this decision.", task.id);
        if out.is_json() {
            let task_id = task.id.clone();
            let status = task.status;
            out.value(&CreateTaskOutput { task_id, status, message, task, existing: false });
        } else {
            out.line(&message);
            out.hint(&format!("see it with `nexus task show {}`", task.id));
        }
        return Ok(Exit::Done);
    }
    task::own_clone::check_before_start(&caller.local, project.as_deref(), None, out).await?;
    let show = |done: CreateTaskOutput, out: &mut Out| {
        if done.task.board.is_some() {
            return task::show::created(done, out);
        }
        let id = done.task_id;
        out.line(&format!("Added task {id} as a to-do, because this folder is in no added clone."));
        out.hint(&format!(
            "for an agent, run `nexus repo add` in the clone, and then `nexus task start {id}`"
        ));
    };
    caller.call::<CreateTask>(&task_for(&meeting, &decision, project), out, show).await
}

/// Returns the newest task for a meeting's decision that has neither failed nor been cancelled.
/// With a project, only the tasks of that project count.
async fn existing_task(
    caller: &CallerArgs,
    meeting: &Meeting,
    project: Option<&str>,
) -> Result<Option<Task>, Failure> {
    let is_match = |task: &Task| {
        let own = task.board.as_ref().and_then(|work| work.project.as_deref());
        is_task_for(meeting, task)
            && !matches!(task.status, TaskStatus::Failed | TaskStatus::Cancelled)
            && project.is_none_or(|name| own.is_some_and(|own| own.eq_ignore_ascii_case(name)))
    };
    let mut input = ListTasksInput::default();
    loop {
        let (page, _) = caller.person.call::<ListTasks>(&caller.local, &input).await?;
        // Tasks from before the meeting cannot match.
        let last = page.tasks.last().filter(|it| page.more && it.created_at >= meeting.start_time);
        input.before = last.map(|task| task.id.clone());
        let found = page.tasks.into_iter().find(is_match);
        if found.is_some() || input.before.is_none() {
            return Ok(found);
        }
    }
}

/// Calls a tool that needs only a meeting. `did` is the verb of the confirmation.
async fn change<T: Tool<Input = MeetingInput>>(
    caller: &CallerArgs,
    meeting: MeetingRef,
    did: &str,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let input = MeetingInput { meeting_id: meeting.id(caller).await? };
    let done = format!("{did} meeting {}.", lookup::short_id(&input.meeting_id));
    caller.call::<T>(&input, out, |_, out| out.line(&done)).await
}

/// Shows a meeting's draft in a terminal, and asks for the person's stance.
pub(crate) async fn ask_for_stance(
    caller: &CallerArgs,
    meeting: &Meeting,
    out: &mut Out,
) -> Result<(), Failure> {
    let Some(proposal) = &meeting.proposal else { return Ok(()) };
    out.line(&format!("{} (meeting {})", meeting.topic, lookup::short_id(&meeting.id)));
    let drafts = Drafts::load(&caller.person, &caller.local, &meeting.id).await;
    show::show_draft(caller, meeting, proposal, &drafts, out).await?;
    let choices = [("y", "endorse", Opinion::Endorse), ("n", "object", Opinion::Object)];
    let Some(opinion) = prompt::choose(&choices, out)? else { return Ok(()) };
    let mut note = None;
    if opinion == Opinion::Object {
        let Some(reason) = prompt::text("Why do you object?", out)? else { return Ok(()) };
        note = Some(reason);
    }
    let meeting = MeetingRef { meeting: meeting.id.clone() };
    let draft = DraftRef { meeting, id: proposal.message_id };
    stance(caller, draft, opinion, note.as_slice(), out).await.map(drop)
}

async fn stance(
    caller: &CallerArgs,
    draft: DraftRef,
    stance: Opinion,
    note: &[String],
    out: &mut Out,
) -> Result<Exit, Failure> {
    crate::words::check_no_further_id(note, "drafts")?;
    let meeting_id = draft.meeting.id(caller).await?;
    let drafts = Drafts::load(&caller.person, &caller.local, &meeting_id).await;
    let message_id = drafts.resolve(draft.id);
    let input = StanceInput { meeting_id, message_id, stance, note: joined(note) };
    if out.is_json() {
        return caller.call::<Stance>(&input, out, |_, _| {}).await;
    }
    let (done, result) = caller.person.call::<Stance>(&caller.local, &input).await?;
    show::stance(&done, &drafts, out);
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

fn joined(words: &[String]) -> Option<String> {
    (!words.is_empty()).then(|| words.join(" "))
}
