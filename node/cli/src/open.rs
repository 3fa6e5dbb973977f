//! `nexus open`: opens the web UI, and lists and revokes its sessions.

use nexus_contract::browsers::{BrowserLink, BrowserList, BrowserRequest, PATH_BROWSERS};
use nexus_contract::http::Done;
use nexus_node_format::time::local_text;
use qrcode::QrCode;
use qrcode::render::unicode::Dense1x2;

use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs};

const AFTER_HELP: &str = "\
The link works once, within ten minutes. The browser that opens it is signed in for 30 days and can
do what you can: start agents, grant permissions and invite machines. Phones cannot grant or invite.

Examples:
  nexus open                    as your account is called
  nexus open --as anna
  nexus open --phone            on your phone
  nexus open list               which browsers were let in here
  nexus open revoke 1f3a09c2    sign one out, with its phones and invites";

/// Arguments of `nexus open`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub struct OpenArgs {
    #[command(subcommand)]
    verb: Option<OpenVerb>,
    /// Only print the link
    #[arg(long)]
    print: bool,
    /// Show a code for a phone in the same network; the pages are then served there, too, over TLS,
    /// until the last phone is shut out
    #[arg(long, conflicts_with = "print")]
    phone: bool,
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the answer as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum OpenVerb {
    /// List the browsers that were let in on this machine
    List(LocalArgs),
    /// Sign a browser out, and revoke the phones, login links and invites that it created
    #[command(alias = "shut")]
    Revoke(RevokeArgs),
}

#[derive(Debug, clap::Args)]
struct RevokeArgs {
    /// The browser's id, as `nexus open list` shows it
    id: String,
    #[command(flatten)]
    local: LocalArgs,
}

/// Opens the web UI, or manages its sessions.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: OpenArgs, out: &mut Out) -> Result<Exit, Failure> {
    match &args.verb {
        None => open(&args, out).await,
        Some(OpenVerb::List(local)) => list(local, out).await,
        Some(OpenVerb::Revoke(revoke)) => {
            let is_id = |character: char| character.is_ascii_alphanumeric();
            if revoke.id.is_empty() || !revoke.id.chars().all(is_id) {
                let text = "a browser's id has only letters and digits: copy it from `nexus open \
                            list`";
                return Err(Failure::Usage(text.to_owned()));
            }
            let path = format!("{PATH_BROWSERS}/{}", revoke.id);
            let done: Done = revoke.local.node()?.delete(&path).await?;
            if out.is_json() {
                out.value(&done);
            } else {
                out.line(&done.message);
            }
            Ok(Exit::Done)
        }
    }
}

async fn open(args: &OpenArgs, out: &mut Out) -> Result<Exit, Failure> {
    let request = BrowserRequest { person: args.person.id(), phone: args.phone };
    let link: BrowserLink = args.local.node()?.post(PATH_BROWSERS, &request).await?;
    if out.is_json() {
        out.value(&link);
        return Ok(Exit::Done);
    }
    if args.phone {
        return show_qr_code(&link, &args.person, out);
    }
    let is_opened =
        !args.print && nexus_node_config::has_display() && open::that_detached(&link.url).is_ok();
    if is_opened {
        out.note("A browser opens this page. If none does, open it yourself:");
    } else if !args.print {
        out.note("Open this in a browser on this machine:");
    }
    out.line(&link.url);
    if !args.print {
        out.note(&format!("You are {} there; the link works once.", args.person.name()));
    }
    Ok(Exit::Done)
}

/// Prints the link for a phone as a QR code.
fn show_qr_code(link: &BrowserLink, person: &PersonArgs, out: &mut Out) -> Result<Exit, Failure> {
    let Some(certificate) = &link.certificate else {
        let text = "the node runs an older nexus, which does not serve phones: nexus restart";
        return Err(anyhow::anyhow!(text).into());
    };
    let code = QrCode::new(&link.url).map_err(|error| anyhow::anyhow!("{error}"))?;
    out.qr_code(&code.render::<Dense1x2>().build());
    out.line(&link.url);
    out.note(&format!(
        "Photograph the code with a phone in the same network. You are {} there; the link works \
         once, within ten minutes.\n\
         The phone will warn once that it does not know this machine, since your cluster vouches \
         for it and no public authority: choose \"Advanced\" or \"Show details\", then go on.\n\
         To be sure that it is this machine, compare the certificate's SHA-256 fingerprint:\n\
         {certificate}",
        person.name()
    ));
    Ok(Exit::Done)
}

async fn list(local: &LocalArgs, out: &mut Out) -> Result<Exit, Failure> {
    let list: BrowserList = local.node()?.get(PATH_BROWSERS).await?;
    if out.is_json() {
        out.value(&list);
        return Ok(Exit::Done);
    }
    if list.browsers.is_empty() {
        out.line("no browser was let in");
        out.hint("let one in: nexus open");
        return Ok(Exit::Done);
    }
    let rows = list.browsers.into_iter().map(|browser| {
        let (since, seen) = (local_text(&browser.since), local_text(&browser.last_seen_at));
        vec![browser.id, browser.person, browser.device, since, seen]
    });
    out.table(&["ID", "PERSON", "BROWSER", "SINCE", "SEEN"], rows.collect());
    Ok(Exit::Done)
}
