//! Tests of the Markdown renderer.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::inline::{Part, split};
use super::*;

fn shown(text: &str) -> String {
    render(text).into_string()
}

fn parts(text: &str, kind: Part) -> Vec<&str> {
    split(text).into_iter().filter(|part| part.0 == kind).map(|part| part.1).collect()
}

#[test]
fn markdown_is_rendered() {
    let html = shown(
        "- [x] a *b* `c`\n\n| d | e |\n| - | -: |\n| 1 | 2 |\n\n[f](https://g)\nnext @ann\n\n\
         ```json\n[true]\n```",
    );
    for part in [
        "markdown-task done",
        "<em>b</em>",
        "<code>c</code>",
        "<td>1</td><td class=\"number\">2</td>",
        "<a href=\"https://g\" rel=\"noreferrer\"",
        "<br>\nnext <span class=\"mention\">@ann</span>",
        "<span class=\"syntax-constant\">true</span>",
        "data-copy=\"\"",
    ] {
        assert!(html.contains(part), "{part}: {html}");
    }
}

#[test]
fn only_a_document_adds_headings_to_the_page() {
    assert!(!shown("# One\n## Two").contains("<h"));
    let html = document("# One\n### Three").into_string();
    assert!(html.contains(">One</h2><h3>Three</h3>"), "{html}");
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
        "```\"><script>\n<script>\n```",
        "[a](<https://b/\"\\><script\\>>)",
    ] {
        let html = shown(text);
        for bad in ["<script", "<img", "href=\"j", "href=\"J", "href=\"d", "href=\"v"] {
            assert!(!html.contains(bad), "{text}: {html}");
        }
    }
    assert!(shown("[a](/tasks/1#x:y)").contains("href=\"/tasks/1#x:y\""));
}

#[test]
fn paths_of_files_are_not_linked() {
    for url in ["src/cart.py", "/home/ann/cart.py", "//tasks/1", "#top", "file:///a"] {
        assert!(!shown(&format!("[a]({url})")).contains("href"), "{url}");
    }
}

#[test]
fn bidirectional_controls_are_shown_as_escapes() {
    for text in ["a\u{202e}", "&#x202e;", "`\u{202e}`", "    \u{202e}", "http://a\u{202e}b"] {
        let html = shown(text);
        assert!(html.contains("\\u202e") && !html.contains('\u{202e}'), "{html}");
    }
}

#[test]
fn only_http_urls_become_links() {
    assert_eq!(
        parts("see https://a.example/b?c=d#e, or (http://f). http://g/(h)，好", Part::Url),
        ["https://a.example/b?c=d#e", "http://f", "http://g/(h)"]
    );
    for none in ["", "javascript:alert(1)", "https://", "a https:// b", "http", "ftp://x"] {
        assert!(parts(none, Part::Url).is_empty(), "{none}");
    }
    assert_eq!(parts("\"https://a/<b>\"", Part::Url), ["https://a/"]);
    assert_eq!(shown("[https://a](https://b)").matches("<a ").count(), 1);
}

#[test]
fn mention_begins_a_word() {
    let text = "@ann, ask (@codex@shop). Not a@b.example, @ or https://c/@d. Thanks @bob.";
    assert_eq!(parts(text, Part::Mention), ["@ann", "@codex@shop", "@bob"]);
}

#[test]
fn long_text_is_folded_and_keeps_its_end() {
    assert!(!shown("short").contains("<details"));
    let long = shown(&"ü".repeat(FOLD_BYTES));
    assert!(long.contains("<details") && long.matches('ü').count() == FOLD_BYTES);
    let huge = shown(&"x".repeat(TEXT_BYTES_MAX + 1_000_000));
    assert!(huge.contains("1000000 more characters") && huge.contains(&"x".repeat(1_000_000)));
}

#[test]
fn excessive_markup_is_shown_as_its_source() {
    for text in [format!("{}deep", "> ".repeat(10_000)), "```\n```\n".repeat(10_000)] {
        let html = shown(&text);
        assert!(html.contains("markdown-source") && html.len() < 4 * text.len());
    }
}

#[test]
fn summary_is_one_line_without_syntax() {
    let text = "# Plan\n\nUse **cou**pons\n- `a`\n  - [b](https://c)\u{202e}";
    assert_eq!(plain(text, 80), "Plan Use coupons a b");
    assert_eq!(plain(text, 5), "Plan…");
}

proptest! {
    #![proptest_config(Config {
        rng_seed: RngSeed::Fixed(28),
        failure_persistence: None,
        ..Config::default()
    })]

    #[test]
    fn output_has_only_allowed_elements_and_closes_them(
        text in "[<>a-c1.@|~^!\\[\\]()*_`#&;:/\"'=\n -]{0,80}",
    ) {
        let ours = [
            "div", "p", "a", "em", "strong", "code", "pre", "ul", "ol", "li", "blockquote", "del",
            "table", "thead", "tbody", "tr", "th", "td", "sup", "span", "button",
        ];
        let html = shown(&text).replace(&crate::ui::icon(crate::ui::lucide::LuCopy).0, "");
        let mut open = Vec::new();
        for tag in html.split('<').skip(1) {
            let name = tag.split([' ', '>']).next().unwrap();
            if let Some(name) = name.strip_prefix('/') {
                prop_assert_eq!(open.pop(), Some(name), "{}", html);
            } else if !["br", "hr"].contains(&name) {
                prop_assert!(ours.contains(&name), "{}: {}", name, html);
                open.push(name);
            }
        }
        prop_assert!(open.is_empty(), "{}", html);
    }

    #[test]
    fn splitting_keeps_all_text(text in "(https?://|[@a.ü() ]){0,20}") {
        let whole: String = split(&text).into_iter().map(|part| part.1).collect();
        prop_assert_eq!(whole.as_str(), text.as_str());
    }
}
