//! `nexus invite`: creates, lists and revokes the codes that let machines join.

use nexus_contract::http::{
    ClusterView, Done, InviteList, InviteRequest, InviteState, InviteView, MemberState, NewInvite,
    PATH_CLUSTER, PATH_INVITES, ReusableView, Role,
};
use nexus_node_config::value::{seconds, whole_number};
use nexus_node_format::join_names;
use nexus_node_format::time::local_text;
use nexus_rt::boxed;

use crate::out::{Out, age_cell, date_cell};
use crate::{Exit, Failure, LocalArgs, prompt};

const AFTER_HELP: &str = "\
The first invite opens this machine to the LAN: the node listens on UDP port 5689 and announces
itself by multicast DNS. Until another machine has joined, `nexus machine lan off` undoes that.

Without --mine, no machine gets access to the agents of another. On a terminal, nexus asks whether
the new machine is yours.

A write needs a majority of the voters. nexus chooses which machines are voters.

Examples:
  nexus invite --mine           invite a machine of your own
  nexus invite --voter          invite a machine that is usually online
  nexus invite --ttl 15m        create a code that expires in 15 minutes
  nexus invite --reusable       create one code for workers that come and go
  nexus invite list             show the invites, and who used them
  nexus invite revoke k3f9qa    revoke a code";

/// The security model, in the words with which the manual's page on security begins.
const RULES_FOR_COLLEAGUES: &str = "Between you and its owner, these rules apply:
  1. You act only from your own machines.
  2. Your direct messages and webhooks can be read only on the machines of the people concerned;
     rooms, meetings, tasks and documents are shared.
  3. Another person's work needs your yes before it spends your tokens or lands in your repository.
  4. A grant reaches only what it names.";

/// Arguments of `nexus invite`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub struct InviteArgs {
    #[command(subcommand)]
    verb: Option<InviteVerb>,
    /// Invite a machine of your own: it and your other machines may use each other's agents, and
    /// so run any command as you. Implies --voter, unless you choose another role
    #[arg(long)]
    mine: bool,
    /// Let the machine become a voter as soon as it has caught up, instead of after ten minutes.
    /// Voters confirm writes: a cluster of up to two machines has one, a larger cluster has three
    #[arg(long, conflicts_with = "learner")]
    voter: bool,
    /// Keep a copy of the data on the machine, but never make it a voter
    #[arg(long)]
    learner: bool,
    /// Choose the role by name. `witness` is another name for `voter`: use it for a small,
    /// always-on third machine
    #[arg(long, value_enum, ignore_case = true, conflicts_with_all = ["voter", "learner"])]
    role: Option<RoleArg>,
    /// Let the code expire after this time, such as 15m, 2h or 30d [default: 1h, or 7d with
    /// --reusable]
    #[arg(long, visible_alias = "for", value_parser = seconds, allow_negative_numbers = true)]
    ttl: Option<u64>,
    /// Let many machines join with the code, as temporary workers: they keep a copy of the data,
    /// never become voters, cannot invite, and are removed when they stay offline
    #[arg(long, conflicts_with_all = ["mine", "voter", "role"])]
    reusable: bool,
    /// With --reusable: allow at most this many joins
    #[arg(long, value_name = "N", requires = "reusable")]
    #[arg(value_parser = whole_number, allow_negative_numbers = true)]
    uses: Option<u64>,
    /// With --reusable: remove a machine that has been offline for this time [default: 1h]
    #[arg(long, value_name = "TIME", requires = "reusable")]
    #[arg(value_parser = seconds, allow_negative_numbers = true)]
    remove_after: Option<u64>,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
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
    /// List the invites, and the machines that joined with them
    List(LocalArgs),
    /// Revoke an invite code. Machines that have joined with it stay in the cluster
    Revoke(RevokeArgs),
}

#[derive(Debug, clap::Args)]
struct RevokeArgs {
    /// The invite's id, as `nexus invite list` shows it
    id: String,
    #[command(flatten)]
    local: LocalArgs,
}

/// Creates, lists or revokes invite codes.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: InviteArgs, out: &mut Out) -> Result<Exit, Failure> {
    match args.verb {
        None => create(&args, out).await,
        Some(InviteVerb::List(local)) => list(&local, out).await,
        Some(InviteVerb::Revoke(args)) => revoke(&args, out).await,
    }
}

async fn create(args: &InviteArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = args.local.node()?;
    let mut mine = args.mine;
    if !mine && !args.reusable && prompt::is_interactive(out) {
        // Fails before the question if no node runs.
        node.get::<ClusterView>(PATH_CLUSTER).await?;
        out.note("Your own machines can use each other's agents, and so run any command as you.");
        mine = prompt::confirm("Is the new machine yours?", false, out)?;
    }
    let role = match args.role {
        Some(RoleArg::Voter | RoleArg::Witness) => Some(Role::Voter),
        Some(RoleArg::Learner) => Some(Role::Learner),
        None if args.learner => Some(Role::Learner),
        None if args.voter || mine => Some(Role::Voter),
        None => None,
    };
    let request = InviteRequest {
        role,
        ttl_seconds: args.ttl,
        mine,
        reusable: args.reusable,
        uses: args.uses,
        remove_after_seconds: args.remove_after,
    };
    let made: NewInvite = node.post(PATH_INVITES, &request).await?;
    if (mine && !made.mine) || (args.reusable && made.reusable.is_none()) {
        // The code is never shown, so the invite is harmless even if it stays open.
        node.delete::<Done>(&format!("{PATH_INVITES}/{}", made.id)).await.ok();
        let flag = if mine { "--mine" } else { "--reusable" };
        let text =
            format!("the running node is too old for {flag}: run `nexus restart`, then try again");
        return Err(anyhow::anyhow!(text).into());
    }
    // The code exists, and works even if this request fails.
    if let Ok(view) = node.get::<ClusterView>(PATH_CLUSTER).await {
        signer_warning(&view).inspect(|warning| out.warning(warning));
    }
    for warning in &made.warnings {
        out.warning(warning);
    }
    if out.is_json() {
        out.value(&made);
    } else if let Some(reusable) = made.reusable {
        show_reusable(&made, reusable, out);
    } else {
        show(&made, matches!(args.role, Some(RoleArg::Witness)), out);
    }
    Ok(Exit::Done)
}

fn show(made: &NewInvite, is_witness: bool, out: &mut Out) {
    let until = local_text(&made.expires_at);
    out.note(&format!("This invite code lets one machine join until {until}."));
    if matches!(made.role, Some(Role::Learner)) {
        out.note("The new machine keeps a copy of the data, and never counts toward the majority.");
    }
    out.note(&format!("This machine is reachable at {}.", made.addresses.join(", ")));
    if made.mine {
        out.note(
            "The new machine acts as you, and can read your direct messages and webhooks. If it \
             joins with --mine, it and your other machines grant each other the steer permission. \
             Keep this code as secret as a password.",
        );
    } else if !is_witness {
        out.note(RULES_FOR_COLLEAGUES);
        out.note("Every machine can also read the added repositories.");
    }
    if is_witness {
        out.note("A witness joins like any other machine. Keep it switched on.");
    }
    if let Some(line) = &made.line {
        out.note("\nOn a machine without nexus, paste this. It downloads nexus from here:\n");
        out.line(&format!("  {line}"));
    }
    if !made.platforms.is_empty() {
        let platforms: Vec<&str> = made.platforms.iter().map(String::as_str).collect();
        out.note(&format!("\nThe download is available for {}.", join_names(&platforms, "and")));
    }
    out.note("\nOn a machine that has nexus:\n");
    out.line(&format!("  {}\n", made.join_command.as_ref().unwrap_or(&made.seed_command)));
    out.hint(&format!(
        "`nexus invite list` shows who joined, and `nexus invite revoke {}` revokes the code",
        made.id
    ));
}

fn show_reusable(made: &NewInvite, reusable: ReusableView, out: &mut Out) {
    let machines = match reusable.uses_max {
        None => "any number of machines".to_owned(),
        Some(1) => "one machine".to_owned(),
        Some(uses_max) => format!("up to {uses_max} machines"),
    };
    out.note(&format!(
        "This invite code lets {machines} join until {}. Each gets a copy of the cluster's data, \
         and your machines run the code that it writes for tasks, so keep the invite as secret as \
         a password. A machine is removed after {} offline.",
        local_text(&made.expires_at),
        duration_text(reusable.remove_after_seconds)
    ));
    out.note("\nStart `nexus up` with these variables:\n");
    out.line(&format!("  NEXUS_JOIN={}", made.code));
    out.line(&format!("  NEXUS_SEEDS={}", made.addresses.join(",")));
    out.hint(&format!(
        "`nexus invite list` shows who joined, and `nexus invite revoke {}` revokes the code",
        made.id
    ));
}

/// Formats a duration as flags take it, in the largest unit that divides it.
fn duration_text(seconds: u64) -> String {
    let mut units = [(86_400, 'd'), (3_600, 'h'), (60, 'm')].into_iter();
    let (size, unit) = units.find(|(size, _)| seconds.is_multiple_of(*size)).unwrap_or((1, 's'));
    format!("{}{unit}", seconds / size)
}

/// Returns a warning if no online member holds the key that admits machines.
fn signer_warning(view: &ClusterView) -> Option<String> {
    if view.members.is_empty() || (view.signers.is_empty() && view.founder.is_some()) {
        return None;
    }
    if view.signers.is_empty() {
        return Some(
            "no machine can admit new ones, because all that held authority.key were removed: put \
             your copies of authority.key and authority.crt into the data folder of a machine and \
             restart its node, unless you have already done so"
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
            "the code works once {} is back online: no other machine can admit new ones",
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
        out.line("No invites.");
        out.hint("to add a machine, run `nexus invite`");
        return Ok(Exit::Done);
    }
    let rows = list.invites.iter().map(row).collect();
    out.table(&["ID", "STATE", "ROLE", "CREATED", "EXPIRES", "JOINED"], rows);
    Ok(Exit::Done)
}

fn row(invite: &InviteView) -> Vec<String> {
    let state = match invite.state {
        InviteState::Open => "open",
        InviteState::Used => "used",
        InviteState::Expired => "expired",
        InviteState::Withdrawn => "revoked",
        InviteState::Burned => "closed: wrong secrets",
    };
    let state = match invite.reusable {
        Some(ReusableView { uses, uses_max: Some(max), .. }) => {
            format!("{state} (uses: {uses} of {max})")
        }
        Some(ReusableView { uses, .. }) => format!("{state} (uses: {uses})"),
        None => state.to_owned(),
    };
    let role = match invite.role {
        Some(_) if invite.reusable.is_some() => "temporary",
        Some(Role::Voter) => "voter",
        Some(Role::Learner) => "learner",
        None => "auto",
    };
    vec![
        invite.id.clone(),
        state,
        role.to_owned(),
        age_cell(&invite.created_at),
        date_cell(&invite.expires_at),
        invite.joined.clone().unwrap_or_else(|| "-".to_owned()),
    ]
}

async fn revoke(args: &RevokeArgs, out: &mut Out) -> Result<Exit, Failure> {
    let is_id = |character: char| character.is_ascii_alphanumeric();
    if args.id.is_empty() || !args.id.chars().all(is_id) {
        let id = &args.id;
        let text = format!("invalid invite id {id:?}: copy it from `nexus invite list`");
        return Err(Failure::Usage(text));
    }
    let done: Done = args.local.node()?.delete(&format!("{PATH_INVITES}/{}", args.id)).await?;
    if out.is_json() {
        out.value(&done);
    } else {
        out.line(&done.message);
    }
    Ok(Exit::Done)
}
