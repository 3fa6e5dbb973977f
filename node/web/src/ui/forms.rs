//! Form fields, dialogs, menus and the message composer.

use maud::{Markup, html};

use super::{icon, lucide};
use crate::strings::ui as strings;

/// Renders a hidden field.
pub(crate) fn hidden(name: &str, value: &str) -> Markup {
    html! { input type="hidden" name=(name) value=(value); }
}

/// Renders a field for one line.
pub(crate) fn line_field(name: &str, label: &str, value: &str, is_required: bool) -> Markup {
    html! {
        label.field {
            span { (label) }
            input name=(name) value=(value) required[is_required] dir="auto" autocomplete="off";
        }
    }
}

/// Renders a field for one line, which shows an example while it is empty.
pub(crate) fn example_field(
    name: &str,
    label: &str,
    value: &str,
    example: &str,
    is_required: bool,
) -> Markup {
    html! {
        label.field {
            span { (label) }
            input name=(name) value=(value) placeholder=(example) required[is_required] dir="auto"
                autocomplete="off" autocapitalize="off" spellcheck="false";
        }
    }
}

/// Renders a field for several lines. Ctrl-Enter submits its form.
pub(crate) fn text_field(name: &str, label: &str, value: &str, is_required: bool) -> Markup {
    html! {
        label.field {
            span { (label) }
            // The HTML parser drops a line break directly after the tag.
            textarea name=(name) rows="3" required[is_required] dir="auto" {
                @if value.starts_with('\n') { "\n" }
                (value)
            }
        }
    }
}

/// Renders a field that suggests `names`. `id` must be unique on the page.
pub(crate) fn name_field(id: &str, name: &str, label: &str, names: &[&str]) -> Markup {
    html! {
        label.field {
            span { (label) }
            input name=(name) list=(id) dir="auto" autocomplete="off";
        }
        datalist id=(id) { @for name in names { option value=(name) {} } }
    }
}

/// Renders a picker. Each option has a value and a title; `current` is a value.
pub(crate) fn select_field(
    name: &str,
    label: &str,
    current: &str,
    options: &[(&str, &str)],
) -> Markup {
    html! {
        label.field {
            span { (label) }
            select name=(name) {
                @for (value, title) in options {
                    option value=(value) selected[*value == current] { (title) }
                }
            }
        }
    }
}

/// Renders a form with a single button.
pub(crate) fn button(to: &str, action: &str, label: &str) -> Markup {
    html! {
        form method="post" action=(to) { button name="do" value=(action) { (label) } }
    }
}

/// Renders a dialog. It is opened by `button type="button" popovertarget=(id)`, or by a link with
/// the fragment `#id`. It closes when a form in it has succeeded.
pub(crate) fn dialog(id: &str, title: &str, body: &Markup) -> Markup {
    html! {
        div.dialog id=(id) popover role="dialog" aria-label=(title) tabindex="-1" {
            div.dialog-head {
                h2 { (title) }
                button.icon-button type="button" popovertarget=(id) popovertargetaction="hide"
                    aria-label=(strings::close()) { (icon(lucide::LuX)) }
            }
            div.dialog-body { (body) }
        }
    }
}

/// Renders a drop-down menu of links, buttons and single-button forms. A dialog that one of them
/// opens belongs outside the menu.
pub(crate) fn menu(items: &Markup) -> Markup {
    html! {
        details.menu {
            summary.icon-button aria-label=(strings::more_actions()) { (icon(lucide::LuEllipsis)) }
            div.menu-items { (items) }
        }
    }
}

/// The box for writing a message, which stays at the bottom of the screen. It posts `text`.
#[derive(Debug)]
pub(crate) struct Composer<'a> {
    /// The path to post to.
    pub(crate) to: &'a str,
    /// The value of `do`.
    pub(crate) action: &'a str,
    /// The label and placeholder.
    pub(crate) label: &'a str,
    /// The names that `@` completes.
    pub(crate) names: &'a [&'a str],
    /// Hidden fields, checkboxes and notes, shown beside the button.
    pub(crate) extra: Markup,
}

impl maud::Render for Composer<'_> {
    fn render(&self) -> Markup {
        html! {
            form.composer #composer method="post" action=(self.to) {
                div.composer-box {
                    textarea name="text" rows="1" required dir="auto" aria-label=(self.label)
                        placeholder=(self.label) data-key="c" data-enter-sends
                        data-names=(self.names.join("\n")) {}
                    div.composer-foot {
                        div.composer-extra { (self.extra) }
                        span.composer-keys { (strings::send_keys()) }
                        button.primary name="do" value=(self.action) {
                            (icon(lucide::LuSendHorizontal)) (strings::send())
                        }
                    }
                }
            }
        }
    }
}
