//! `nexus notify`: manages the webhooks, commands and desktop that a person is notified on.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use nexus_contract::CallerId as _;
use nexus_contract::http::Done;
use nexus_contract::notifications::{
    AddRequest, AddedTarget, AttemptView, DesktopRequest, DesktopState, DesktopView, Format,
    LinkSource, PATH_DESKTOP, PATH_NOTIFICATION_TEST, PATH_NOTIFICATIONS, TargetList, TargetView,
    TestReport, TestRequest,
};
use nexus_rt::boxed;

use crate::out::{Out, age_cell};
use crate::person::CallerArgs;
use crate::{Exit, Failure, percent_encoded};

const AFTER_HELP: &str = "\
You are notified of each new item in your Inbox, unless you have just seen it.
Nothing leaves your network until you add a webhook.

Examples:
  nexus notify add https://ntfy.sh/SECRET-TOPIC
  nexus notify add --command 'say \"$NEXUS_NOTIFY_TITLE\"'
  nexus notify test
  nexus notify desktop off";

const ADD_HELP: &str = "\
Only your own machines can read a webhook's URL, and any of them sends to it.
For ntfy with an access token, use https://:TOKEN@HOST/TOPIC.

A command is stored and run only on this machine, by sh in the folder /, for at
most 10 seconds. It gets JSON on standard input, and the variables
NEXUS_NOTIFY_KIND, NEXUS_NOTIFY_TITLE, NEXUS_NOTIFY_TEXT, NEXUS_NOTIFY_FROM and
NEXUS_NOTIFY_LINK.

To change a target's options, add it again.";

/// Arguments of `nexus notify`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct NotifyArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List your notification targets, with their last results
    List,
    /// Send your notifications to a webhook or a command
    Add(AddArgs),
    /// Remove a webhook or a command
    Remove {
        /// The target's id, from `nexus notify list`
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        id: String,
    },
    /// Send a test notification from this machine
    Test {
        /// The target's id, or `desktop` [default: all targets]
        id: Option<String>,
    },
    /// Turn this machine's desktop notifications on or off
    Desktop {
        /// The new state
        #[arg(value_parser = ["on", "off"])]
        state: String,
    },
}

#[derive(Debug, clap::Args)]
#[command(after_help = ADD_HELP)]
struct AddArgs {
    /// The URL of an ntfy topic, a Slack webhook, or any receiver of JSON
    #[arg(required_unless_present = "command")]
    url: Option<String>,
    /// Run this shell command instead of calling a URL
    #[arg(long, value_name = "CMD", conflicts_with_all = ["url", "format"])]
    command: Option<String>,
    /// The format of the webhook [default: guessed from the URL]
    #[arg(long, value_parser = format_parser())]
    format: Option<Format>,
    /// The address of the web UI in links [default: the one that your phone uses, or else the local
    /// one]
    #[arg(long, value_name = "BASE_URL")]
    link: Option<String>,
    /// Send no names or titles: only the kind of item, and a link to the Inbox
    #[arg(long)]
    no_text: bool,
}

fn format_parser() -> impl TypedValueParser<Value = Format> {
    let names = PossibleValuesParser::new(["ntfy", "slack", "json"]);
    names.try_map(|name: String| Format::from_name(&name).ok_or("give ntfy, slack or json"))
}

/// Runs the command. A test in which a target fails exits with 1.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: NotifyArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = args.caller.local.node()?;
    let by = args.caller.by();
    let query = format!("?by={}", percent_encoded(&by));
    match args.verb.unwrap_or(Verb::List) {
        Verb::List => {
            let list = node.get(&format!("{PATH_NOTIFICATIONS}{query}")).await;
            print(&list?, out, show_list);
        }
        Verb::Add(AddArgs { url, command, format, link, no_text }) => {
            let request = AddRequest { by, url, command, format, link, no_text };
            let added = node.post(PATH_NOTIFICATIONS, &request).await;
            print(&added?, out, show_added);
        }
        Verb::Remove { id } => {
            let path = format!("{PATH_NOTIFICATIONS}/{}{query}", percent_encoded(&id));
            let done: Done = node.delete(&path).await?;
            print(&done, out, |done, out| out.line(&done.message));
        }
        Verb::Test { id } => {
            let report = node.post(PATH_NOTIFICATION_TEST, &TestRequest { by, id }).await;
            let report: TestReport = report?;
            print(&report, out, show_report);
            let results = report.results;
            if results.is_empty() || results.iter().any(|result| result.error.is_some()) {
                return Ok(Exit::Failed);
            }
        }
        Verb::Desktop { state } => {
            let desktop = node.post(PATH_DESKTOP, &DesktopRequest { by, on: state == "on" }).await;
            print(&desktop?, out, show_desktop);
        }
    }
    Ok(Exit::Done)
}

/// Prints an answer: as JSON, or with `show`.
fn print<T: serde::Serialize>(answer: &T, out: &mut Out, show: impl FnOnce(&T, &mut Out)) {
    if out.is_json() {
        out.value(answer);
    } else {
        show(answer, out);
    }
}

fn show_list(list: &TargetList, out: &mut Out) {
    if list.targets.is_empty() {
        out.line("No webhooks or commands.");
        out.hint("add one with `nexus notify add URL`");
    } else {
        let row = |target: &TargetView| {
            let kind = target.format.map_or("command", Format::as_str);
            let kind = if target.no_text { format!("{kind}, no text") } else { kind.to_owned() };
            let result = target.last_attempt.as_ref().map_or_else(|| "-".to_owned(), attempt_text);
            let TargetView { id, address, machine, link, .. } = target.clone();
            vec![id, address, machine, kind, link, result]
        };
        let header = ["ID", "TARGET", "MACHINE", "FORMAT", "LINKS TO", "LAST RESULT"];
        out.wrapped_table(&header, list.targets.iter().map(row).collect());
    }
    show_desktop(&list.desktop, out);
}

fn attempt_text(attempt: &AttemptView) -> String {
    let machine = &attempt.machine;
    let at = age_cell(&attempt.at);
    match &attempt.error {
        Some(error) => format!("failed on {machine} ({at}): {error}"),
        None => format!("sent by {machine} ({at})"),
    }
}

fn show_desktop(desktop: &DesktopView, out: &mut Out) {
    let name = desktop.person.caller_kind().person().unwrap_or(&desktop.person);
    out.line(&match desktop.state {
        DesktopState::On => format!("Desktop notifications are on for {name}."),
        DesktopState::Off => "Desktop notifications are off.".to_owned(),
        DesktopState::Unavailable => {
            "Desktop notifications are unavailable: the node has found no desktop.".to_owned()
        }
    });
    if let Some(attempt) = desktop.last_attempt.as_ref().filter(|it| it.error.is_some()) {
        out.warning(&format!("the last one {}", attempt_text(attempt)));
    }
}

fn show_added(added: &AddedTarget, out: &mut Out) {
    let TargetView { id, address, format, link, no_text, .. } = &added.target;
    match format {
        Some(format) => out.line(&format!("Added {id}: {address} (format {}).", format.as_str())),
        None => out.line(&format!("Added {id}: {address} (runs on this machine only).")),
    }
    let contents = if *no_text {
        "its kind and a link to the Inbox, without names or titles"
    } else {
        "its kind, the name of the agent or person, its title or first line, and a link. It never \
         gets a command to approve or a diff. To send no names or titles, add it with --no-text"
    };
    out.paragraph(&format!("For each new Inbox item, {address} gets {contents}."), 0);
    if format.is_some() {
        let storage = "Only your machines can read this URL and send to it.";
        out.paragraph(storage, 0);
    }
    let links = match added.link_source {
        LinkSource::Given => format!("Links open {link}."),
        LinkSource::Phone => format!("Links open {link}, which your phone uses for this machine."),
        LinkSource::Local => format!(
            "Links open {link}, the local address of this machine. For a phone, sign in with \
             `nexus open --phone` and add the target again, or use --link."
        ),
    };
    out.paragraph(&links, 0);
    out.hint(&format!("try it with `nexus notify test {id}`"));
}

fn show_report(report: &TestReport, out: &mut Out) {
    if report.results.is_empty() {
        out.line("Nothing was sent: you have no webhook, command or desktop.");
        out.hint("add one with `nexus notify add URL`");
    }
    for result in &report.results {
        let id = &result.id;
        let address = &result.address;
        let target = if id == address { id.clone() } else { format!("{id} ({address})") };
        match &result.error {
            Some(error) => out.line(&format!("Failed to send to {target}: {error}")),
            None => out.line(&format!("Sent to {target}.")),
        }
    }
}
