//! Who looks at which page, and how pages call the tools.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};

use maud::Markup;
use nexus_contract::browsers::PERSON;
use nexus_contract::http::ToolCall;
use nexus_contract::{ApiError, ErrorCode, Tool};
use nexus_node_coding::Follows;
use nexus_node_core::caller::display_name;
use nexus_node_http::node::Node;
use serde_json::{Map, Value};
use tokio::sync::OnceCell;

use crate::address::Address;
use crate::home::Needs;
use crate::sessions::Browser;
use crate::{WebUi, parts};

/// One look of a person at a page.
pub(crate) struct Visit<'a> {
    /// What all handlers share.
    pub(crate) web: &'a Arc<WebUi>,
    /// Who looks: `person:NAME`.
    pub(crate) person: &'a str,
    /// The session of the browser.
    pub(crate) browser: &'a Browser,
    /// The page.
    pub(crate) address: &'a Address,
    /// As of when the page is, if something on it is stale.
    stale: Mutex<Option<String>>,
    /// What the page shows of coding agents, beside the log.
    follows: Mutex<Option<Follows>>,
    needs: OnceCell<Needs>,
}

impl<'a> Visit<'a> {
    /// Begins a visit.
    pub(crate) fn new(web: &'a Arc<WebUi>, browser: &'a Browser, address: &'a Address) -> Self {
        Self {
            web,
            person: &browser.person,
            browser,
            address,
            stale: Mutex::default(),
            follows: Mutex::default(),
            needs: OnceCell::new(),
        }
    }

    /// Checks that this session may give others access, which a phone may not.
    pub(crate) fn check_may_grant(&self) -> Result<(), ApiError> {
        if self.browser.phone {
            let text = "a phone cannot invite machines, add phones or grant permissions: use \
                        `nexus open` or the command line on the machine";
            return Err(ApiError::new(ErrorCode::Unidentified, text));
        }
        Ok(())
    }

    /// Returns the node.
    pub(crate) fn node(&self) -> &'a Node {
        &self.web.node
    }

    /// Returns the person's name.
    pub(crate) fn name(&self) -> &'a str {
        self.person.strip_prefix(PERSON).unwrap_or(self.person)
    }

    /// Returns the address under which the person's calls are counted: each has a limit alone.
    pub(crate) fn client(&self) -> IpAddr {
        Ipv4Addr::LOCALHOST.into()
    }

    /// Returns what waits for the person; every page says how much that is.
    pub(crate) async fn needs(&self) -> &Needs {
        Box::pin(self.needs.get_or_init(|| Needs::load(self))).await
    }

    /// Shows who somebody is whose id alone is known.
    pub(crate) fn who(&self, id: &str) -> Markup {
        parts::who(id, &display_name(&self.node().context, id))
    }

    /// Notes that something on the page is stale.
    pub(crate) fn note_stale(&self, as_of: Option<String>) {
        if let Some(as_of) = as_of {
            *nexus_rt::lock(&self.stale) = Some(as_of);
        }
    }

    /// Returns as of when the page is, if something on it is stale.
    pub(crate) fn stale(&self) -> Option<String> {
        nexus_rt::lock(&self.stale).clone()
    }

    /// Has an open page change with what it shows of coding agents.
    pub(crate) fn follow(&self, follows: Follows) {
        *nexus_rt::lock(&self.follows) = Some(follows);
    }

    /// Returns what the page shows of coding agents.
    pub(crate) fn follows(&self) -> Option<Follows> {
        nexus_rt::lock(&self.follows).take()
    }

    /// Calls a tool that reads. Nobody's place in the messages moves.
    pub(crate) async fn ask<T: Tool>(&self, input: &T::Input) -> Result<T::Output, ApiError> {
        let call = ToolCall { tool: T::NAME.to_owned(), args: json(input)?, ..ToolCall::default() };
        let result = Box::pin(self.node().tools.call(call)).await?;
        let is_stale = result.get("stale").is_some_and(|stale| stale == &Value::Bool(true));
        let as_of = result.get("asOf").and_then(Value::as_str).unwrap_or_default();
        self.note_stale(is_stale.then(|| as_of.to_owned()));
        output::<T>(result)
    }

    /// Calls a tool as the person. With the id that the page's script has made, it has one effect.
    pub(crate) async fn call<T: Tool>(
        &self,
        request: Option<String>,
        input: &T::Input,
    ) -> Result<T::Output, ApiError> {
        let call = ToolCall {
            tool: T::NAME.to_owned(),
            args: json(input)?,
            conversation: Some(self.person.to_owned()),
            request_id: request,
            request_id_is_optional: true,
            ..ToolCall::default()
        };
        output::<T>(Box::pin(self.node().tools.call(call)).await?)
    }
}

fn json(input: &impl serde::Serialize) -> Result<Value, ApiError> {
    serde_json::to_value(input).map_err(|error| ApiError::internal(error.to_string()))
}

fn output<T: Tool>(result: Map<String, Value>) -> Result<T::Output, ApiError> {
    let output = serde_json::from_value(Value::Object(result));
    output.map_err(|error| ApiError::internal(format!("the answer of {}: {error}", T::NAME)))
}
