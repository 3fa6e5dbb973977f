//! The Machines page: cluster health, members and invites.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::http::{
    ClusterView, InviteList, InviteState, InviteView, MemberState, MemberView, NewInvite, Role,
};
use nexus_node_admin::{invites, status};
use nexus_node_format::health::{HealthLevel, describe_tolerance, other_warnings, summary};
use nexus_node_format::versions;

use crate::layout::View;
use crate::ui;
use crate::visit::Visit;

async fn cluster_view(visit: &Visit<'_>) -> ClusterView {
    let node = visit.node();
    status::view(&node.context).await
}

/// Returns the one-sentence summary of the cluster's health.
pub(crate) async fn health_summary(visit: &Visit<'_>) -> String {
    summary(&cluster_view(visit).await).1
}

/// `/machines`
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let cluster = cluster_view(visit).await;
    let invites = invites::list(&visit.node().cluster).await?;
    let (level, sentence) = summary(&cluster);
    let class = match level {
        HealthLevel::Good => "good",
        HealthLevel::Fair => "fair",
        HealthLevel::Bad => "bad",
    };
    let body = html! {
        h1 { "Machines" }
        p.card.(class) {
            b { (sentence) }
            @if let Some(text) = describe_tolerance(&cluster) { br; (text) }
        }
        (members(&cluster))
        @if !other_warnings(&cluster).is_empty() {
            h2 { "Warnings" }
            ul { @for warning in other_warnings(&cluster) { li { (warning) } } }
        }
        h2 { "Add a machine" }
        @if cluster.members.len() < 3 {
            p.quiet { "If three machines count towards the majority, any one can go offline." }
        }
        form.say method="post" action="/machines" {
            label.box {
                input type="checkbox" name="voter" checked;
                " count it towards the majority once it has caught up"
            }
            div.row { button.main name="do" value="invite" { "Create an invite" } }
        }
        (open_invites(&invites))
        h2 { "On your phone" }
        p.quiet {
            "The web UI is served on your local network while a phone is signed in."
        }
        (ui::button("/machines", "phone", "Show a QR code"))
    };
    Ok(View::new("Machines", body))
}

fn members(cluster: &ClusterView) -> Markup {
    let newest = versions::newest(cluster.members.iter().map(|member| member.version.as_str()));
    let is_older = |member: &MemberView| {
        let is_older = newest.is_some_and(|newest| versions::is_newer(newest, &member.version));
        !member.version.is_empty() && is_older
    };
    html! {
        div.wide {
            table {
                thead {
                    tr {
                        th { "Name" } th { "Status" } th { "Since" } th { "Majority" }
                        th { "Version" }
                        th { "Addresses" } th { span.unseen { "Removal" } }
                    }
                }
                tbody {
                    @for member in &cluster.members {
                        tr id=(format!("machine-{}", member.id)) {
                            th scope="row" {
                                (member.name)
                                @if member.name == cluster.node {
                                    " " span.quiet { "(this machine)" }
                                }
                            }
                            td { (state(member)) }
                            td { @if let Some(since) = &member.since { (ui::time(since)) } }
                            td { (role(member, cluster)) }
                            td {
                                (member.version)
                                @if is_older(member) { " " (ui::badge("fair", "older")) }
                            }
                            td.quiet { (member.addresses.join(" ")) }
                            td { @if cluster.members.len() > 1 { (remove_form(member)) } }
                        }
                    }
                }
            }
        }
    }
}

fn state(member: &MemberView) -> Markup {
    let behind = member.lag.filter(|lag| *lag > 0);
    html! {
        @match member.state {
            MemberState::Up => (ui::badge("good", "online")),
            MemberState::Asleep => (ui::badge("away", "asleep")),
            MemberState::Down => (ui::badge("bad", "offline")),
            MemberState::Joining => (ui::badge("fair", "joining")),
        }
        @if let Some(lag) = behind { " " span.quiet { (lag) " changes behind" } }
    }
}

fn role(member: &MemberView, cluster: &ClusterView) -> &'static str {
    match member.role {
        Role::Voter if cluster.leader.as_ref() == Some(&member.name) => {
            "counts (coordinates writes)"
        }
        Role::Voter => "counts",
        Role::Learner => "does not count",
    }
}

fn remove_form(member: &MemberView) -> Markup {
    html! {
        details {
            summary { "Remove" }
            form method="post" action="/machines" {
                p { "The machine leaves the cluster permanently. Its data stays on its disk." }
                input type="hidden" name="name" value=(member.name);
                button.bad name="do" value="remove" { "Remove " (member.name) }
            }
        }
    }
}

fn open_invites(list: &InviteList) -> Markup {
    let open = |invite: &&InviteView| invite.state == InviteState::Open;
    let open: Vec<&InviteView> = list.invites.iter().filter(open).collect();
    html! {
        @if !open.is_empty() {
            h3 { "Open invites" }
            ul {
                @for invite in open {
                    li id=(format!("invite-{}", invite.id)) {
                        code { (invite.id) } ", until " (ui::time(&invite.expires_at)) " "
                        form.inline method="post" action="/machines" {
                            input type="hidden" name="id" value=(invite.id);
                            button name="do" value="withdraw" { "Revoke" }
                        }
                    }
                }
            }
        }
    }
}

/// Renders a new invite. Its code is shown once, and is not stored.
pub(crate) fn invitation(invite: &NewInvite) -> Markup {
    html! {
        @if let Some(whole) = &invite.line {
            h2 { "On a machine without nexus" }
            (copyable(whole))
            p.quiet { "This downloads the binary from this machine and joins the cluster." }
        }
        h2 { "On a machine that has nexus" }
        (copyable(&invite.command))
        p { "If that does not find this machine (some networks block multicast):" }
        (copyable(&invite.seed_command))
        p.quiet { "The invite code works once, until " (ui::time(&invite.expires_at)) "." }
    }
}

/// Renders a command with a button that copies it.
fn copyable(text: &str) -> Markup {
    html! {
        div.line { pre tabindex="0" { (text) } button type="button" data-copy=(text) { "Copy" } }
    }
}
