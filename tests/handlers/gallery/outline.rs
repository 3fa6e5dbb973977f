//! Reduces a page to its texts and controls.

/// The elements without an end tag.
const VOID: [&str; 7] = ["input", "img", "br", "hr", "meta", "link", "!DOCTYPE"];
/// The elements that are left out. Times depend on the machine's time zone.
const HIDDEN: [&str; 6] = ["svg", "script", "style", "time", "datalist", "kbd"];
/// The elements that begin a line.
const BLOCKS: [&str; 9] = ["p", "li", "h1", "h2", "h3", "dt", "section", "div", "summary"];

/// A tag, and the text after it.
struct Token {
    tag: String,
    text: String,
    /// The number of open elements after the tag.
    depth: usize,
}

impl Token {
    fn name(&self) -> &str {
        self.tag.split(' ').next().unwrap()
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.tag.split_once(&format!(" {name}=\""))?.1.split('"').next()
    }

    fn has_class(&self, name: &str) -> bool {
        self.attribute("class").is_some_and(|all| all.split(' ').any(|class| class == name))
    }

    fn is_hidden(&self) -> bool {
        // The gallery has no repositories, so a diff is still loading, or has failed to load.
        let is_diff = matches!(self.attribute("id"), Some("review-loading" | "review-failure"));
        is_diff || HIDDEN.contains(&self.name()) || self.has_class("dialog")
    }

    /// Describes a button, a link that looks like one, or a badge.
    fn control(&self) -> Option<String> {
        let is_control = self.name() == "button" || self.has_class("button");
        if !is_control && !self.has_class("badge") && self.attribute("data-to").is_none() {
            return None;
        }
        let names = ["class", "value", "popovertarget", "href", "data-to"];
        let values: Vec<_> = names.iter().filter_map(|name| self.attribute(name)).collect();
        let link = |value: &&str| value.find("/tasks").map_or(*value, |at| &value[at..]).to_owned();
        Some(values.iter().map(link).collect::<Vec<_>>().join(" "))
    }
}

/// The tags of a page.
pub(super) struct Page(Vec<Token>);

impl Page {
    pub(super) fn parse(html: &str) -> Self {
        let mut tokens = Vec::new();
        let mut depth = 0_usize;
        for (tag, text) in html.split('<').filter_map(|piece| piece.split_once('>')) {
            if tag.starts_with('/') {
                depth = depth.saturating_sub(1);
            } else if !tag.ends_with('/') && !VOID.contains(&tag.split(' ').next().unwrap()) {
                depth += 1;
            }
            tokens.push(Token { tag: tag.to_owned(), text: text.to_owned(), depth });
        }
        Self(tokens)
    }

    fn position(&self, id: &str) -> Option<usize> {
        self.0.iter().position(|token| token.attribute("id") == Some(id) || token.name() == id)
    }

    /// Returns the id of the section that has an element.
    pub(super) fn section_of(&self, id: &str) -> Option<&str> {
        let before = &self.0[..self.position(id)?];
        before.iter().rfind(|token| token.name() == "section")?.attribute("id")
    }

    /// Returns the texts and controls of the element with this id or name, without its dialogs.
    pub(super) fn outline(&self, id: &str) -> String {
        let Some(start) = self.position(id) else { return String::new() };
        let inside = self.0[start..].iter().take_while(|token| token.depth >= self.0[start].depth);
        let mut text = String::new();
        let mut hidden_depth = None;
        for token in inside {
            hidden_depth = hidden_depth.filter(|depth| token.depth >= *depth);
            if hidden_depth.is_none() && token.is_hidden() {
                hidden_depth = Some(token.depth);
            }
            if hidden_depth.is_some() {
                continue;
            }
            text.push(if BLOCKS.contains(&token.name()) { '\n' } else { ' ' });
            text.extend(token.control().map(|control| format!("[{control}] ")));
            text.extend(token.text.chars().filter(|it| !('\u{2066}'..='\u{2069}').contains(it)));
        }
        let lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        lines.filter(|line| !line.is_empty()).map(|line| format!("  {line}\n")).collect()
    }
}
