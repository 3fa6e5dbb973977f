//! A session of the web UI without a browser.

use reqwest::{Client, Method, RequestBuilder};

/// A signed-in client that follows no redirects.
#[derive(Debug)]
pub struct Session {
    /// The client, which has no cookies of its own.
    pub client: Client,
    /// The node's address with the session's path prefix.
    pub base: String,
    /// The session cookie, as `NAME=VALUE`.
    pub cookie: String,
}

impl Session {
    /// Opens a login link.
    ///
    /// # Panics
    /// When the link is refused.
    pub async fn sign_in(link: &str) -> Self {
        let client = nexus_rt::http::plain_client().redirect(reqwest::redirect::Policy::none());
        let client = client.build().expect("a client can be built");
        let entered = client.get(link).send().await.expect("the node answers");
        let header = |name: &str| entered.headers()[name].to_str().expect("a header is text");
        let (node, _key) = link.split_once("/enter/").expect("it is a login link");
        let base = format!("{node}{}", header("location").trim_end_matches('/'));
        let cookie = header("set-cookie").split(';').next().unwrap_or_default().to_owned();
        Self { client, base, cookie }
    }

    /// Begins a request for a page.
    pub fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.client.request(method, format!("{}{path}", self.base)).header("cookie", &self.cookie)
    }

    /// Submits an encoded form, and returns the status and the text of the answer.
    ///
    /// # Panics
    /// Panics if the request fails.
    pub async fn post(&self, path: &str, form: &str) -> (u16, String) {
        let (origin, _prefix) = self.base.split_once("/session/").expect("a session has a prefix");
        let request = self.request(Method::POST, path).header("origin", origin);
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        let answer = request.body(form.to_owned()).send().await.expect("the node answers");
        (answer.status().as_u16(), answer.text().await.expect("the page arrives"))
    }

    /// Uploads an image for a task, and returns the status and the line that attaches the image.
    ///
    /// # Panics
    /// Panics if the request fails.
    pub async fn upload_image(&self, task: &str, image: &[u8]) -> (u16, String) {
        let request = self.request(Method::POST, &format!("/tasks/{task}/images"));
        let answer = request.body(image.to_vec()).send().await.expect("the node answers");
        (answer.status().as_u16(), answer.text().await.expect("the text arrives"))
    }

    /// Presses the main button of the message box on a task's page. `text` must be form-encoded.
    ///
    /// # Panics
    /// Panics if a request fails, or the page has no message box.
    pub async fn message_agent(&self, task: &str, text: &str) -> (u16, String) {
        let path = format!("/tasks/{task}");
        let page = self.get(&path).await.1;
        let (_, rest) = page.rsplit_once("name=\"effect\" value=\"").expect("the page has a box");
        let (effect, _) = rest.split_once('"').expect("the attribute ends");
        self.post(&path, &format!("do=say&effect={effect}&text={text}")).await
    }

    /// Returns the status and the text of a page.
    ///
    /// # Panics
    /// When the node does not answer.
    pub async fn get(&self, path: &str) -> (u16, String) {
        let answer = self.request(Method::GET, path).send().await.expect("the node answers");
        (answer.status().as_u16(), answer.text().await.expect("the page arrives"))
    }
}
