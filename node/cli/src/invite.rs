//! `nexus invite`: creates, lists and revokes the codes that let machines join.

use nexus_contract::http::{
    ClusterView, Done, InviteList, InviteRequest, InviteState, InviteView, MemberState, NewInvite,
    PATH_CLUSTER, PATH_INVITES, Role,
};
use nexus_node_config::value::seconds;
use nexus_node_format::join_names;
use nexus_node_format::time::local_text;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, prompt};

const AFTER_HELP: &str = "\
The first invite opens this machine to the LAN: the node then listens on UDP port 5689 and
announces itself by multicast DNS. `nexus lan off` undoes that, until another machine has joined.

Examples:
  nexus invite --mine           a machine of your own
  nexus invite --voter          for a machine that should vote as soon as it can
  nexus invite --ttl 15m        a code that works for 15 minutes
  nexus invite list
  nexus invite withdraw k3f9qa";

/// Arguments of `nexus invite`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub struct InviteArgs {
    #[command(subcommand)]
    verb: Option<InviteVerb>,
    /// Invite a machine of your own: it and your other machines may use each other's agents, and
    /// so run any command as you
    #[arg(long)]
    mine: bool,
    /// Let the machine vote once it has caught up, if the cluster needs a voter (one voter for one
    /// or two machines, three from three machines on)
    #[arg(long, conflicts_with = "learner")]
    voter: bool,
    /// Let the machine hold a copy, but never vote
    #[arg(long)]
    learner: bool,
    /// The same as a word. A witness is a small machine that is always on and has nothing to do but
    /// vote
    #[arg(long, value_enum, ignore_case = true, conflicts_with_all = ["voter", "learner"])]
    role: Option<RoleArg>,
    /// How long the code works: a number followed by s, m, h or d
    #[arg(long, default_value = "1h", value_parser = seconds, allow_negative_numbers = true)]
    ttl: u64,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the answer as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

/// The values of `--role`.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum RoleArg {
    Voter,
    Learner,
    Witness,
}

#[derive(Debug, clap::Subcommand)]
enum InviteVerb {
    /// List the codes by id, with their state and who joined with them
    List(LocalArgs),
    /// Revoke a code
    Withdraw(WithdrawArgs),
}

#[derive(Debug, clap::Args)]
struct WithdrawArgs {
    /// The code's id, as `nexus invite list` shows it
    id: String,
    #[command(flatten)]
    local: LocalArgs,
}

/// Creates, lists or revokes invite codes.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: InviteArgs, out: &mut Out) -> Result<Exit, Failure> {
    match args.verb {
        None => create(&args, out).await,
        Some(InviteVerb::List(local)) => list(&local, out).await,
        Some(InviteVerb::Withdraw(args)) => withdraw(&args, out).await,
    }
}

async fn create(args: &InviteArgs, out: &mut Out) -> Result<Exit, Failure> {
    let role = match args.role {
        Some(RoleArg::Voter | RoleArg::Witness) => Some(Role::Voter),
        Some(RoleArg::Learner) => Some(Role::Learner),
        None if args.voter => Some(Role::Voter),
        None if args.learner => Some(Role::Learner),
        None => None,
    };
    let node = args.local.node()?;
    let mut mine = args.mine;
    if !mine && prompt::is_interactive(out) {
        // Fails before the question if no node runs.
        node.get::<ClusterView>(PATH_CLUSTER).await?;
        out.note("Your own machines can use each other's agents, and so run any command as you.");
        mine = prompt::confirm("Is the new machine yours?", false, out)?;
    }
    let request = InviteRequest { role, ttl_seconds: Some(args.ttl), mine };
    let made: NewInvite = node.post(PATH_INVITES, &request).await?;
    if mine && !made.mine {
        // The code is never shown, so the invite is harmless even if it stays open.
        node.delete::<Done>(&format!("{PATH_INVITES}/{}", made.id)).await.ok();
        let text = "the running node is too old for --mine: run `nexus restart`, then try again";
        return Err(anyhow::anyhow!(text).into());
    }
    // The code exists, and works even if this request fails.
    if let Ok(view) = node.get::<ClusterView>(PATH_CLUSTER).await {
        signer_warning(&view).inspect(|warning| out.warning(warning));
    }
    if out.is_json() {
        out.value(&made);
    } else {
        show(&made, matches!(args.role, Some(RoleArg::Witness)), out);
    }
    Ok(Exit::Done)
}

fn show(made: &NewInvite, is_witness: bool, out: &mut Out) {
    let reached = made.addresses.join(", ");
    out.note(&format!(
        "This node can be reached at {reached}. The code lets one machine join, until {}. That \
         machine {}.",
        local_text(&made.expires_at),
        role_text(made.role)
    ));
    if made.mine {
        out.note(
            "If it joins with --mine, it and your other machines grant each other the steer \
             permission. Keep this code as secret as a password.",
        );
    }
    if is_witness {
        out.note("A witness is a voter like any other, on a machine that is always on.");
    }
    if let Some(line) = &made.line {
        out.note("\nOn a machine without nexus, paste this; it fetches the program from here:\n");
        out.line(&format!("  {line}"));
    }
    out.note("\nOn a machine that has nexus:\n");
    out.line(&format!("  {}", made.command));
    out.note("\nIf that does not find this node (some networks carry no multicast):\n");
    out.line(&format!("  {}", made.seed_command));
    out.note(
        "\nIn a source checkout, type `ops/up` instead of `nexus up`. If a node already runs \
         there, stop it\nfirst (`nexus down`, or Ctrl-C). If it was alone and has no messages, its \
         data is set aside\nautomatically; otherwise add --discard.",
    );
    out.hint(&format!(
        "to see who joined: nexus invite list; to revoke the code: nexus invite withdraw {}",
        made.id
    ));
}

/// Returns a warning if no online member holds the key that admits machines.
fn signer_warning(view: &ClusterView) -> Option<String> {
    if view.members.is_empty() || (view.signers.is_empty() && view.founder.is_some()) {
        return None;
    }
    if view.signers.is_empty() {
        return Some(
            "no known member can sign a certificate for the machine: those that held authority.key \
             were removed; unless you have done so already, put the copies of authority.key and \
             authority.crt into the data folder of a member and restart it"
                .to_owned(),
        );
    }
    let is_up = |name: &&String| {
        view.members.iter().any(|it| it.name == **name && it.state == MemberState::Up)
    };
    let nobody = view.signers.iter().all(|name| !is_up(&name));
    nobody.then(|| {
        let names: Vec<&str> = view.signers.iter().map(String::as_str).collect();
        format!(
            "the code works once {} is back: nobody else can let machines join",
            join_names(&names, "or")
        )
    })
}

async fn list(local: &LocalArgs, out: &mut Out) -> Result<Exit, Failure> {
    let list: InviteList = local.node()?.get(PATH_INVITES).await?;
    if out.is_json() {
        out.value(&list);
        return Ok(Exit::Done);
    }
    if list.invites.is_empty() {
        out.line("no invites");
        out.hint("make one: nexus invite --voter");
        return Ok(Exit::Done);
    }
    let rows = list.invites.iter().map(row).collect();
    out.table(&["ID", "STATE", "ROLE", "MADE", "ENDS", "JOINED"], rows);
    Ok(Exit::Done)
}

fn row(invite: &InviteView) -> Vec<String> {
    let state = match invite.state {
        InviteState::Open => "open",
        InviteState::Used => "used",
        InviteState::Expired => "expired",
        InviteState::Withdrawn => "withdrawn",
        InviteState::Burned => "closed: wrong secrets",
    };
    let role = match invite.role {
        Some(Role::Voter) => "voter",
        Some(Role::Learner) => "learner",
        None => "auto",
    };
    vec![
        invite.id.clone(),
        state.to_owned(),
        role.to_owned(),
        local_text(&invite.created_at),
        local_text(&invite.expires_at),
        invite.joined.clone().unwrap_or_else(|| "-".to_owned()),
    ]
}

async fn withdraw(args: &WithdrawArgs, out: &mut Out) -> Result<Exit, Failure> {
    let is_id = |character: char| character.is_ascii_alphanumeric();
    if args.id.is_empty() || !args.id.chars().all(is_id) {
        return Err(Failure::Usage(
            "an invite id has only letters and digits: copy it from `nexus invite list`".to_owned(),
        ));
    }
    let done: Done = args.local.node()?.delete(&format!("{PATH_INVITES}/{}", args.id)).await?;
    if out.is_json() {
        out.value(&done);
    } else {
        out.line(&done.message);
    }
    Ok(Exit::Done)
}

fn role_text(role: Option<Role>) -> &'static str {
    match role {
        Some(Role::Voter) => "votes once it has caught up, if the cluster needs a voter",
        Some(Role::Learner) => "holds a copy, and never votes",
        None => "votes once it has been steady for ten minutes, if the cluster needs a voter",
    }
}
