//! The agent tokens on the Machines page. They are created only with `nexus token create`.

use maud::{Markup, html};
use nexus_contract::tokens::TokenView;

use crate::strings::{machines as strings, ui as words};
use crate::ui::{self, Tone, lucide};

/// Renders the valid tokens, if there are any. The forms are sent to `action`.
pub(super) fn section(tokens: &[TokenView], action: &str) -> Markup {
    html! {
        @if !tokens.is_empty() {
            section.section #tokens {
                h2 { (strings::agent_tokens()) }
                ul.rows.boxed { @for token in tokens { (row(token, action)) } }
            }
        }
    }
}

fn row(token: &TokenView, action: &str) -> Markup {
    let dialog = format!("revoke-token-{}", token.name);
    let title = strings::revoke_token(ui::isolated(&token.name));
    let form = html! {
        form.stack method="post" action=(action) {
            p { (strings::about_revoking_token()) }
            (ui::hidden("name", &token.name))
            div.actions.end { button.danger name="do" value="revoke-token" { (title) } }
        }
    };
    html! {
        li.row id={ "token-" (token.name) } data-row {
            (ui::icon(lucide::LuKeyRound))
            span.row-title { (ui::text(&token.name)) }
            span.row-detail {
                @if let Some(at) = &token.expires_at { (words::expires()) " " (ui::time(at)) }
            }
            div.row-meta {
                @if !token.agents.is_empty() {
                    (ui::badge(Tone::Success, &strings::token_agents(token.agents.len())))
                }
                @if token.lan { (ui::badge(Tone::Neutral, strings::token_for_lan())) }
                button.small type="button" popovertarget=(dialog) { (words::revoke()) }
            }
            (ui::dialog(&dialog, &title, &form))
        }
    }
}
