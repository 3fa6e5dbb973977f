//! The Machines page: the cluster's health, its members, invites, agent tokens, and signing in a
//! phone.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::http::{
    ClusterView, InviteRequest, InviteState, InviteView, MemberState, MemberView, NewInvite, Role,
};
use nexus_domain::conversations;
use nexus_domain::people::is_person;
use nexus_node_admin::members::{self, Removal};
use nexus_node_admin::{invites, status};
use nexus_node_core::agent_tokens;
use nexus_node_core::errors::read_failed;
use nexus_node_format::health::{HealthLevel, other_warnings, summary, waits_for_last_machine};
use nexus_node_format::versions;

use super::{offline, phone, tokens};
use crate::address::Form;
use crate::machine_list::{self, Machine};
use crate::pages::{self, Outcome};
use crate::reasons;
use crate::strings::{layout, more as strings};
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

const PATH: &str = "/machines";

/// `/machines`
pub(super) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let node = visit.node();
    let (cluster, invites, token_list) = tokio::join!(
        Box::pin(status::view(&node.context)),
        Box::pin(invites::list(&node.cluster)),
        Box::pin(nexus_node_admin::tokens::list(&node.context, false)),
    );
    let token_list = token_list?;
    let mut invites = invites?.invites;
    invites.retain(|invite| invite.state == InviteState::Open);
    let (tone, headline) = health(&cluster);
    let may_grant = visit.check_may_grant().is_ok();
    let body = html! {
        div.stack #health {
            (ui::callout(tone, &html! {
                p { b { (headline) } }
                @if tone == Tone::Danger { p { (reasons::render(&summary(&cluster).1)) } }
                @else { (offline::summary(&cluster)) }
            }))
            @if cluster.outage.is_some() { (outage(&cluster, node.context.outbox.is_on())) }
            @for warning in other_warnings(&cluster) {
                (ui::callout(Tone::Attention, &reasons::render(warning)))
            }
        }
        ul.rows.boxed #machines { @for member in &cluster.members { (row(member, &cluster)) } }
        (work(visit)?)
        (offline::section(&cluster))
        @if !invites.is_empty() {
            section.section #invites {
                h2 { (strings::open_invites()) }
                ul.rows.boxed { @for invite in &invites { (invite_row(invite)) } }
            }
        }
        (tokens::section(&token_list.tokens, PATH))
        @if may_grant {
            (ui::dialog("invite", strings::add_machine(), &invite_form()))
            (ui::dialog("phone", strings::add_phone(), &phone::form(visit)))
        } @else {
            p.muted.small { (strings::phone_cannot_invite()) }
        }
    };
    let actions = html! {
        @if may_grant {
            button.desktop-only type="button" popovertarget="phone" {
                (ui::icon(lucide::LuSmartphone)) (strings::add_phone())
            }
            button.icon-button.phone-only type="button" popovertarget="phone"
                aria-label=(strings::add_phone()) { (ui::icon(lucide::LuSmartphone)) }
            button.primary type="button" popovertarget="invite" data-key="c" {
                (ui::icon(lucide::LuPlus)) (strings::add_machine())
            }
        }
    };
    Ok(View::new(layout::machines(), body).actions(actions))
}

/// Renders the tasks and the open agents of each machine that has any.
fn work(visit: &Visit<'_>) -> Result<Markup, ApiError> {
    let peers =
        visit.node().cluster.read_local(|view| conversations::peers(view, None, usize::MAX));
    let mut agents = peers.map_err(read_failed)?;
    agents.retain(|row| !is_person(&row.id));
    agents.sort_by(|one, other| one.name.cmp(&other.name));
    let mut rows = Vec::new();
    for Machine { member, tasks } in machine_list::load(visit) {
        let is_up = member.state == nexus_raft::MemberState::Up;
        let own: Vec<_> = agents.iter().filter(|row| is_up && row.home == member.id).collect();
        if !own.is_empty() || !tasks.is_empty() {
            rows.push(html! {
                dt { (ui::text(&member.name)) }
                dd {
                    @for task in &tasks { (machine_list::task_link(task)) }
                    @for agent in own { (ui::name(&agent.id, &agent.name)) }
                }
            });
        }
    }
    Ok(html! {
        @if !rows.is_empty() {
            section.section #machine-work {
                h2 { (strings::machine_work()) }
                dl.facts { @for row in rows { (row) } }
            }
        }
    })
}

/// Renders the effects of blocked writes. It translates [`ClusterView::outage`].
fn outage(cluster: &ClusterView, has_outbox: bool) -> Markup {
    let is_pair = cluster.members.len() == 2;
    html! {
        section.section #outage {
            h2 { (strings::outage_works()) }
            ul {
                li { (strings::outage_reads()) }
                @if has_outbox { li { (strings::outage_local_messages()) } }
                @if is_pair { li { (strings::outage_confined_tasks()) } }
                @else { li { (strings::outage_own_tasks()) } }
            }
            h2 { (strings::outage_waits()) }
            ul {
                li { (strings::outage_other_tasks()) }
                @if has_outbox {
                    li { (strings::outage_other_messages()) }
                    li { (strings::outage_actions()) }
                }
            }
            h2 { (strings::outage_advice()) }
            ul {
                li { (strings::outage_wake()) }
                li { (strings::outage_vpn()) }
                @if waits_for_last_machine(cluster) { li { (strings::outage_last_machine()) } }
                li { (strings::outage_recover()) " " code { "nexus recover --help" } }
                @if is_pair && cluster.away.is_none() {
                    li { (ui::sentence(strings::outage_trip())) }
                }
            }
        }
    }
}

/// Returns the cluster's health in one line.
pub(super) fn health(cluster: &ClusterView) -> (Tone, String) {
    let count = cluster.members.len();
    let online = cluster.members.iter().filter(|member| member.state == MemberState::Up).count();
    let machines = if online == count {
        strings::all_online(count)
    } else {
        strings::online_of(online, count)
    };
    match summary(cluster).0 {
        HealthLevel::Good => (Tone::Success, machines),
        HealthLevel::Fair => (Tone::Attention, machines),
        HealthLevel::Bad => (Tone::Danger, strings::writes_blocked().to_owned()),
    }
}

fn row(member: &MemberView, cluster: &ClusterView) -> Markup {
    let newest = versions::newest(cluster.members.iter().map(|member| member.version.as_str()));
    let is_older = !member.version.is_empty()
        && newest.is_some_and(|newest| versions::is_newer(newest, &member.version));
    let (tone, state) = match member.state {
        MemberState::Up => (Tone::Success, strings::online()),
        MemberState::Asleep => (Tone::Neutral, strings::asleep()),
        MemberState::Down => (Tone::Danger, strings::offline()),
        MemberState::Joining => (Tone::Active, strings::joining()),
    };
    let (details, removal) = (format!("details-{}", member.id), format!("remove-{}", member.id));
    html! {
        li.row id={ "machine-" (member.id) } data-row {
            (ui::icon(lucide::LuServer))
            span.row-title { (ui::text(&member.name)) }
            span.row-detail {
                @if member.name == cluster.node { (strings::this_machine()) }
                @else if let Some(lag) = member.lag.filter(|lag| *lag > 0) {
                    (strings::changes_behind(lag))
                }
            }
            div.row-meta {
                @if member.temporary { (ui::badge(Tone::Neutral, strings::temporary())) }
                @if is_older { (ui::badge(Tone::Attention, strings::needs_upgrade())) }
                @if let (Some(since), false) = (&member.since, member.state == MemberState::Up) {
                    (ui::time(since))
                }
                (ui::badge(tone, state))
                (ui::menu(&html! {
                    button type="button" popovertarget=(details) { (strings::details()) }
                    @if cluster.members.len() > 1 {
                        button type="button" popovertarget=(removal) { (strings::remove()) }
                    }
                }))
            }
            (ui::dialog(&details, &ui::isolated(&member.name), &facts(member, cluster)))
            @if cluster.members.len() > 1 { (remove_dialog(&removal, member)) }
        }
    }
}

fn facts(member: &MemberView, cluster: &ClusterView) -> Markup {
    let role = match member.role {
        Role::Voter if cluster.leader.as_ref() == Some(&member.name) => strings::coordinates(),
        Role::Voter => strings::counts(),
        Role::Learner => strings::does_not_count(),
    };
    html! {
        dl.facts {
            @if let Some(owner) = &member.owner {
                dt { (strings::owner()) } dd { (ui::text(owner)) }
            }
            dt { (strings::version()) } dd { (ui::text(&member.version)) }
            dt { (strings::majority()) } dd { (role) }
            @if let Some(since) = &member.since {
                dt { (strings::status_since()) } dd { (ui::time(since)) }
            }
            dt { (strings::addresses()) }
            dd { @for address in &member.addresses { div { (ui::text(address)) } } }
        }
    }
}

fn remove_dialog(id: &str, member: &MemberView) -> Markup {
    let title = strings::remove_named(ui::isolated(&member.name));
    let form = html! {
        form.stack method="post" action=(PATH) {
            p { (strings::about_removing_machine()) }
            (ui::hidden("name", &member.name))
            @if member.state != MemberState::Up {
                label.check { input type="checkbox" name="lost"; (strings::is_lost()) }
            }
            div.actions.end { button.danger name="do" value="remove" { (title) } }
        }
    };
    ui::dialog(id, &title, &form)
}

fn invite_row(invite: &InviteView) -> Markup {
    html! {
        li.row id={ "invite-" (invite.id) } data-row {
            (ui::icon(lucide::LuTicket))
            span.row-title { (ui::text(&invite.id)) }
            span.row-detail { (strings::expires()) " " (ui::time(&invite.expires_at)) }
            form.row-meta method="post" action=(PATH) {
                @if invite.reusable.is_some() { (ui::badge(Tone::Neutral, strings::reusable())) }
                (ui::hidden("id", &invite.id))
                button.small name="do" value="withdraw" { (strings::revoke()) }
            }
        }
    }
}

fn invite_form() -> Markup {
    html! {
        form.stack method="post" action=(PATH) {
            p { (strings::about_invites()) }
            fieldset.invite-role aria-label=(strings::whose_machine()) {
                p { b { (strings::whose_machine()) } }
                label.check {
                    input type="radio" name="owner" value="mine" required; (strings::mine())
                }
                p.muted.small { (strings::about_mine()) }
                label.check { input type="radio" name="owner" value="other"; (strings::not_mine()) }
                p.muted.small { (strings::about_not_mine()) }
            }
            div.actions.end {
                button.primary name="do" value="invite" { (strings::create_invite()) }
            }
        }
    }
}

/// Renders a new invite. Its code is shown once, and is not stored.
fn invitation(invite: &NewInvite) -> Markup {
    html! {
        @for warning in &invite.warnings {
            (ui::callout(Tone::Attention, &reasons::render(warning)))
        }
        @if let Some(whole) = &invite.line {
            h2 { (strings::without_nexus()) }
            (ui::command(whole))
            p.muted.small { (strings::downloads_binary()) }
        }
        h2 { (strings::with_nexus()) }
        (ui::command(invite.join_command.as_ref().unwrap_or(&invite.seed_command)))
        p.muted.small { (strings::works_once()) " " (ui::time(&invite.expires_at)) }
    }
}

/// Creates or revokes an invite, creates a phone's login link, revokes a token, or removes a
/// machine.
pub(super) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let node = visit.node();
    match form.get("do") {
        "invite" => {
            visit.check_may_grant()?;
            let mine = form.get("owner") == "mine";
            // The form of an older version asks about the vote instead.
            let role = (mine || form.is_checked("voter")).then_some(Role::Voter);
            let request = InviteRequest { role, mine, ..InviteRequest::default() };
            let made = visit.web.invite_from(visit.browser, &request).await?;
            return Ok(Outcome::Notice(invitation(&made)));
        }
        "phone" => {
            visit.check_may_grant()?;
            let host = form.optional("other_host").or_else(|| form.optional("host"));
            let created_by = Some(visit.browser.id.as_str());
            let link = visit.web.phone_link(visit.person, host.as_deref(), created_by).await?;
            return Ok(Outcome::Notice(phone::invitation(&link)?));
        }
        "withdraw" => drop(invites::withdraw(&node.cluster, form.get("id")).await?),
        "revoke-token" => agent_tokens::revoke(&node.context, form.get("name")).await?,
        "remove" => {
            let options = Removal { is_lost: form.is_checked("lost"), ..Removal::default() };
            members::remove(&node.cluster, form.get("name"), options).await?;
        }
        action => return Err(pages::unknown_action(action)),
    }
    Ok(Outcome::Redirect(visit.address.path()))
}
