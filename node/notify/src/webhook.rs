//! Webhooks: their URLs, and the requests of each format.
//!
//! A URL is a secret, and every machine reads the last error, so no error repeats any part of it. A
//! response could repeat it too, so only its status and `Retry-After` are read.

use std::time::Duration;

use data_encoding::BASE64;
use nexus_agents::endpoints::outbound_client;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::notifications::{Format, Webhook};
use nexus_domain::limits::notifications::URL_BYTES_MAX;
use nexus_node_format::time::http_millis;
use nexus_rt::Jobs;
use reqwest::header::HeaderMap;
use reqwest::{Client, RequestBuilder, StatusCode, Url};
use serde_json::json;

use crate::attempt::{Failure, TIMEOUT};
use crate::notice::{Notice, encode_path};

/// The error for settings from which no HTTP client can be built.
const NO_CLIENT: &str = "cannot send: check the node's proxy and certificate settings";

/// Parses the URL in a field of a request.
pub(crate) fn parse_url(field: &str, text: &str) -> Result<Url, ApiError> {
    let text = text.trim();
    let is_valid = |url: &Url| {
        matches!(url.scheme(), "http" | "https")
            && url.as_str().len() <= URL_BYTES_MAX
            && !text.contains(|it: char| it.is_whitespace() || it.is_control())
    };
    Url::parse(text).ok().filter(is_valid).ok_or_else(|| {
        let rule = "is not a valid URL: give one that begins with https:// or http://, has no \
                    spaces, and has at most 2,048 characters";
        ApiError::of_field(ErrorCode::InvalidArguments, field, rule)
    })
}

/// Parses the base URL of links, and returns it without a final slash.
pub(crate) fn parse_link(text: &str) -> Result<String, ApiError> {
    let url = parse_url("link", text)?;
    let has_login = !url.username().is_empty() || url.password().is_some();
    if has_login || url.query().is_some() || url.fragment().is_some() {
        let rule = "must have no password, query or fragment: give a base URL such as \
                    https://desk.example:5690";
        return Err(ApiError::of_field(ErrorCode::InvalidArguments, "link", rule));
    }
    Ok(encode_path(url.as_str().trim_end_matches('/')))
}

/// Guesses the format that a URL expects.
pub(crate) fn guess_format(url: &Url) -> Format {
    let host = url.host_str().unwrap_or_default();
    // Discord accepts Slack's format at a path with this ending.
    if host == "hooks.slack.com" || url.path().ends_with("/slack") {
        Format::Slack
    } else if host.split(['.', '-']).any(|word| word == "ntfy") {
        Format::Ntfy
    } else {
        Format::Json
    }
}

/// Returns a URL without its login, path and query.
pub(crate) fn mask(url: &str) -> String {
    let origin = Url::parse(url).map(|url| url.origin().ascii_serialization());
    format!("{}/…", origin.unwrap_or_default())
}

/// Posts a notification.
pub(crate) async fn send(jobs: &Jobs, webhook: &Webhook, notice: &Notice) -> Result<(), Failure> {
    let attempt = async {
        let url = webhook.url.0.clone();
        // Building a client reads the system's certificates.
        let client = jobs.blocking("webhook client", move || outbound_client(&url)).await;
        let client = client.map_err(|error| Failure::transient(&error.to_string()))?;
        let client = client.map_err(|_may_name_host| Failure::permanent(NO_CLIENT))?;
        match request(&client, webhook, notice).send().await {
            Ok(response) => check_status(response.status()).map_err(|failure| Failure {
                retry_after: retry_after(response.headers()).unwrap_or_default(),
                ..failure
            }),
            Err(error) => {
                Err(Failure::transient(cause_of(&nexus_rt::error_chain(&error.without_url()))))
            }
        }
    };
    let result = tokio::time::timeout(TIMEOUT, Box::pin(attempt)).await;
    result.unwrap_or_else(|_elapsed| Err(Failure::timed_out()))
}

/// Returns a fixed text for the error of a request, whose causes can name the host or its address.
fn cause_of(error: &str) -> &'static str {
    let error = error.to_lowercase();
    if error.contains("certificate") {
        "the receiver's certificate is not valid"
    } else if error.contains("dns") {
        "the receiver's name was not found"
    } else if error.contains("refused") {
        "the receiver refused the connection"
    } else {
        "the connection to the receiver failed"
    }
}

/// Reads `Retry-After`: a number of seconds, or a date by the receiver's own clock.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let value = headers.get("retry-after")?.to_str().ok()?.trim();
    if let Ok(seconds) = value.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let now = http_millis(headers.get("date")?.to_str().ok()?)?;
    Some(Duration::from_millis(http_millis(value)?.saturating_sub(now)))
}

fn check_status(status: StatusCode) -> Result<(), Failure> {
    match status.as_u16() {
        200..300 => Ok(()),
        300..400 => Err(Failure::permanent(&format!(
            "status {status}: redirects are not followed, so add the final URL"
        ))),
        408 | 429 | 500.. => Err(Failure::transient(&format!("status {status}"))),
        _ => Err(Failure::permanent(&format!("status {status}: check the URL and the format"))),
    }
}

fn request(client: &Client, webhook: &Webhook, notice: &Notice) -> RequestBuilder {
    let request = client.post(webhook.url.0.as_str());
    match webhook.format {
        Format::Json => request.json(notice),
        Format::Slack => request.json(&json!({"text": slack_text(notice), "unfurl_links": false})),
        Format::Ntfy => request
            .header("Content-Type", "text/plain; charset=utf-8")
            .header("Title", ntfy_header(&notice.title))
            .header("Click", notice.link.as_str())
            .header("Priority", if notice.urgent { "high" } else { "default" })
            .body(notice.body().to_owned()),
    }
}

/// Encodes a header as in RFC 2047, unless it is plain ASCII that ntfy would not decode.
fn ntfy_header(text: &str) -> String {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) && !text.contains("=?") {
        text.to_owned()
    } else {
        format!("=?UTF-8?B?{}?=", BASE64.encode(text.as_bytes()))
    }
}

fn slack_text(notice: &Notice) -> String {
    // Other tools with this format, such as Mattermost, take a bare `@channel` as a mention.
    let plain = |text: &str| escape_markup(text).replace('@', "@\u{200b}");
    let link = escape_markup(&notice.link);
    format!("<{link}|{}>\n{}", plain(&notice.title), plain(&notice.text)).trim_end().to_owned()
}

/// Escapes the characters that begin markup in Slack and on Linux desktops.
pub(crate) fn escape_markup(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notice::tests::{STYLE, item};

    #[test]
    fn format_is_guessed_from_the_url() {
        for (url, format) in [
            ("https://ntfy.sh/topic", Format::Ntfy),
            ("http://ntfy.home.example:8080/topic", Format::Ntfy),
            ("https://hooks.slack.com/services/a/b", Format::Slack),
            ("https://chat.example/api/webhooks/1/a/slack", Format::Slack),
            ("https://hooks.example/ntfy", Format::Json),
        ] {
            assert_eq!(guess_format(&parse_url("url", url).unwrap()), format, "{url}");
        }
    }

    #[test]
    fn invalid_url_is_refused_without_being_repeated() {
        let long = format!("https://hooks.example/secret{}", "a".repeat(URL_BYTES_MAX));
        for url in ["", "secret", "file:///secret", "https://", "http://a/secret\r\nb: c", &long] {
            let error = parse_url("url", url).unwrap_err();
            assert!(!error.to_string().contains("secret"), "{error}");
        }
        assert_eq!(parse_link("HTTPS://Desk:5690/").unwrap(), "https://desk:5690");
        assert!(parse_link("https://a:b@desk").is_err() && parse_link("https://desk?a").is_err());
    }

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        for (value, seconds) in
            [("30", Some(30)), ("Wed, 21 Oct 2015 07:30:00 GMT", Some(120)), ("-1", None)]
        {
            let mut headers = HeaderMap::new();
            headers.insert("date", "Wed, 21 Oct 2015 07:28:00 GMT".parse().unwrap());
            headers.insert("retry-after", value.parse().unwrap());
            assert_eq!(retry_after(&headers), seconds.map(Duration::from_secs), "{value}");
        }
    }

    #[test]
    fn error_of_a_request_names_no_host() {
        for (error, word) in [
            ("invalid peer certificate: not valid for name \"walrus.example\"", "certificate"),
            ("dns error: no address for walrus.example", "not found"),
            ("tcp connect error: walrus.example: Connection refused", "refused"),
            ("tunnel to walrus.example has ended", "failed"),
        ] {
            assert!(cause_of(error).contains(word) && !cause_of(error).contains("walrus"));
        }
    }

    #[test]
    fn masked_url_has_only_its_origin() {
        let url = "https://ann:secret@hooks.example:8443/secret?auth=secret#secret";
        assert_eq!(mask(url), "https://hooks.example:8443/…");
    }

    #[test]
    fn text_cannot_become_a_mention_a_link_or_a_header() {
        let notice = Notice::of(&[item("a", "<!channel> @here <http://a|b> &amp;")], STYLE);
        let text = slack_text(&notice);
        assert!(text.starts_with("<https://desk:5690/chat/with/claude:ada|"), "{text}");
        let escaped = "&lt;!channel&gt; @\u{200b}here &lt;http://a|b&gt; &amp;amp;";
        assert!(text.ends_with(escaped), "{text}");
        assert_eq!(ntfy_header("ada needs approval"), "ada needs approval");
        for title in ["é", "a\r\nClick: b", "=?UTF-8?B?Cg==?="] {
            let encoded = format!("=?UTF-8?B?{}?=", BASE64.encode(title.as_bytes()));
            assert_eq!(ntfy_header(title), encoded);
        }
    }
}
