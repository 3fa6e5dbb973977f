//! The contents of a page, as its module returns them to the layout.

use maud::Markup;

/// The contents of a page, without the navigation.
#[derive(Debug)]
pub(crate) struct View {
    /// The heading and the title of the tab.
    pub(crate) title: String,
    /// The contents below the header. A request for a part gets only this.
    pub(crate) body: Markup,
    /// The title and the path of the page above this one.
    pub(crate) parent: Option<(String, String)>,
    /// An avatar or an icon before the heading.
    pub(crate) symbol: Option<Markup>,
    /// Badges after the heading.
    pub(crate) status: Option<Markup>,
    /// The buttons of the header.
    pub(crate) actions: Option<Markup>,
    /// The second row of the header: tabs, filters or facts.
    pub(crate) toolbar: Option<Markup>,
    /// The arrangement of the body.
    pub(crate) width: Width,
}

/// The arrangement of a page's body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Width {
    /// A centred column with margins, for text and forms.
    Column,
    /// The whole width and height without margins, for lists, boards and split views.
    Full,
}

impl View {
    /// Creates a view with a centred column.
    pub(crate) fn new(title: impl Into<String>, body: Markup) -> Self {
        Self {
            title: title.into(),
            body,
            parent: None,
            symbol: None,
            status: None,
            actions: None,
            toolbar: None,
            width: Width::Column,
        }
    }

    /// Links to the page above this one.
    pub(crate) fn parent(self, title: impl Into<String>, path: impl Into<String>) -> Self {
        Self { parent: Some((title.into(), path.into())), ..self }
    }

    /// Sets the avatar or icon before the heading.
    pub(crate) fn symbol(self, symbol: Markup) -> Self {
        Self { symbol: Some(symbol), ..self }
    }

    /// Sets the badges after the heading.
    pub(crate) fn status(self, status: Markup) -> Self {
        Self { status: Some(status), ..self }
    }

    /// Sets the buttons of the header.
    pub(crate) fn actions(self, actions: Markup) -> Self {
        Self { actions: Some(actions), ..self }
    }

    /// Sets the second row of the header.
    pub(crate) fn toolbar(self, toolbar: Markup) -> Self {
        Self { toolbar: Some(toolbar), ..self }
    }

    /// Gives the body the whole width.
    pub(crate) fn full_width(self) -> Self {
        Self { width: Width::Full, ..self }
    }
}
