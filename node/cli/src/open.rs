//! `nexus open`: opens the web UI, and lists and revokes its sessions.

use std::process::{Command, Stdio};

use anyhow::Context as _;
use nexus_adapter::ClientError;
use nexus_contract::browsers::{
    BrowserLink, BrowserList, BrowserRequest, PATH_BROWSERS, PhoneHostKind,
};
use nexus_contract::http::Done;
use nexus_rt::boxed;
use qrcode::QrCode;
use qrcode::render::unicode::Dense1x2;

use crate::out::{Out, age_cell, date_cell};
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, prompt, service, status};

const AFTER_HELP: &str = "\
The login link works once, within ten minutes. The browser stays signed in for 30 days, and can do
everything that you can: start agents, grant permissions and invite machines. Phones cannot grant
or invite. If the node is stopped, it is started first.

Phones warn once about the certificate. To avoid that, put a certificate that they trust and its
key into the data folder, as phone.crt and phone.key.

Examples:
  nexus open                            sign in under your account's name
  nexus open --as anna                  sign in as anna
  nexus open --phone                    show a QR code for your phone
  nexus open --phone --host mdns        keep working when this machine's address changes
  nexus open --phone --host tailscale0  connect through a VPN
  nexus open list                       list the browsers that are signed in
  nexus open revoke 1f3a09c2            sign one out, with its phones and invites";

/// Arguments of `nexus open`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub struct OpenArgs {
    #[command(subcommand)]
    verb: Option<OpenVerb>,
    /// Print the login link without opening a browser
    #[arg(long)]
    print: bool,
    /// Show a QR code for a phone, and serve the web UI on the local network over HTTPS until the
    /// last phone is signed out
    #[arg(long, conflicts_with = "print")]
    phone: bool,
    /// Let the phone connect to this address, full host name or VPN interface; `mdns` is a .local
    /// name that nexus announces [default: this machine's address on the local network]
    #[arg(long, requires = "phone")]
    host: Option<String>,
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum OpenVerb {
    /// List the browsers that are signed in to this machine
    List(LocalArgs),
    /// Sign a browser out, and revoke the phones, login links and invites that it created
    Revoke(RevokeArgs),
}

#[derive(Debug, clap::Args)]
struct RevokeArgs {
    /// Id of the browser, from `nexus open list`
    id: String,
    #[command(flatten)]
    local: LocalArgs,
}

/// Opens the web UI, or manages its sessions.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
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
    start_if_stopped(&args.local, out).await?;
    let request = BrowserRequest {
        person: args.person.id(&args.local),
        phone: args.phone,
        host: args.host.clone(),
    };
    let link: BrowserLink = match args.local.node()?.post(PATH_BROWSERS, &request).await {
        Err(ClientError::NotReachable { is_stopped: true, .. }) => {
            return Err(status::unreachable_error(&args.local)?.into());
        }
        result => result?,
    };
    if out.is_json() {
        out.value(&link);
        return Ok(Exit::Done);
    }
    if args.phone {
        return show_qr_code(&link, &args.person.name(&args.local), out);
    }
    let is_opened =
        !args.print && nexus_node_config::has_display() && open::that_detached(&link.url).is_ok();
    if is_opened {
        out.note("Opening the web UI. If no browser appears, open this link:");
    } else if !args.print {
        out.note("Open this link in a browser on this machine:");
    }
    out.line(&link.url);
    if !args.print {
        out.note(&format!(
            "The link signs you in as {}, and works once.",
            args.person.name(&args.local)
        ));
    }
    Ok(Exit::Done)
}

/// Starts the data folder's node, as its service if it has one. Where nexus has never run, it
/// offers the setup, because a mistyped `--data` must not create a cluster.
async fn start_if_stopped(local: &LocalArgs, out: &mut Out) -> Result<(), Failure> {
    let folder = local.folder()?;
    if local.given_endpoint().is_some() || folder.holder().is_some() {
        return Ok(());
    }
    let (words, stdout) = if folder.path().exists() {
        out.note("nexus is not running. Starting it …");
        if service::start_if_installed(&folder).await? {
            return Ok(());
        }
        (["up", "--detach"], Stdio::null())
    } else if prompt::is_interactive(out)
        && prompt::confirm("nexus is not set up on this machine. Set it up now?", true, out)?
    {
        (["setup", "--no-open"], Stdio::inherit())
    } else {
        return Ok(());
    };
    let mut command =
        Command::new(std::env::current_exe().context("cannot find the nexus binary")?);
    command.args(words).arg("--data").arg(folder.path()).stdout(stdout);
    // A failed start prints its reason, and the request that follows finds no node.
    command.status().with_context(|| format!("cannot run nexus {}", words.join(" ")))?;
    Ok(())
}

/// Prints the link for a phone as a QR code.
fn show_qr_code(link: &BrowserLink, name: &str, out: &mut Out) -> Result<Exit, Failure> {
    let Some(certificate) = &link.certificate else {
        let text = "the node sent no certificate for the phone: see `nexus logs`";
        return Err(anyhow::anyhow!(text).into());
    };
    let code = QrCode::new(&link.url).map_err(|error| anyhow::anyhow!("{error}"))?;
    out.qr_code(&code.render::<Dense1x2>().build());
    out.line(&link.url);
    out.note(&format!(
        "Scan the QR code with a phone on the same network or VPN. The link signs you in as \
         {name}, and works once, within ten minutes."
    ));
    if !link.custom_certificate {
        out.note(
            "The phone warns once about the certificate, because your cluster issued it and not a \
             public authority. Choose \"Advanced\" or \"Show details\", then continue.",
        );
    }
    out.note(&format!(
        "To verify that it is this machine, compare the certificate's SHA-256 fingerprint:\n\
         {certificate}"
    ));
    for other in &link.other_hosts {
        let host = &other.host;
        out.hint(&match other.kind {
            PhoneHostKind::Lan => format!("to connect on the local network, use `--host {host}`"),
            PhoneHostKind::Mdns => {
                "to stay signed in when this machine's address changes, use `--host mdns`"
                    .to_owned()
            }
            PhoneHostKind::Vpn => {
                let vpn = other.interface.as_deref().unwrap_or("the VPN");
                format!("to connect through {vpn}, use `--host {host}`")
            }
        });
    }
    Ok(Exit::Done)
}

async fn list(local: &LocalArgs, out: &mut Out) -> Result<Exit, Failure> {
    let list: BrowserList = local.node()?.get(PATH_BROWSERS).await?;
    if out.is_json() {
        out.value(&list);
        return Ok(Exit::Done);
    }
    if list.browsers.is_empty() {
        out.line("No browser is signed in.");
        out.hint("sign in with `nexus open`");
        return Ok(Exit::Done);
    }
    let rows = list.browsers.into_iter().map(|browser| {
        let since = date_cell(&browser.since);
        let seen = age_cell(&browser.last_seen_at);
        vec![browser.id, browser.person, browser.device, since, seen]
    });
    out.table(&["ID", "PERSON", "BROWSER", "SINCE", "LAST SEEN"], rows.collect());
    Ok(Exit::Done)
}
