//! The grants and consents on the Permissions page, by the machine that has them.

use maud::{Markup, html};
use nexus_contract::colleagues::{MachinePermissions, PermissionList};

use super::{PATH, grant_row};
use crate::strings::{permissions as strings, ui as words};
use crate::ui::{self, lucide};

pub(super) fn render(list: &PermissionList) -> Markup {
    html! {
        @for machine in &list.machines { (machine_block(machine, !list.unbound.is_empty())) }
        @if list.trusts_all || !list.unbound.is_empty() {
            div.stack #any-machine {
                h3 { (strings::any_machine()) }
                ul.rows.boxed.permission-list {
                    @for grant in &list.unbound { (grant_row(grant, None)) }
                    @if list.trusts_all {
                        li.row #trusts-all {
                            (ui::icon(lucide::LuShieldCheck))
                            div.row-detail { (strings::all_are_trusted()) }
                            form.row-meta method="post" action=(PATH) {
                                (ui::hidden("who", "all"))
                                button.small.danger name="do" value="deny" { (words::revoke()) }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn machine_block(machine: &MachinePermissions, has_unbound: bool) -> Markup {
    let name = ui::isolated(&machine.machine);
    let title = match &machine.owner {
        Some(owner) => strings::person_on(ui::isolated(owner), &name),
        None => name.clone(),
    };
    let mut lines = consents(machine);
    lines.extend(has_unbound.then(|| strings::has_unbound_grants().to_owned()));
    html! {
        div.stack id={ "colleague-" (name) } {
            h3 { (title) }
            ul.rows.boxed.permission-list {
                @for grant in &machine.grants {
                    (grant_row(grant, (grant.who == machine.machine).then_some(&grant.who)))
                }
                @if !lines.is_empty() {
                    li.row id={ "consent-" (name) } {
                        (ui::icon(lucide::LuShieldCheck))
                        div.row-detail { @for line in &lines { p { (line) } } }
                    }
                }
            }
            @if machine.has_any() {
                form.actions.end method="post" action=(PATH) {
                    (ui::hidden("who", &machine.machine))
                    button.small.danger name="do" value="deny"
                        data-confirm=(strings::confirm_withdrawing(&name)) {
                        (strings::withdraw_all())
                    }
                }
            }
        }
    }
}

/// Describes all that a machine may do here, apart from its grants.
fn consents(machine: &MachinePermissions) -> Vec<String> {
    let mut lines = Vec::from_iter(machine.is_trusted.then(|| strings::is_trusted().to_owned()));
    lines.extend(machine.tasks.iter().map(strings::has_task_consent));
    for meeting in &machine.meetings {
        lines.push(strings::gets_answers(
            ui::isolated(&meeting.agent),
            ui::isolated(&meeting.topic),
        ));
    }
    if machine.is_denied {
        lines.push(strings::is_denied().to_owned());
    } else if !machine.has_any() {
        lines.push(strings::has_no_permission().to_owned());
    }
    lines
}
