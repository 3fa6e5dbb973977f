//! Writes the events of a Markdown parser as HTML. All tags are literals of this module, and all
//! other text passes through maud's escaping.

use maud::{Markup, PreEscaped, Render as _, html};
use nexus_rt::terminal::escaped;
use pulldown_cmark::{
    Alignment, CodeBlockKind, Event, HeadingLevel, LinkType, Parser, Tag, TextMergeStream,
};

use super::inline::{self, Target};
use crate::highlight;
use crate::strings::{chat as strings, ui as words};
use crate::ui::{self, lucide};

/// The maximum nesting of elements.
const DEPTH_MAX: usize = 32;
/// The end tag of a link.
const LINK_END: &str = "</a>";

/// The rendering of headings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Headings {
    /// As paragraphs that look like headings.
    Styled,
    /// As headings, from `h2` on.
    Outline,
}

/// Renders a text of `bytes` bytes; `None` if it nests too deeply or its HTML is out of proportion.
pub(super) fn write(parser: Parser<'_>, bytes: usize, headings: Headings) -> Option<Markup> {
    let html_bytes_max = (bytes * 40 + 4 * 1024).min(bytes * 4 + 256 * 1024);
    let mut writer = Writer {
        html: String::new(),
        end_tags: Vec::new(),
        headings,
        columns: Vec::new(),
        column: 0,
        is_in_table_head: false,
    };
    let mut events = TextMergeStream::new(parser).peekable();
    while let Some(event) = events.next() {
        if let Event::Start(Tag::CodeBlock(kind)) = &event {
            let mut code = String::new();
            // This also consumes the end of the block.
            while let Some(Event::Text(text)) = events.next() {
                code.push_str(&text);
            }
            writer.html.push_str(&code_block(kind, &code).0);
        } else {
            writer.event(event, matches!(events.peek(), Some(Event::End(_))));
        }
        if writer.end_tags.len() > DEPTH_MAX || writer.html.len() > html_bytes_max {
            return None;
        }
    }
    Some(PreEscaped(writer.html))
}

struct Writer {
    html: String,
    /// The end tags of the open elements, outermost first.
    end_tags: Vec<&'static str>,
    headings: Headings,
    /// The columns of the current table.
    columns: Vec<Alignment>,
    /// The index of the next cell in its row.
    column: usize,
    is_in_table_head: bool,
}

impl Writer {
    /// Writes an event. `is_last` is set if the end of an element follows it.
    fn event(&mut self, event: Event<'_>, is_last: bool) {
        match event {
            Event::Start(tag) => {
                let end_tag = self.start(tag, is_last);
                self.end_tags.push(end_tag);
            }
            Event::End(_) => self.html.push_str(self.end_tags.pop().unwrap_or_default()),
            Event::Text(text) if !self.is_in_link() => self.html.push_str(&inline::render(&text).0),
            Event::Text(text)
            | Event::Html(text)
            | Event::InlineHtml(text)
            | Event::InlineMath(text)
            | Event::DisplayMath(text) => self.text(&text),
            Event::Code(text) => self.element("<code>", &text, "</code>"),
            Event::FootnoteReference(name) => self.element("<sup>[", &name, "]</sup>"),
            Event::SoftBreak | Event::HardBreak => self.html.push_str("<br>\n"),
            Event::Rule => self.html.push_str("<hr>"),
            Event::TaskListMarker(is_done) => {
                let label = if is_done { strings::item_done() } else { strings::item_open() };
                let mark =
                    html! { span.markdown-task.done[is_done] role="img" aria-label=(label) {} };
                self.html.push_str(&mark.0);
            }
        }
    }

    fn text(&mut self, text: &str) {
        escaped(text).render_to(&mut self.html);
    }

    fn element(&mut self, before: &'static str, text: &str, after: &'static str) {
        self.html.push_str(before);
        self.text(text);
        self.html.push_str(after);
    }

    fn is_in_link(&self) -> bool {
        self.end_tags.contains(&LINK_END)
    }

    /// Writes a start tag, and returns its end tag.
    fn start(&mut self, tag: Tag<'_>, is_empty: bool) -> &'static str {
        let (start, end) = match tag {
            Tag::Paragraph => ("<p>", "</p>"),
            Tag::HtmlBlock => ("<p class=\"markdown-source\">", "</p>"),
            Tag::Heading { level, .. } => heading(level, self.headings),
            Tag::BlockQuote(_) => ("<blockquote>", "</blockquote>"),
            Tag::List(None) => ("<ul>", "</ul>"),
            Tag::List(Some(first)) => {
                self.element("<ol start=\"", &first.to_string(), "\">");
                return "</ol>";
            }
            Tag::Item => ("<li>", "</li>"),
            Tag::FootnoteDefinition(name) => {
                self.element("<div class=\"markdown-footnote\"><sup>[", &name, "]</sup>");
                return "</div>";
            }
            Tag::Table(columns) => {
                self.columns = columns;
                ("<div class=\"table\" tabindex=\"0\"><table>", "</tbody></table></div>")
            }
            Tag::TableHead => {
                self.column = 0;
                self.is_in_table_head = true;
                ("<thead><tr>", "</tr></thead><tbody>")
            }
            Tag::TableRow => {
                self.column = 0;
                self.is_in_table_head = false;
                ("<tr>", "</tr>")
            }
            Tag::TableCell => self.cell(),
            Tag::Emphasis => ("<em>", "</em>"),
            Tag::Strong => ("<strong>", "</strong>"),
            Tag::Strikethrough => ("<del>", "</del>"),
            Tag::Link { link_type: LinkType::Email, dest_url, .. } => {
                return self.link(&format!("mailto:{dest_url}"), is_empty);
            }
            Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. } => {
                return self.link(&dest_url, is_empty);
            }
            // Code blocks are written whole, and the parser's options exclude the others.
            Tag::CodeBlock(_)
            | Tag::DefinitionList
            | Tag::DefinitionListTitle
            | Tag::DefinitionListDefinition
            | Tag::Superscript
            | Tag::Subscript
            | Tag::MetadataBlock(_) => ("", ""),
        };
        self.html.push_str(start);
        end
    }

    fn cell(&mut self) -> (&'static str, &'static str) {
        let alignment = self.columns.get(self.column).copied().unwrap_or(Alignment::None);
        self.column += 1;
        match (self.is_in_table_head, alignment) {
            (true, Alignment::None | Alignment::Left) => ("<th>", "</th>"),
            (true, Alignment::Center) => ("<th class=\"markdown-center\">", "</th>"),
            (true, Alignment::Right) => ("<th class=\"number\">", "</th>"),
            (false, Alignment::None | Alignment::Left) => ("<td>", "</td>"),
            (false, Alignment::Center) => ("<td class=\"markdown-center\">", "</td>"),
            (false, Alignment::Right) => ("<td class=\"number\">", "</td>"),
        }
    }

    /// Starts a link, and returns its end tag. A link without text shows its URL.
    fn link(&mut self, url: &str, is_empty: bool) -> &'static str {
        let target = if self.is_in_link() { Target::Other } else { Target::of(url) };
        let (before, after, end) = match target {
            Target::External => {
                ("<a href=\"", "\" rel=\"noreferrer\" target=\"_blank\">", LINK_END)
            }
            Target::Page => ("<a href=\"", "\">", LINK_END),
            Target::Other => ("<span class=\"markdown-unlinked\" title=\"", "\">", "</span>"),
        };
        self.element(before, url, after);
        if is_empty {
            self.text(url);
        }
        end
    }
}

fn heading(level: HeadingLevel, headings: Headings) -> (&'static str, &'static str) {
    match (headings, level) {
        (Headings::Styled, HeadingLevel::H1 | HeadingLevel::H2) => {
            ("<p class=\"markdown-heading markdown-large\">", "</p>")
        }
        (Headings::Styled, _) => ("<p class=\"markdown-heading\">", "</p>"),
        (Headings::Outline, HeadingLevel::H1) => ("<h2 class=\"markdown-large\">", "</h2>"),
        (Headings::Outline, HeadingLevel::H2) => ("<h2>", "</h2>"),
        (Headings::Outline, HeadingLevel::H3) => ("<h3>", "</h3>"),
        (Headings::Outline, _) => ("<h4>", "</h4>"),
    }
}

/// Renders a code block, highlighted and with a copy button.
fn code_block(kind: &CodeBlockKind<'_>, code: &str) -> Markup {
    let language = match kind {
        CodeBlockKind::Fenced(info) => info.split([' ', ',', '{']).next().unwrap_or_default(),
        CodeBlockKind::Indented => "",
    };
    let code = escaped(code);
    let lines: Vec<&str> = code.lines().collect();
    let spans = highlight::block(language, &lines);
    html! {
        div.markdown-code {
            pre tabindex="0" dir="ltr" {
                code {
                    @for (index, (line, spans)) in lines.iter().zip(spans).enumerate() {
                        @if index > 0 { "\n" }
                        @for (class, range) in spans {
                            @let part = line.get(range).unwrap_or_default();
                            @if let Some(class) = class { span class=(class) { (part) } }
                            @else { (part) }
                        }
                    }
                }
            }
            button.icon-button type="button" data-copy="" aria-label=(words::copy()) {
                (ui::icon(lucide::LuCopy))
            }
        }
    }
}
