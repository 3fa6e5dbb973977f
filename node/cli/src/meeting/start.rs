//! Starts a meeting, and changes its members.

use nexus_contract::meetings::{
    Invite, InviteInput, InviteOutput, MeetingStatus, Seat, StartMeeting, StartMeetingInput,
};
use nexus_node_format::join_names;

use super::lookup::short_id;
use super::{Members, follow, show};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::task::text_or_stdin;
use crate::{Exit, Failure, call, work_pause};

#[derive(Debug, clap::Args)]
pub(super) struct StartArgs {
    /// The topic, on one line
    #[arg(required = true)]
    topic: Vec<String>,
    /// Invite these agents, people, tasks or profiles. Name yourself to endorse the decision too
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    with: Vec<String>,
    /// Ask this question; `-` reads standard input [default: the topic]
    #[arg(long, short, value_name = "TEXT")]
    question: Option<String>,
    /// End it without a decision after this time [default with --with or --question: 30m]
    #[arg(long, value_name = "TIME")]
    within: Option<String>,
    /// Show the messages until it ends, and print the decision; fail without one
    #[arg(long)]
    wait: bool,
    /// Take the user's seat: only your endorsement adopts a draft, and your objection drops it
    #[arg(long)]
    seat: bool,
}

pub(super) async fn start(
    caller: &CallerArgs,
    args: StartArgs,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let input = StartMeetingInput {
        topic: args.topic.join(" "),
        seat: args.seat.then_some(Seat::User),
        with: args.with,
        question: text_or_stdin(args.question)?,
        within: args.within,
    };
    let (done, result) = caller.person.call::<StartMeeting>(&caller.local, &input).await?;
    let id = short_id(&done.meeting_id);
    let started = format!("Started meeting {id}: {}", done.topic);
    if args.wait {
        out.note(&started);
        return follow::follow(caller, &done.meeting_id, out).await;
    }
    if out.is_json() {
        out.value(&result);
        return Ok(Exit::Done);
    }
    out.line(&started);
    work_pause::remind_if_paused(caller, out).await;
    out.hint(&if input.with.is_empty() {
        format!("bring in agents and people with `nexus meeting invite {id} NAME`")
    } else {
        format!("watch it with `nexus meeting follow {id}`; the outcome goes to your Inbox")
    });
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Invites members, or else removes them.
pub(super) async fn change_members(
    caller: &CallerArgs,
    Members { meeting, names }: Members,
    invites: bool,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let listed = join_names(&names.iter().map(|name| name.trim()).collect::<Vec<_>>(), "and");
    let (did, with, remove) =
        if invites { ("Invited", names, Vec::new()) } else { ("Removed", Vec::new(), names) };
    let input = InviteInput { meeting_id: meeting.id(caller).await?, with, remove };
    let show = |done: InviteOutput, out: &mut Out| {
        out.line(&format!("{did} {listed}."));
        if done.status != MeetingStatus::Active {
            out.line("The meeting has ended.");
            out.hint(&format!("nexus meeting show {}", short_id(&done.meeting_id)));
        }
        done.waiting_for.iter().for_each(|member| out.line(&show::waiting(member)));
    };
    caller.call::<Invite>(&input, out, show).await
}
