//! The catalogue of every text that the web UI shows, in English and Simplified Chinese.
//!
//! Each entry is a function that returns the text in the language of the request, so the compiler
//! finds missing and unused texts, and translations that lack a value. Messages from the API, such
//! as errors, are translated by `reasons.rs`.
//!
//! ```text
//! catalogue! {
//!     title = "Inbox", "收件箱";
//!     sent_to(name) = "Sent to {name}", "已发送给 {name}";
//!     files(count) = "{count} file", "{count} files", "{count} 个文件";
//! }
//! ```

use axum::http::HeaderMap;
use axum::http::header::ACCEPT_LANGUAGE;

/// Defines texts. With two English forms, the first is used if the first value is 1.
macro_rules! catalogue {
    ($($name:ident $(($($value:ident),+))? = $($text:literal),+;)*) => {
        $(catalogue!(@entry $name [$($($value)+)?] $($text),+);)*
    };
    (@entry $name:ident [] $english:literal, $chinese:literal) => {
        pub(crate) fn $name() -> &'static str {
            match $crate::strings::Language::current() {
                $crate::strings::Language::English => $english,
                $crate::strings::Language::Chinese => $chinese,
            }
        }
    };
    (@entry $name:ident [$($value:ident)+] $english:literal, $chinese:literal) => {
        pub(crate) fn $name($($value: impl std::fmt::Display),+) -> String {
            match $crate::strings::Language::current() {
                $crate::strings::Language::English => format!($english, $($value = $value),+),
                $crate::strings::Language::Chinese => format!($chinese, $($value = $value),+),
            }
        }
    };
    (@entry $name:ident [$count:ident $($value:ident)*]
        $one:literal, $many:literal, $chinese:literal) => {
        pub(crate) fn $name(
            $count: impl std::fmt::Display $(, $value: impl std::fmt::Display)*
        ) -> String {
            match $crate::strings::Language::current() {
                $crate::strings::Language::English if $count.to_string() == "1" => {
                    format!($one, $count = $count $(, $value = $value)*)
                }
                $crate::strings::Language::English => {
                    format!($many, $count = $count $(, $value = $value)*)
                }
                $crate::strings::Language::Chinese => {
                    format!($chinese, $count = $count $(, $value = $value)*)
                }
            }
        }
    };
}

pub(crate) mod activity;
pub(crate) mod agents;

pub(crate) mod chat;

pub(crate) mod demo;
pub(crate) mod errors;
pub(crate) mod inbox;
pub(crate) mod layout;
pub(crate) mod machines;

pub(crate) mod more;

pub(crate) mod notifications;
pub(crate) mod permissions;
pub(crate) mod projects;
pub(crate) mod repositories;

pub(crate) mod search;

pub(crate) mod tasks;

pub(crate) mod ui;
pub(crate) mod usage;

tokio::task_local! {
    static LANGUAGE: Language;
}

/// A language of the web UI.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Language {
    #[default]
    English,
    /// Simplified Chinese.
    Chinese,
}

impl Language {
    /// Returns the language that a browser prefers.
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        headers.get(ACCEPT_LANGUAGE).and_then(|it| it.to_str().ok()).map(parse).unwrap_or_default()
    }

    /// Returns the language of the request that the current task serves, or else English.
    pub(crate) fn current() -> Self {
        LANGUAGE.try_with(|language| *language).unwrap_or_default()
    }

    /// Runs a future in which texts have this language.
    pub(crate) async fn scope<T>(self, future: impl Future<Output = T>) -> T {
        LANGUAGE.scope(self, future).await
    }

    /// Runs a function in which texts have this language, such as one on a blocking thread.
    pub(crate) fn sync_scope<T>(self, function: impl FnOnce() -> T) -> T {
        LANGUAGE.sync_scope(self, function)
    }

    /// Returns the BCP 47 tag.
    pub(crate) fn tag(self) -> &'static str {
        match self {
            Self::English => "en",
            Self::Chinese => "zh-CN",
        }
    }
}

/// Returns the known language with the highest weight in an `Accept-Language` header.
fn parse(header: &str) -> Language {
    let choice = |part: &str| {
        let (tag, weight) = part.split_once(';').unwrap_or((part, "q=1"));
        let weight: f32 = weight.trim().to_ascii_lowercase().strip_prefix("q=")?.parse().ok()?;
        let language = match tag.trim().split('-').next()?.to_ascii_lowercase().as_str() {
            "en" => Language::English,
            "zh" => Language::Chinese,
            _ => return None,
        };
        (weight > 0.0).then_some((weight, language))
    };
    // Of equal weights, `max_by` takes the last, and the header prefers the first.
    let best = header.rsplit(',').filter_map(choice).max_by(|one, other| one.0.total_cmp(&other.0));
    best.map(|(_, language)| language).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    catalogue! {
        files(count, name) = "{count} file in {name}", "{count} files in {name}",
            "{name} 中有 {count} 个文件";
    }

    #[test]
    fn known_language_with_the_highest_weight_is_chosen() {
        for header in
            ["zh-CN,zh;q=0.9,en;q=0.8", "ZH", "de, zh-Hans ; q=0.5", "en;q=0.1,zh", "zh,en"]
        {
            assert_eq!(parse(header), Language::Chinese, "{header}");
        }
        for header in ["", "de-DE", "en-US,zh;q=0.9", "zh;q=0", "zh;q=x", "*", ",;,", "en,zh"] {
            assert_eq!(parse(header), Language::English, "{header}");
        }
    }

    #[test]
    fn texts_follow_the_count_and_the_language() {
        assert_eq!([files(1, "a"), files(2, "a")], ["1 file in a", "2 files in a"]);
        assert_eq!(Language::Chinese.sync_scope(|| files(1, "a")), "a 中有 1 个文件");
    }
}
