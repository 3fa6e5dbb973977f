//! The QR code that signs a phone in, with an explanation of the certificate warning.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::browsers::BrowserLink;
use qrcode::{Color, QrCode};

use crate::ui;

/// The quiet zone around the QR code, in modules.
const MARGIN: usize = 4;

/// Renders the login link for a phone as a QR code.
///
/// # Errors
/// Never in practice: a link is short enough for a QR code.
pub(crate) fn invitation(link: &BrowserLink) -> Result<Markup, ApiError> {
    let code = QrCode::new(&link.url).map_err(|error| ApiError::internal(error.to_string()))?;
    let side = code.width() + 2 * MARGIN;
    Ok(html! {
        h2 { "On your phone" }
        svg.code viewBox=(format!("0 0 {side} {side}")) role="img" aria-label="QR code" {
            path d=(svg_path(&code)) {}
        }
        p { "Scan this QR code with a phone on the same network." }
        (warning(link))
        p.quiet { "The link works once, until " (ui::time(&link.expires_at)) "." }
    })
}

/// Explains the phone's certificate warning.
fn warning(link: &BrowserLink) -> Markup {
    html! {
        p {
            "The phone warns once about the certificate, because your cluster signed it and not "
            "a public authority. Choose “Advanced” or “Show details”, then continue."
        }
        @if let Some(certificate) = &link.certificate {
            details {
                summary { "Verify the certificate" }
                p { "The certificate that the phone shows has this SHA-256 fingerprint:" }
                p { code { (certificate) } }
            }
        }
    }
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
