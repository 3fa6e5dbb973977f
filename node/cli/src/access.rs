//! `nexus access`: shows and changes what other machines may do on this one.

use nexus_rt::boxed;

use crate::agents::{audit, overview, permissions};
use crate::consent::{self, Request};
use crate::out::Out;
use crate::person::{CallerArgs, PersonArgs};
use crate::{Exit, Failure, LocalArgs, profile};

const AFTER_HELP: &str = "\
Another machine needs a permission to see or control the agents of this one. Another person needs
your consent to run tasks, settings or commits here, or to push with your credentials. Your own
machines need no consent, and neither does a machine with the `steer` permission.

Examples:
  nexus access                          List all that each other machine may do here
  nexus access allow laptop steer       Let the machine laptop control this machine's agents
  nexus access allow ci read,send --folder /srv/shop --for 7d
  nexus access consent                  Show the requests for consent, with their changes
  nexus access consent task-12-1        Consent to one change
  nexus access trust ben                Never ask for consent to changes from ben
  nexus access deny ben                 Revoke all permissions and all consent";

/// Arguments of `nexus access`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub struct AccessArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List all that each other machine may do here
    #[command(alias = "ls")]
    List(LocalArgs),
    /// Grant permission to see or control this machine's agents
    #[command(alias = "grant")]
    Allow(permissions::AllowArgs),
    /// Revoke the permissions of a machine or person, and your consent to them
    #[command(alias = "revoke")]
    Deny(permissions::DenyArgs),
    /// Show the requests for consent, or consent to one
    Consent {
        /// The request's id
        id: Option<String>,
        /// Also consent to all later changes from the same people
        #[arg(long, requires = "id")]
        always: bool,
        #[command(flatten)]
        actor: Actor,
    },
    /// Decline a request for consent
    Decline {
        /// The request's id
        id: String,
        #[command(flatten)]
        actor: Actor,
    },
    /// Consent to all changes from a person or machine, who can then run commands as you
    Trust {
        #[command(flatten)]
        machines: consent::TrustArgs,
        #[command(flatten)]
        actor: Actor,
    },
    /// Let this machine run a profile that another machine wrote, until it is changed again
    TrustProfile {
        #[command(flatten)]
        target: profile::ProfileRef,
        #[command(flatten)]
        actor: Actor,
    },
    /// Show the audit log: the use of this machine's agents, approvals, and changes of settings
    Audit(audit::AuditArgs),
}

/// The acting person and their node.
#[derive(Debug, clap::Args)]
struct Actor {
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: AccessArgs, out: &mut Out) -> Result<Exit, Failure> {
    let json = args.json;
    let caller = |Actor { person, local }| CallerArgs { person, local, json };
    let (request, actor) = match args.verb.unwrap_or(Verb::List(args.local)) {
        Verb::List(local) => return overview::show(&local, out).await,
        Verb::Allow(grant) => return permissions::allow(grant, out).await,
        Verb::Deny(denial) => return permissions::deny(denial, out).await,
        Verb::Audit(wanted) => return audit::show(&wanted, out).await,
        Verb::TrustProfile { target, actor } => {
            return profile::trust(&caller(actor), &target, out).await;
        }
        Verb::Consent { id: None, actor, .. } => (Request::List, actor),
        Verb::Consent { id: Some(id), always, actor } => (Request::Give { id, always }, actor),
        Verb::Decline { id, actor } => (Request::Decline { id }, actor),
        Verb::Trust { machines, actor } => (Request::Always(machines), actor),
    };
    consent::send(request, &caller(actor), out).await
}
