//! Renders untrusted Markdown safely: raw HTML is shown as text, images become links, and links are
//! restricted to the web, email and local paths.

use maud::{Markup, PreEscaped, html};
use pulldown_cmark::{CowStr, Event, LinkType, Options, Parser, Tag, TagEnd};

/// The URL schemes that links may use.
const SCHEMES: [&str; 3] = ["http", "https", "mailto"];

/// Renders a text.
pub(crate) fn render(text: &str) -> Markup {
    let options = Options::ENABLE_TABLES
        | Options::ENABLE_STRIKETHROUGH
        | Options::ENABLE_TASKLISTS
        | Options::ENABLE_FOOTNOTES;
    let mut shown = String::with_capacity(text.len().saturating_mul(2));
    pulldown_cmark::html::push_html(&mut shown, Parser::new_ext(text, options).map(sanitize));
    html! { div.markdown dir="auto" { (PreEscaped(shown)) } }
}

/// Converts raw HTML to text and images to links, and filters link targets.
fn sanitize(event: Event<'_>) -> Event<'_> {
    match event {
        Event::Html(text) | Event::InlineHtml(text) => Event::Text(text),
        Event::Start(Tag::HtmlBlock) => Event::Start(Tag::Paragraph),
        Event::End(TagEnd::HtmlBlock) => Event::End(TagEnd::Paragraph),
        Event::Start(Tag::Link { link_type, dest_url, title, id }) => {
            Event::Start(Tag::Link { link_type, dest_url: sanitize_url(dest_url), title, id })
        }
        Event::Start(Tag::Image { dest_url, title, id, .. }) => Event::Start(Tag::Link {
            link_type: LinkType::Inline,
            dest_url: sanitize_url(dest_url),
            title,
            id,
        }),
        Event::End(TagEnd::Image) => Event::End(TagEnd::Link),
        Event::TaskListMarker(is_done) => Event::Text(if is_done { "☑ " } else { "☐ " }.into()),
        other @ (Event::Start(_)
        | Event::End(_)
        | Event::Text(_)
        | Event::Code(_)
        | Event::InlineMath(_)
        | Event::DisplayMath(_)
        | Event::FootnoteReference(_)
        | Event::SoftBreak
        | Event::HardBreak
        | Event::Rule) => other,
    }
}

/// Returns a link's target, or a harmless one if its scheme is not allowed.
fn sanitize_url(address: CowStr<'_>) -> CowStr<'_> {
    // Browsers leave out white space and control characters before they look for the scheme.
    let plain: String = address.chars().filter(|character| !character.is_control()).collect();
    let plain = plain.trim().to_lowercase();
    let path = plain.find(['/', '?', '#']).unwrap_or(plain.len());
    let scheme = plain.find(':').filter(|colon| *colon < path);
    let is_allowed = match scheme.and_then(|colon| plain.get(..colon)) {
        Some(scheme) => SCHEMES.contains(&scheme),
        None => true,
    };
    if is_allowed { address } else { "#".into() }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn shown(text: &str) -> String {
        render(text).into_string()
    }

    #[test]
    fn markdown_is_rendered() {
        let text = "# One\n\n- [x] a *b* `c`\n\n| d | e |\n| - | - |\n| 1 | 2 |\n\n[f](https://g)";
        let html = shown(text);
        for part in ["<h1>One</h1>", "<em>b</em>", "<code>c</code>", "<td>1</td>", "\"https://g\""]
        {
            assert!(html.contains(part), "{part}: {html}");
        }
    }

    #[test]
    fn scripts_and_remote_content_are_neutralized() {
        for text in [
            "<script>alert(1)</script>",
            "a <img src=x onerror=alert(1)> b",
            "[a](javascript:alert(1))",
            "[a](JaVaScRiPt:alert(1))",
            "[a](&#106;avascript:alert(1))",
            "[a](<java\tscript:alert(1)>)",
            "[a](data:text/html,x)",
            "[a]: vbscript:x\n\n[a]",
            "![a](https://evil.example/x.png)",
            "<javascript:alert(1)>",
        ] {
            let html = shown(text);
            for bad in ["<script", "<img", "href=\"j", "href=\"J", "href=\"d", "href=\"v"] {
                assert!(!html.contains(bad), "{text}: {html}");
            }
        }
        assert!(shown("[a](/tasks/1#x:y)").contains("href=\"/tasks/1#x:y\""));
    }

    fn config() -> ProptestConfig {
        ProptestConfig { failure_persistence: None, ..ProptestConfig::default() }
    }

    proptest! {
        #![proptest_config(config())]

        #[test]
        fn output_has_only_allowed_elements(text in "[<>a-c!\\[\\]()*_`#&;:/\"'=\n -]{0,80}") {
            let html = shown(&text);
            for (at, _) in html.match_indices('<') {
                let name: String = html[at + 1..]
                    .trim_start_matches('/')
                    .chars()
                    .take_while(char::is_ascii_alphanumeric)
                    .collect();
                let ours = [
                    "div", "p", "a", "em", "strong", "code", "pre", "h1", "h2", "h3", "h4", "h5",
                    "h6", "ul", "ol", "li", "hr", "br", "blockquote", "del", "table", "thead",
                    "tbody", "tr", "th", "td", "sup",
                ];
                prop_assert!(ours.contains(&name.as_str()), "{name}: {html}");
            }
        }
    }
}
