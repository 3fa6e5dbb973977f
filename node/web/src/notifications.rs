//! The page on which a person sets up notifications: in the browser, on the desktop, and by
//! webhooks.

pub(crate) mod api;

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::notifications::{
    AddRequest, AttemptView, DESKTOP, DesktopState, DesktopView, Format, TargetView, TestReport,
};

use crate::address::Form;
use crate::pages::{self, Outcome};
use crate::strings::{layout, notifications as strings, ui as words};
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

const PATH: &str = "/notifications";
/// The id of the dialog that adds a webhook.
const ADD_DIALOG: &str = "add";

/// Renders the page.
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let list = visit.node().notifier.list(visit.person).await?;
    let may_add = visit.check_may_grant().is_ok();
    let phone_url = api::phone_url(visit.web, visit.person).await;
    let body = html! {
        p.muted { (strings::introduction()) }
        (browser())
        (desktop(visit, &list.desktop))
        (targets(&list.targets, may_add))
        @if may_add { (add_dialog(visit, phone_url.as_deref())) }
    };
    let actions = html! {
        @if may_add {
            button.primary type="button" popovertarget=(ADD_DIALOG) data-key="c" {
                (ui::icon(lucide::LuPlus)) (strings::add_webhook())
            }
        }
    };
    Ok(View::new(layout::notifications(), body).actions(actions))
}

/// Handles the page's forms. None adds a command, since that could run anything on the machine.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let notifier = &visit.node().notifier;
    let person = visit.person;
    match form.get("do") {
        "add" => {
            visit.check_may_grant()?;
            let request = AddRequest {
                by: person.to_owned(),
                url: Some(form.get("url").to_owned()),
                command: None,
                format: Format::from_name(form.get("format")),
                link: form.optional("link"),
                no_text: form.is_checked("no_text"),
            };
            let phone_url = api::phone_url(visit.web, person).await;
            Box::pin(notifier.add(request, phone_url)).await?;
        }
        "remove" => Box::pin(notifier.remove(person, form.get("id"))).await?,
        "test" => {
            let report = Box::pin(notifier.test(person, Some(form.get("id")))).await?;
            return Ok(Outcome::Notice(test_results(&report)));
        }
        action @ ("desktop_on" | "desktop_off") => {
            let is_on = action == "desktop_on";
            if is_on {
                // Anyone at the machine's screen could then read this person's items.
                visit.check_may_grant()?;
            }
            Box::pin(notifier.set_desktop(person, is_on)).await?;
        }
        other => return Err(pages::unknown_action(other)),
    }
    Ok(Outcome::Redirect(PATH.to_owned()))
}

/// Returns the label of the control for a field of the request.
pub(crate) fn field_label(field: &str) -> Option<&'static str> {
    match field {
        "url" => Some(strings::url()),
        "link" => Some(strings::link()),
        _ => None,
    }
}

/// Renders the three states of the browser's permission, of which the script shows one.
fn browser() -> Markup {
    html! {
        section.section #browser-notifications {
            div.section-head { h2 { (strings::browser()) } }
            div.card.stack {
                div data-alerts="default" hidden {
                    div.actions {
                        (ui::badge(Tone::Neutral, strings::off()))
                        span { (strings::browser_default()) }
                        button.push type="button" data-enable-alerts { (strings::turn_on()) }
                    }
                }
                div data-alerts="granted" hidden {
                    div.actions {
                        (ui::badge(Tone::Success, strings::on()))
                        span { (strings::browser_granted()) }
                    }
                }
                div data-alerts="denied" hidden {
                    div.actions {
                        (ui::badge(Tone::Attention, strings::blocked()))
                        span { (strings::browser_denied()) }
                    }
                }
                p.muted.small { (strings::browser_needs_tab()) }
            }
        }
    }
}

fn desktop(visit: &Visit<'_>, desktop: &DesktopView) -> Markup {
    let is_own = desktop.person == visit.person;
    let (tone, state, explanation) = match desktop.state {
        DesktopState::On if is_own => (Tone::Success, strings::on(), strings::desktop_on()),
        DesktopState::On => (Tone::Neutral, strings::off(), strings::desktop_of_other()),
        DesktopState::Off => (Tone::Neutral, strings::off(), strings::desktop_off()),
        DesktopState::Unavailable => {
            (Tone::Neutral, strings::unavailable(), strings::desktop_unavailable())
        }
    };
    let is_on = is_own && desktop.state == DesktopState::On;
    let may_turn_on = desktop.state != DesktopState::Unavailable && visit.check_may_grant().is_ok();
    html! {
        section.section #desktop-notifications {
            div.section-head { h2 { (strings::desktop(ui::isolated(&visit.node().name()))) } }
            div.card.stack {
                div.actions {
                    (ui::badge(tone, state))
                    span { (explanation) }
                    form.actions.push method="post" action=(PATH) {
                        @if is_on {
                            (ui::hidden("id", DESKTOP))
                            button name="do" value="test" { (strings::test()) }
                            button name="do" value="desktop_off" { (strings::turn_off()) }
                        } @else if may_turn_on {
                            button name="do" value="desktop_on" { (strings::turn_on()) }
                        }
                    }
                }
                @if is_on { (failure(desktop.last_attempt.as_ref())) }
            }
        }
    }
}

fn targets(targets: &[TargetView], may_add: bool) -> Markup {
    let next = html! {
        @if may_add {
            button type="button" popovertarget=(ADD_DIALOG) { (strings::add_webhook()) }
        } @else {
            (ui::command("nexus notify add URL"))
        }
    };
    html! {
        section.section #targets {
            div.section-head { h2 { (strings::targets()) } }
            @if targets.is_empty() {
                (ui::empty(lucide::LuWebhook, strings::no_targets(), strings::why_targets(), &next))
            }
            @for one in targets { (target(one)) }
            details.fold #command-help {
                summary { (strings::run_command()) }
                div.stack {
                    p.muted.small { (strings::command_line_only()) }
                    (ui::command("nexus notify add --command CMD"))
                }
            }
        }
    }
}

fn target(target: &TargetView) -> Markup {
    let (symbol, kind) = match target.format {
        Some(format) => (lucide::LuWebhook, format_name(format)),
        None => (lucide::LuTerminal, strings::command()),
    };
    let attempt = target.last_attempt.as_ref();
    let (tone, result) = match attempt.map(|attempt| attempt.error.is_some()) {
        Some(true) => (Tone::Danger, strings::failed()),
        Some(false) => (Tone::Success, strings::sent()),
        None => (Tone::Neutral, strings::nothing_sent()),
    };
    let question =
        strings::confirm_removal(ui::isolated(&format!("#{} {}", target.id, target.address)));
    html! {
        div.card.stack id={ "target-" (target.id) } {
            div.actions {
                (ui::icon(symbol))
                // The rest of an address may be a secret, so only the id tells two apart.
                span.muted { "#" (target.id) }
                strong.truncate { (ui::text(&target.address)) }
                (ui::badge(tone, result))
                @if let Some(attempt) = attempt { span.muted.small { (ui::time(&attempt.at)) } }
                form.actions.push method="post" action=(PATH) {
                    (ui::hidden("id", &target.id))
                    button name="do" value="test" { (strings::test()) }
                    button name="do" value="remove" data-confirm=(question) { (strings::remove()) }
                }
            }
            div.actions {
                (ui::chip(lucide::LuBraces, kind))
                (ui::chip(lucide::LuServer, &strings::added_on(&target.machine)))
                (ui::chip(lucide::LuLink, &strings::links_to(&target.link)))
                @if target.no_text { (ui::chip(lucide::LuEyeOff, strings::without_text())) }
            }
            (failure(attempt))
        }
    }
}

/// Renders the error of an attempt, if it has failed.
fn failure(attempt: Option<&AttemptView>) -> Markup {
    let Some(AttemptView { machine, error: Some(error), .. }) = attempt else { return html! {} };
    let text = strings::failed_on(ui::isolated(machine), cause(error));
    ui::callout(Tone::Danger, &html! { (text) })
}

/// Returns the cause of a failed attempt, for a sentence of the catalogue.
fn cause(error: &str) -> String {
    ui::isolated(&crate::reasons::plain(error))
}

fn format_name(format: Format) -> &'static str {
    match format {
        Format::Ntfy => "ntfy",
        Format::Slack => "Slack",
        Format::Json => "JSON",
    }
}

fn add_dialog(visit: &Visit<'_>, phone_url: Option<&str>) -> Markup {
    let known =
        [Format::Ntfy, Format::Slack, Format::Json].map(|it| (it.as_str(), format_name(it)));
    let formats: Vec<_> = std::iter::once(("", strings::guess_format())).chain(known).collect();
    let link = phone_url.unwrap_or_else(|| visit.web.api.guard.url());
    let link_note = if phone_url.is_some() { strings::phone_link() } else { strings::local_link() };
    let form = html! {
        form.stack method="post" action=(PATH) {
            label.field {
                span { (strings::url()) }
                input type="url" name="url" required dir="ltr" autocomplete="off"
                    placeholder=(strings::url_example());
            }
            div.fields {
                (ui::select_field("format", strings::format(), "", &formats))
                (ui::line_field("link", strings::link(), link, false))
            }
            p.muted.small { (link_note) }
            label.check { input type="checkbox" name="no_text" value="on"; (strings::no_text()) }
            (ui::callout(Tone::Neutral, &html! { (strings::what_is_sent()) }))
            div.actions.end {
                button type="button" popovertarget=(ADD_DIALOG) popovertargetaction="hide" {
                    (words::cancel())
                }
                button.primary name="do" value="add" { (strings::add()) }
            }
        }
    };
    ui::dialog(ADD_DIALOG, strings::add_webhook(), &form)
}

fn test_results(report: &TestReport) -> Markup {
    html! {
        @for result in &report.results {
            @if let Some(error) = &result.error {
                p.error { (strings::test_failed(cause(error))) }
            } @else {
                p { (strings::test_sent()) }
            }
        }
    }
}
