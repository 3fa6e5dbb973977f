//! The open invites, and the form and the commands of a new one.

use maud::{Markup, html};
use nexus_contract::http::{InviteView, NewInvite};

use super::PATH;
use crate::reasons;
use crate::strings::{machines as strings, ui as words};
use crate::ui::{self, Tone, lucide};

/// Renders the open invites, if there are any.
pub(super) fn section(invites: &[InviteView]) -> Markup {
    html! {
        @if !invites.is_empty() {
            section.section #invites {
                h2 { (strings::open_invites()) }
                ul.rows.boxed { @for invite in invites { (row(invite)) } }
            }
        }
    }
}

fn row(invite: &InviteView) -> Markup {
    html! {
        li.row id={ "invite-" (invite.id) } data-row {
            (ui::icon(lucide::LuTicket))
            span.row-title { (ui::text(&invite.id)) }
            span.row-detail { (words::expires()) " " (ui::time(&invite.expires_at)) }
            form.row-meta method="post" action=(PATH) {
                @if invite.reusable.is_some() { (ui::badge(Tone::Neutral, strings::reusable())) }
                (ui::hidden("id", &invite.id))
                button.small name="do" value="withdraw" { (words::revoke()) }
            }
        }
    }
}

/// Renders the form that creates an invite.
pub(super) fn form() -> Markup {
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
                ol.muted.small {
                    li { (strings::rule_identity()) }
                    li { (strings::rule_privacy()) }
                    li { (strings::rule_consent()) }
                    li { (strings::rule_grants()) }
                }
            }
            div.actions.end {
                button.primary name="do" value="invite" { (strings::create_invite()) }
            }
        }
    }
}

/// Renders a new invite. Its code is shown once, and is not stored.
pub(super) fn invitation(invite: &NewInvite) -> Markup {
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
