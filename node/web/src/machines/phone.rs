//! The form and the QR code that sign a phone in.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::browsers::{BrowserLink, PhoneHost, PhoneHostKind};
use qrcode::{Color, QrCode};

use crate::strings::machines as strings;
use crate::visit::Visit;
use crate::{phone_hosts, ui};

/// The quiet zone around the QR code, in modules.
const MARGIN: usize = 4;

/// Renders the form that chooses how the phone connects.
pub(super) fn form(visit: &Visit<'_>) -> Markup {
    // Submitting the form reports an error in listing them.
    let hosts = phone_hosts::list(visit.node()).unwrap_or_default();
    let titles: Vec<String> = hosts.iter().map(title).collect();
    let options: Vec<(&str, &str)> =
        hosts.iter().zip(&titles).map(|(it, title)| (it.host.as_str(), title.as_str())).collect();
    html! {
        form.stack method="post" action="/machines" {
            p { (strings::about_phones()) }
            @if !options.is_empty() {
                (ui::select_field("host", strings::phone_host(), "", &options))
            }
            @let example = strings::host_example();
            (ui::example_field("other_host", strings::other_host(), "", example, false))
            div.actions.end { button.primary name="do" value="phone" { (strings::show_code()) } }
        }
    }
}

fn title(host: &PhoneHost) -> String {
    match host.kind {
        PhoneHostKind::Lan => strings::by_address(&host.host),
        PhoneHostKind::Mdns => strings::by_name().to_owned(),
        PhoneHostKind::Vpn => {
            strings::by_vpn(ui::isolated(host.interface.as_deref().unwrap_or_default()), &host.host)
        }
    }
}

/// Renders the login link for a phone as a QR code.
///
/// # Errors
/// Never in practice: a link is short enough for a QR code.
pub(super) fn invitation(link: &BrowserLink) -> Result<Markup, ApiError> {
    let code = QrCode::new(&link.url).map_err(|error| ApiError::internal(error.to_string()))?;
    let side = code.width() + 2 * MARGIN;
    Ok(html! {
        h2 { (strings::scan_code()) }
        svg.qr-code viewBox=(format!("0 0 {side} {side}")) role="img"
            aria-label=(strings::qr_code()) { path d=(svg_path(&code)) {} }
        @if !link.custom_certificate { p.small { (strings::certificate_warning()) } }
        @if let Some(certificate) = &link.certificate {
            details.fold {
                summary { (strings::verify_certificate()) }
                p.small { (strings::fingerprint()) }
                (ui::output(certificate))
            }
        }
        p.muted.small { (strings::works_once()) " " (ui::time(&link.expires_at)) }
    })
}

/// Returns the SVG path of a QR code's dark modules.
fn svg_path(code: &QrCode) -> String {
    let colors = code.to_colors();
    let rows = colors.chunks(code.width().max(1)).enumerate();
    let dark = rows.flat_map(|(y, row)| {
        let row = row.iter().enumerate().filter(|(_, color)| **color == Color::Dark);
        row.map(move |(x, _)| format!("M{} {}h1v1h-1z", x + MARGIN, y + MARGIN))
    });
    dark.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn qr_code_has_its_corners() {
        let code = QrCode::new("https://192.168.1.5:5690/enter/0123456789abcdef").unwrap();
        let drawn = svg_path(&code);
        let far = MARGIN + code.width() - 1;
        for corner in [format!("M{MARGIN} {MARGIN}h"), format!("M{far} {MARGIN}h")] {
            assert!(drawn.contains(&corner), "{corner}");
        }
    }
}
