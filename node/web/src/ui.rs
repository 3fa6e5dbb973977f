//! The components that pages are built from. Their styles are in
//! `node/web/page/styles/components.css`, which also lists the classes that pages use directly.

mod forms;
mod numbers;
mod people;
mod text;

pub(crate) use forms::{
    Composer, button, dialog, example_field, hidden, line_field, menu, name_field, select_field,
    text_field,
};
pub(crate) use icondata_lu as lucide;
use maud::{Markup, PreEscaped, html};
pub(crate) use numbers::{duration, grouped};
pub(crate) use people::{actor, avatar, name, profile_link};
pub(crate) use text::{clipped, command, isolated, listed, output, sentence, text};

/// The meaning of a status. Each has one colour everywhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    /// Grey: idle, ended, or not started.
    Neutral,
    /// Blue: work is in progress.
    Active,
    /// Amber: a person has to act.
    Attention,
    /// Green: done, passed or healthy.
    Success,
    /// Red: failed or risky.
    Danger,
}

impl Tone {
    /// Returns the class that sets the colours `--tone` and `--tone-soft`.
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Neutral => "neutral",
            Self::Active => "active",
            Self::Attention => "attention",
            Self::Success => "success",
            Self::Danger => "danger",
        }
    }
}

/// Renders a Lucide icon, such as `lucide::LuInbox`. Screen readers skip it.
pub(crate) fn icon(icon: icondata_core::Icon) -> Markup {
    html! { svg.icon viewBox="0 0 24 24" aria-hidden="true" { (PreEscaped(icon.data)) } }
}

/// Renders a status.
pub(crate) fn badge(tone: Tone, label: &str) -> Markup {
    html! { span.badge.(tone.class()) { (label) } }
}

/// Renders a fact with an icon, such as a branch or a machine.
pub(crate) fn chip(symbol: icondata_core::Icon, label: &str) -> Markup {
    html! { span.chip { (icon(symbol)) (text(label)) } }
}

/// Renders a key of the keyboard.
pub(crate) fn key(name: &str) -> Markup {
    html! { kbd aria-hidden="true" { (name) } }
}

/// Renders a timestamp in this machine's time zone. `times.js` makes it relative and local.
pub(crate) fn time(at: &str) -> Markup {
    let Ok(stamp) = at.parse::<jiff::Timestamp>() else { return html! { (at) } };
    let local = stamp.to_zoned_datetime(jiff::tz::TimeZone::system());
    html! { time datetime=(at) { (local.strftime("%Y-%m-%d %H:%M").to_string()) } }
}

/// Renders an empty state. `actions` are the buttons or commands for the next step.
pub(crate) fn empty(
    symbol: icondata_core::Icon,
    title: &str,
    explanation: &str,
    actions: &Markup,
) -> Markup {
    html! {
        div.empty {
            span.empty-icon { (icon(symbol)) }
            h2 { (title) }
            p { (explanation) }
            div.actions { (actions) }
        }
    }
}

/// Renders a highlighted message, such as a warning.
pub(crate) fn callout(tone: Tone, body: &Markup) -> Markup {
    let symbol = match tone {
        Tone::Neutral | Tone::Active => lucide::LuInfo,
        Tone::Attention => lucide::LuTriangleAlert,
        Tone::Success => lucide::LuCircleCheck,
        Tone::Danger => lucide::LuCircleAlert,
    };
    html! { div.callout.(tone.class()) { (icon(symbol)) div { (body) } } }
}

/// Renders tabs or filters. Each has a value, a link and a title; `current` is a value.
pub(crate) fn tabs(label: &str, current: &str, all: &[(&str, String, &str)]) -> Markup {
    html! {
        nav.tabs aria-label=(label) {
            @for (value, path, title) in all {
                a href=(path) aria-current=[(*value == current).then_some("true")] { (title) }
            }
        }
    }
}

/// The moment at which a [`part`] is loaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Load {
    /// Loads it near the viewport. Inside a `details` element, that must be open.
    Visible,
    /// Loads it on a click on its link.
    Click,
}

/// Renders a placeholder for the body of the view at `url`, which `parts.js` loads.
///
/// A loaded part stays through live updates, and is loaded again when its `url` changes. Without
/// scripts, the link opens the view as a page.
pub(crate) fn part(id: &str, url: &str, label: &str, load: Load) -> Markup {
    html! {
        div.part id=(id) data-part=(url) data-automatic[load == Load::Visible] {
            a.button.quiet.part-link href=(url) { (label) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped() {
        let bad = "<script>alert(\"1\")</script> & \u{202e}drow";
        let chip = chip(lucide::LuInbox, bad);
        for shown in [text(bad), output(bad), name("claude:<b>", bad), avatar("x", bad), chip] {
            let shown = shown.into_string();
            assert!(!shown.contains("<script") && !shown.contains("<b>"), "{shown}");
            assert!(!shown.contains('\u{202e}'), "{shown}");
        }
    }

    #[test]
    fn time_keeps_the_full_timestamp_in_its_attribute() {
        let shown = time("2026-01-02T03:04:05.678Z").into_string();
        assert!(shown.contains("datetime=\"2026-01-02T03:04:05.678Z\""), "{shown}");
    }
}
