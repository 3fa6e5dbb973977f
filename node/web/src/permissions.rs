//! The Permissions page: all that other machines may do here, access requests, and the person's
//! access to other machines.

mod colleagues;

use maud::{Markup, html};
use nexus_contract::agents::AgentKind;
use nexus_contract::coding::{AgentMachine, AgentsView};
use nexus_contract::colleagues::PermissionList;
use nexus_contract::rights::{Access, AccessRequestView, Grant, RightsRequest, Terms};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Reason};
use nexus_node_coding::{AgentRequest, SessionFilter, WatchTarget};
use nexus_node_config::value;

use crate::address::Form;
use crate::agents::badges::kind_name;
use crate::pages::{self, Outcome};
use crate::strings::{layout, permissions as strings, ui as words};
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

const PATH: &str = "/permissions";
/// The permissions that can be granted individually.
const INDIVIDUAL: [Access; 5] =
    [Access::Read, Access::Send, Access::Stop, Access::Full, Access::Approve];
/// The duration of a temporary grant.
const TEMPORARY_GRANT_SECONDS: u32 = 3_600;

/// `/permissions`
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    visit.follow(WatchTarget::Runs);
    let agents = &visit.node().agents;
    let here = visit.node().name();
    let filter = SessionFilter { limit: 1, ..SessionFilter::default() };
    let mut others = agents.lists.list_all(visit.person, &filter).await.machines;
    others.retain(|machine| machine.name != here);
    let grants = agents.grants.list()?;
    let local = grants.requests.iter().map(|request| (request, None));
    let remote = others.iter().flat_map(|machine| {
        machine.requests.iter().map(move |request| (request, Some(machine.name.as_str())))
    });
    let requests: Vec<_> = local.chain(remote).collect();
    let may_grant = visit.check_may_grant().is_ok();
    let list = agents.grants.by_machine()?;
    let is_empty = grants.grants.is_empty()
        && !list.trusts_all
        && !list.machines.iter().any(|machine| machine.has_any() || machine.is_denied);
    let body = html! {
        @if !requests.is_empty() {
            section.section #requests {
                h2 { (strings::access_requests()) }
                @for (number, (request, on)) in requests.into_iter().enumerate() {
                    div.card id={ "request-" (number) } data-row {
                        (request_form(visit, request, on))
                    }
                }
            }
        }
        section.section #access {
            @let is_only_section = is_empty && others.is_empty();
            h2.visually-hidden[is_only_section] { (strings::access_here(ui::isolated(&here))) }
            @if is_empty {
                (no_grants(may_grant, others.is_empty()))
            } @else {
                p.muted.small { (strings::about_grants()) }
                (colleagues::render(&list))
            }
            @if !may_grant { p.muted.small { (strings::phone_cannot_grant()) } }
        }
        @if !others.is_empty() {
            section.section #elsewhere {
                h2 { (strings::access_elsewhere()) }
                ul.rows.boxed.permission-list { @for machine in &others { (machine_row(machine)) } }
            }
        }
        @if may_grant {
            (ui::dialog("grant", strings::grant_access(), &grant_form(&others, &list)))
        }
    };
    let actions = html! {
        @if may_grant {
            button.primary type="button" popovertarget="grant" data-key="c" {
                (ui::icon(lucide::LuPlus)) (strings::grant_access())
            }
        }
    };
    Ok(View::new(layout::permissions(), body).actions(actions))
}

fn no_grants(may_grant: bool, is_alone: bool) -> Markup {
    let next = html! {
        @if may_grant && is_alone {
            a.button href="/machines#invite" { (crate::strings::machines::add_machine()) }
        } @else if may_grant {
            button type="button" popovertarget="grant" { (strings::grant_access()) }
        }
    };
    ui::empty(lucide::LuShieldCheck, strings::no_grants(), strings::about_grants(), &next)
}

fn label(access: Access) -> &'static str {
    match access {
        Access::Read => strings::may_read(),
        Access::Send => strings::may_send(),
        Access::Stop => strings::may_stop(),
        Access::Full => strings::may_skip_approvals(),
        Access::Approve => strings::may_approve(),
        Access::Steer => strings::may_steer(),
    }
}

/// Describes permissions and their limits.
fn describe(terms: &Terms) -> String {
    let mut parts: Vec<String> = terms.rights.iter().map(|it| label(*it).to_owned()).collect();
    if !terms.agents.is_empty() {
        parts.push(strings::only_with(ui::listed(terms.agents.iter().map(|it| kind_name(*it)))));
    }
    if !terms.folders.is_empty() {
        parts.push(strings::only_in(ui::listed(terms.folders.iter().map(String::as_str))));
    }
    parts.join(" · ")
}

/// Renders a grant. `machine` is its grantee, if that is a whole machine.
fn grant_row(grant: &Grant, machine: Option<&str>) -> Markup {
    // Revoking a machine's grant also denies that machine.
    let question = machine.map(|name| strings::confirm_withdrawing(ui::isolated(name)));
    let label = if machine.is_some() { strings::revoke_and_deny() } else { words::revoke() };
    let id = if grant.in_settings { "configured" } else { "grant" };
    let symbol =
        if grant.who.caller_kind().is_person() { lucide::LuUser } else { lucide::LuServer };
    html! {
        li.row id={ (id) "-" (ui::isolated(&grant.who)) } data-row {
            (ui::icon(symbol))
            span.row-title { (ui::text(&grant.who)) }
            div.row-detail {
                (describe(&grant.terms))
                @if let Some(until) = &grant.until {
                    " · " (words::expires()) " " (ui::time(until))
                }
                @if let Some(terms) = &grant.afterwards {
                    " · " (strings::afterwards()) " " (describe(terms))
                }
                @if grant.any_machine { p.error { (strings::unbound_person()) } }
            }
            @if grant.in_settings {
                span.row-meta title=(strings::about_configured()) { (strings::configured()) }
            } @else {
                form.row-meta method="post" action=(PATH) {
                    (ui::hidden("who", &grant.who))
                    button.small.danger name="do" value="deny" data-confirm=[question] { (label) }
                }
            }
        }
    }
}

/// Renders the person's permissions on another machine.
fn machine_row(machine: &AgentMachine) -> Markup {
    html! {
        li.row id={ "access-" (ui::isolated(&machine.name)) } data-row {
            (ui::icon(lucide::LuServer))
            span.row-title { (ui::text(&machine.name)) }
            div.row-detail {
                @if machine.is_refused { (strings::no_access()) }
                @else if let Some(trouble) = &machine.trouble { (crate::reasons::render(trouble)) }
                @for terms in &machine.may { p { (describe(terms)) } }
            }
            @if machine.is_refused {
                form.row-meta method="post" action=(PATH) {
                    (ui::hidden("machine", &machine.name))
                    button.small name="do" value="ask" { (strings::request_access()) }
                }
            }
        }
    }
}

fn grant_form(others: &[AgentMachine], list: &PermissionList) -> Markup {
    let denied = list.machines.iter().filter(|machine| machine.is_denied);
    let names: Vec<&str> = others.iter().map(|it| it.name.as_str()).chain(["all"]).collect();
    html! {
        form.stack method="post" action=(PATH) {
            div.field {
                (ui::name_field("grantees", "who", strings::grantee(), &names))
                p.muted.small { (strings::about_grantee()) }
                @for machine in denied {
                    @let text = strings::lifts_denial(ui::isolated(&machine.machine));
                    (ui::callout(Tone::Attention, &html! { (text) }))
                }
            }
            div.field {
                (ui::name_field("durations", "for", strings::duration(), &["1h", "8h", "7d"]))
                p.muted.small { (strings::about_duration()) }
            }
            fieldset {
                legend { (layout::permissions()) }
                label.check {
                    input type="radio" name="do" value="read" checked; (label(Access::Read))
                }
                label.check {
                    input type="radio" name="do" value="steer"
                        data-confirm=(strings::confirm_steering());
                    (label(Access::Steer))
                }
                label.check {
                    input type="radio" name="do" value="permit"; (strings::custom_permissions())
                }
            }
            // The stylesheet shows these only while they count.
            fieldset #single aria-label=(strings::custom_permissions()) {
                @for right in INDIVIDUAL {
                    label.check { input type="checkbox" name=(right.as_str()); (label(right)) }
                }
            }
            details.fold #restrictions {
                summary { (strings::restrictions()) }
                div.stack {
                    fieldset {
                        legend { (strings::only_agents()) }
                        @for agent in AgentKind::ALL.into_iter().chain([AgentKind::Acp]) {
                            label.check {
                                input type="checkbox" name=(agent.id()); (kind_name(agent))
                            }
                        }
                    }
                    (ui::text_field("folders", strings::only_folders(), "", false))
                }
            }
            (ui::callout(Tone::Attention, &html! { (strings::steering_warning()) }))
            // With a single button, Enter grants exactly what is chosen above.
            div.actions.end { button.primary { (strings::grant_access()) } }
        }
    }
}

/// Renders a request for access to this machine, whose answer returns to the current page.
pub(crate) fn access_request_form(visit: &Visit<'_>, request: &AccessRequestView) -> Markup {
    request_form(visit, request, None)
}

/// Renders an access request for this machine, or for the machine `on`.
fn request_form(visit: &Visit<'_>, request: &AccessRequestView, on: Option<&str>) -> Markup {
    let by = ui::isolated(&ui::clipped(request.by.caller_kind().person().unwrap_or(&request.by)));
    let from = ui::isolated(&request.machine);
    let to = ui::isolated(on.unwrap_or(&visit.node().name()));
    let question = match request.access {
        Access::Read => strings::wants_to_read(by, &from, to),
        Access::Send => strings::wants_to_send(by, &from, to),
        Access::Stop => strings::wants_to_stop(by, &from, to),
        Access::Full | Access::Approve | Access::Steer => strings::wants_to_steer(by, &from, to),
    };
    let scope = match &request.folder {
        Some(folder) => strings::covers_one_folder(shown_folder(folder)),
        None => strings::covers_all_folders().to_owned(),
    };
    let warning = (request.access == Access::Steer).then(strings::confirm_steering);
    html! {
        form.stack method="post" action=(PATH) {
            p { (question) " " (scope) }
            (ui::hidden("back", &visit.address.url()))
            (ui::hidden("machine", &request.machine))
            (ui::hidden("by", &request.by))
            (ui::hidden("access", request.access.as_str()))
            @if let Some(folder) = &request.folder { (ui::hidden("folder", folder)) }
            @if let Some(on) = on { (ui::hidden("on", on)) }
            @let may_grant = visit.check_may_grant().is_ok();
            @if !may_grant { p.muted.small { (strings::phone_cannot_grant()) } }
            div.actions.access-answers {
                @if may_grant {
                    button.primary name="do" value="once" data-key="a" data-confirm=[warning] {
                        (strings::allow_for_an_hour()) (ui::key("a"))
                    }
                    button name="do" value="always" data-confirm=[warning] {
                        (strings::always_allow(&from))
                    }
                }
                button name="do" value="never" data-key="d" { (strings::deny()) (ui::key("d")) }
            }
        }
    }
}

/// Returns the folder of an access request for a sentence, with invisible characters escaped.
pub(crate) fn shown_folder(folder: &str) -> String {
    ui::isolated(&nexus_node_format::approval::one_line(folder))
}

/// Returns the label of the form control that fills a field of a request.
pub(crate) fn field_label(field: &str) -> Option<&'static str> {
    Some(match field {
        "who" => strings::grantee(),
        "seconds" => strings::duration(),
        "rights" => strings::custom_permissions(),
        "folders" => strings::only_folders(),
        _ => return None,
    })
}

/// Changes a grant, requests access, or answers a request.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let agents = &visit.node().agents;
    let done = Outcome::Redirect(visit.address.path());
    let access = form.get("access").parse().unwrap_or(Access::Read);
    let machine = form.get("machine").to_owned();
    let device = form.optional("on");
    let folder = form.optional("folder");
    let answer = |rights, seconds| RightsRequest {
        who: machine.clone(),
        rights,
        seconds,
        device: device.clone(),
        ..RightsRequest::default()
    };
    let request = match form.get("do") {
        "ask" => return request_access(visit, &machine).await,
        action @ ("always" | "once") => {
            visit.check_may_grant()?;
            let seconds = (action == "once").then_some(TEMPORARY_GRANT_SECONDS);
            let folders = folder.into_iter().collect();
            let request = RightsRequest { folders, ..answer(vec![access], seconds) };
            let id = form.request_id("access");
            Box::pin(agents.grants.approve(visit.person, request, id.as_deref())).await?;
            return Ok(done);
        }
        "never" if device.is_some() => answer(Vec::new(), None),
        "never" => {
            let by = form.get("by").to_owned();
            let request = AccessRequestView { machine, by, access, folder };
            agents.approver.deny_access_request(&request);
            return Ok(done);
        }
        _ => parse_grant(form)?,
    };
    if !request.rights.is_empty() {
        visit.check_may_grant()?;
    }
    let id = form.request_id("access");
    Box::pin(agents.grants.grant(visit.person, request, id.as_deref())).await?;
    Ok(done)
}

/// Asks another machine for its agents, which raises an access request there if it refuses.
async fn request_access(visit: &Visit<'_>, machine: &str) -> Result<Outcome, ApiError> {
    let router = &visit.node().agents.router;
    let request = AgentRequest::Overview { fresh: false };
    match Box::pin(router.ask::<AgentsView>(visit.person, Some(machine), request)).await {
        Ok(_) => Ok(Outcome::Redirect(visit.address.path())),
        Err(error) if error.is(Reason::NotAllowed) => {
            let text = crate::error::plain(&error, visit.address);
            Ok(Outcome::Notice(html! { p { (ui::text(&text)) } }))
        }
        Err(error) => Err(error),
    }
}

/// Parses the form that grants or revokes permissions.
fn parse_grant(form: &Form) -> Result<RightsRequest, ApiError> {
    let invalid =
        |field: &str, text: &str| ApiError::of_field(ErrorCode::InvalidArguments, field, text);
    let mut request = RightsRequest { who: form.get("who").to_owned(), ..RightsRequest::default() };
    request.rights = match form.get("do") {
        "deny" => return Ok(request),
        "read" => vec![Access::Read],
        "steer" => vec![Access::Steer],
        "permit" => INDIVIDUAL.into_iter().filter(|it| form.is_checked(it.as_str())).collect(),
        action => return Err(pages::unknown_action(action)),
    };
    if request.rights.is_empty() {
        return Err(invalid("rights", strings::choose_one()));
    }
    request.agents = AgentKind::ALL
        .into_iter()
        .chain([AgentKind::Acp])
        .filter(|agent| form.is_checked(agent.id()))
        .collect();
    request.folders = form.lines("folders");
    let seconds = form.optional("for").map(|time| value::seconds(&time.trim().to_lowercase()));
    let seconds = seconds.transpose().map_err(|expected| invalid("seconds", &expected))?;
    request.seconds = seconds.map(|seconds| seconds.try_into().unwrap_or(u32::MAX));
    Ok(request)
}
