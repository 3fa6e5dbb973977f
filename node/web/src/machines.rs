//! The Machines page: the cluster as it runs, and the ways to add and remove its members.
//!
//! `picture` gathers what was observed. `diagram` draws it where `positions` says, and `rows` has
//! the same facts as text. `history` says what has happened.

mod diagram;
mod health;
mod history;
mod invites;
mod offline;
mod phone;
mod picture;
mod positions;
mod rows;
mod tokens;

use std::sync::atomic::Ordering;

use maud::html;
use nexus_contract::ApiError;
use nexus_contract::http::{InviteRequest, InviteState, Role};
use nexus_node_admin::members::{self, Removal};
use nexus_node_core::agent_tokens;
use nexus_node_format::health::is_removed;
use picture::Picture;

use crate::address::Form;
use crate::demo;
use crate::pages::{self, Outcome};
use crate::strings::{layout, machines as strings};
use crate::ui::{self, lucide};
use crate::view::View;
use crate::visit::Visit;

const PATH: &str = "/machines";

/// `/machines`
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let node = visit.node();
    let (picture, invite_list, token_list) = tokio::join!(
        Box::pin(Picture::load(visit)),
        Box::pin(nexus_node_admin::invites::list(&node.cluster)),
        Box::pin(nexus_node_admin::tokens::list(&node.context, false)),
    );
    let picture = picture?;
    // The other machines refuse a removed one, so their health is unknown.
    if is_removed(&picture.cluster) || picture.cluster.seems_removed {
        visit.is_removed.store(true, Ordering::Relaxed);
        return Ok(View::new(layout::machines(), health::section(&picture.cluster)));
    }

    let token_list = token_list?;
    let mut open_invites = invite_list?.invites;
    open_invites.retain(|invite| invite.state == InviteState::Open);

    // An invite would open the temporary nodes of the demo to the network.
    let is_demo = demo::is_running(visit);
    let may_grant = !is_demo && visit.check_may_grant().is_ok();
    let body = html! {
        (demo::proof(visit))
        (health::section(&picture.cluster))
        (diagram::render(&picture))
        (demo::conversation(visit))
        @if picture.cluster.outage.is_some() {
            (health::outage(&picture.cluster, node.context.outbox.is_on()))
        }
        (rows::list(&picture, is_demo))
        (history::section(visit, &picture.cluster)?)
        (invites::section(&open_invites))
        (tokens::section(&token_list.tokens, PATH))
        @if may_grant {
            (ui::dialog("invite", strings::add_machine(), &invites::form()))
            (ui::dialog("phone", strings::add_phone(), &phone::form(visit)))
        } @else if !is_demo {
            p.muted.small { (strings::phone_cannot_invite()) }
        }
    };
    let actions = html! {
        (crate::pause::button(visit))
        @if may_grant {
            button.desktop-only type="button" popovertarget="phone" {
                (ui::icon(lucide::LuSmartphone)) (strings::add_phone())
            }
            button.icon-button.phone-only type="button" popovertarget="phone"
                aria-label=(strings::add_phone()) { (ui::icon(lucide::LuSmartphone)) }
            // On a phone, the label would leave no room for the heading.
            button.primary type="button" popovertarget="invite" data-key="c"
                aria-label=(strings::add_machine()) {
                (ui::icon(lucide::LuPlus)) span.desktop-only { (strings::add_machine()) }
            }
        }
    };
    Ok(View::new(layout::machines(), body).actions(actions))
}

/// Creates or revokes an invite, creates a phone's login link, revokes a token, or removes a
/// machine.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let node = visit.node();
    match form.get("do") {
        "invite" => {
            visit.check_may_grant()?;
            let mine = form.get("owner") == "mine";
            let role = mine.then_some(Role::Voter);
            let request = InviteRequest { role, mine, ..InviteRequest::default() };
            let made = visit.web.invite_from(visit.browser, &request).await?;
            return Ok(Outcome::Notice(invites::invitation(&made)));
        }
        "phone" => {
            visit.check_may_grant()?;
            let host = form.optional("other_host").or_else(|| form.optional("host"));
            let created_by = Some(visit.browser.id.as_str());
            let link = visit.web.phone_link(visit.person, host.as_deref(), created_by).await?;
            return Ok(Outcome::Notice(phone::invitation(&link)?));
        }
        "withdraw" => {
            nexus_node_admin::invites::withdraw(&node.cluster, form.get("id")).await?;
        }
        "revoke-token" => agent_tokens::revoke(&node.context, form.get("name")).await?,
        "remove" if !demo::is_running(visit) => {
            let options = Removal { is_lost: form.is_checked("lost"), ..Removal::default() };
            members::remove(&node.context, form.get("name"), options).await?;
        }
        action => return Err(pages::unknown_action(action)),
    }
    Ok(Outcome::Redirect(visit.address.path()))
}
