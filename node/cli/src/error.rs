//! Renders errors for the command line: flags in place of argument names, and commands in place of
//! tool names. `nexus call` is the exception, because its user types tool and argument names.

use clap::{ArgMatches, Command};
use nexus_contract::{ApiError, ErrorCode, Hint, Listing, Reason};

use crate::out::Out;

/// Fields whose flag has another name. A flag is shown only if the failed command has it.
const FLAGS: [(&str, &str); 16] = [
    ("criteria", "criterion"),
    ("depends_on", "after"),
    ("details", "text"),
    ("expectedUpdatedAt", "revision"),
    ("files", "file"),
    ("folders", "folder"),
    ("lease", "idle-timeout"),
    ("machine", "on"),
    ("meetingId", "room"),
    ("messageId", "answer"),
    ("most", "max-agents"),
    ("owner", "assignee"),
    ("risk", "high-risk"),
    ("seconds", "for"),
    ("source_meeting_id", "room"),
    ("ttlSeconds", "ttl"),
];

/// The command that failed.
#[derive(Debug)]
pub struct Invocation {
    is_tool_call: bool,
    /// The long flags of the innermost subcommand.
    flags: Vec<String>,
}

impl Invocation {
    /// Finds the subcommand that was run.
    pub fn of(mut command: &Command, mut matches: &ArgMatches) -> Self {
        let is_tool_call = matches.subcommand_name() == Some("call");
        while let Some((name, inner_matches)) = matches.subcommand()
            && let Some(inner) = command.find_subcommand(name)
        {
            command = inner;
            matches = inner_matches;
        }
        let flags = command.get_arguments().filter_map(|arg| arg.get_long());
        Self { is_tool_call, flags: flags.map(str::to_owned).collect() }
    }

    /// Prints an error, as JSON or as an `error:` line and a `hint:` line.
    pub(crate) fn print(&self, error: &ApiError, out: &mut Out) {
        if out.is_json() {
            return out.value(&error.to_json());
        }
        out.error(&self.message(error));
        if let Some(hint) = self.hint(error) {
            out.hint(&hint);
        }
    }

    /// Returns the text of the `error:` line.
    pub fn message(&self, error: &ApiError) -> String {
        use ErrorCode::{BadRequest, Conflict, Internal, NodeUnreachable, Other};
        let text = if self.is_tool_call {
            error.describe_call()
        } else {
            error.describe(|field| self.flag(field))
        };
        if error.is(Reason::NotAllowed) {
            format!("permission denied: {text}")
        } else if matches!(error.code, Internal | BadRequest | NodeUnreachable | Other)
            || (error.code == Conflict && !self.is_tool_call)
        {
            // These codes add nothing to the message, and `conflict` suggests a merge conflict.
            text
        } else {
            format!("{text} ({})", error.code)
        }
    }

    /// Returns the text of the `hint:` line.
    pub fn hint(&self, error: &ApiError) -> Option<String> {
        use ErrorCode::{DiskFull, InviteEnded, NotHere};
        if self.is_tool_call
            && let Some(id) = error.request_id.as_ref()
        {
            return Some(format!("call again with --request-id {id}: it takes effect only once"));
        }
        match error.hint() {
            Some(hint) if self.is_tool_call => Some(hint.to_string()),
            Some(hint) => Some(with_commands(hint)),
            None => matches!(error.code, NotHere | InviteEnded | DiskFull)
                .then(|| error.code.advice().to_owned()),
        }
    }

    /// Returns the flag that sets a field.
    fn flag(&self, field: &str) -> Option<String> {
        let renamed = FLAGS.iter().find(|(name, _)| *name == field).map(|(_, flag)| *flag);
        let same_name = field.replace('_', "-");
        let is_it = |flag: &&String| **flag == same_name || Some(flag.as_str()) == renamed;
        self.flags.iter().find(is_it).map(|flag| format!("--{flag}"))
    }
}

fn with_commands(hint: &Hint) -> String {
    match hint {
        Hint::List { of } => listing(*of).to_owned(),
        Hint::Repeat { .. } => "check whether it was done before you run the command again".into(),
        Hint::CheckList { of } => format!("{}: run the command again if needed", listing(*of)),
        Hint::ReadLater { .. } => "the change was made: do not run the command again".to_owned(),
        Hint::Resume { .. } => "run the command again".to_owned(),
        Hint::Upgrade { machine } => format!("run `nexus upgrade` on {machine}"),
        Hint::GrantSteer { to } => format!("on that machine, run `nexus access allow {to} steer`"),
        Hint::ChangeGrant { to } => format!(
            "on that machine, replace the grant with `nexus access allow {to} PERMISSIONS`, and \
             name each of its folders with `--folder DIR`"
        ),
        Hint::MeetingActive => "`nexus meeting say ID TEXT` posts to it".to_owned(),
        Hint::MeetingArchived => "`nexus meeting show ID` shows its messages".to_owned(),
        Hint::ReopenMeeting => "`nexus meeting reopen ID` reopens it".to_owned(),
        Hint::EndMeeting => "end it first with `nexus meeting end ID`".to_owned(),
        Hint::JoinMeeting => "join it first with `nexus meeting join ID`".to_owned(),
        Hint::JoinRoom { name } => {
            format!("`nexus room` shows the rooms, and `nexus room join {name}` creates one")
        }
        Hint::Text { text } => text.clone(),
    }
}

fn listing(of: Listing) -> &'static str {
    match of {
        Listing::Tasks | Listing::BoardTasks => "`nexus task` shows the tasks",
        Listing::Peers => "`nexus peers` shows who is online",
        Listing::AllPeers => "`nexus peers --all` also shows who is offline",
        Listing::Decisions => "`nexus decide` shows the votes",
        Listing::Reminders => "`nexus remind` shows your reminders",
        Listing::Lessons => "`nexus principles` shows the lessons and principles",
        Listing::Rooms => "`nexus room` shows the rooms",
        Listing::Meetings => "`nexus meeting list --all` shows the meetings",
        Listing::Proposals => "`nexus meeting show ID` shows the current draft",
        Listing::Documents => "`nexus doc` shows the documents",
        Listing::Projects => "`nexus call search_projects` finds projects",
        Listing::Assets => "`nexus call get_project` shows a project's files",
        Listing::ReceivedMessages => "`nexus inbox` shows the ids of new messages",
        Listing::SentMessages => "`nexus receipts` shows the ids of sent messages",
        Listing::Invites => "`nexus invite list` shows the invites",
        Listing::Machines => "`nexus status` shows the state of each machine",
    }
}
