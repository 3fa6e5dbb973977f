//! The context of one page request, through which pages call tools.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use maud::{Markup, html};
use nexus_contract::http::{Reading, ToolCall};
use nexus_contract::inbox::Item;
use nexus_contract::outbox::QUEUED_FIELD;
use nexus_contract::tasks::Task;
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Tool, placeholders};
use nexus_domain::{Fault, NodeId, Read};
use nexus_node_coding::WatchTarget;
use nexus_node_core::caller::display_name;
use nexus_node_core::errors::read_failed;
use nexus_node_format::names::shown_name;
use nexus_node_http::node::Node;
use nexus_node_tools::inbox::Inbox;
use nexus_node_tools::people::Detail;
use nexus_node_tools::work::tasks::{BoardView, overview, parse_task_id};
use serde_json::{Map, Value};
use tokio::sync::OnceCell;

use crate::address::Address;
use crate::sessions::Browser;
use crate::{WebUi, ui};

/// One request of a signed-in person for a page.
pub(crate) struct Visit<'a> {
    /// The shared state of the web UI.
    pub(crate) web: &'a Arc<WebUi>,
    /// The signed-in person: `person:NAME`.
    pub(crate) person: &'a str,
    /// The session of the browser.
    pub(crate) browser: &'a Browser,
    /// The page.
    pub(crate) address: &'a Address,
    /// The time of the data, if any of it is stale.
    stale: Mutex<Option<String>>,
    /// The coding agent activity that the page follows, in addition to the log.
    follows: Mutex<Option<WatchTarget>>,
    /// The keys of Inbox items that the page shows, if its path does not imply them.
    shown_items: Mutex<Vec<String>>,
    /// The revision of the task whose text and result the page shows.
    pub(crate) shown_task: OnceLock<Reading>,
    /// Set if the page lacks data that another machine did not send in time.
    is_incomplete: AtomicBool,
    /// The machines that do not answer, if the page has asked the leader about that.
    silent_machines: OnceLock<Vec<NodeId>>,
    /// Set if the page has learnt that this machine was removed from the cluster.
    pub(crate) is_removed: AtomicBool,
    /// The name of the form's field that an error is about, if the error names it otherwise.
    pub(crate) invalid_field: OnceLock<String>,
    /// Set if the form's change went to the outbox, which ends its handler with an error.
    pub(crate) is_queued: AtomicBool,
    inbox: OnceCell<Inbox>,
}

impl<'a> Visit<'a> {
    /// Creates the context of a request.
    pub(crate) fn new(web: &'a Arc<WebUi>, browser: &'a Browser, address: &'a Address) -> Self {
        Self {
            web,
            person: &browser.person,
            browser,
            address,
            stale: Mutex::default(),
            follows: Mutex::default(),
            shown_items: Mutex::default(),
            shown_task: OnceLock::new(),
            is_incomplete: AtomicBool::new(false),
            silent_machines: OnceLock::new(),
            is_removed: AtomicBool::new(false),
            invalid_field: OnceLock::new(),
            is_queued: AtomicBool::new(false),
            inbox: OnceCell::new(),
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

    /// Returns the board of a state, with the actions that the person can take.
    pub(crate) fn board<'b>(&'b self, state: &'b dyn Read) -> BoardView<'b> {
        let context = &self.node().context;
        BoardView::new(state, context).for_person(self.person, context.cluster.node())
    }

    /// Reduces the actions of a task from a tool to those that the person can take.
    pub(crate) fn keep_own_actions(&self, task: &mut Task) -> Result<(), ApiError> {
        let id = parse_task_id("id", &task.id)?;
        let read = self.node().cluster.read_local(|view| overview::actions(&self.board(view), id));
        let own = read.map_err(read_failed)?;
        task.actions.retain(|action| own.contains(action));
        Ok(())
    }

    /// Returns the person's name.
    pub(crate) fn name(&self) -> &'a str {
        self.person.caller_kind().person().unwrap_or(self.person)
    }

    /// Returns the address for rate limiting. It is loopback, so only the person's own limit
    /// applies.
    pub(crate) fn client(&self) -> IpAddr {
        Ipv4Addr::LOCALHOST.into()
    }

    /// Returns the person's Inbox, whose count every page shows. A read error leaves it empty,
    /// since the page's own reads report the error.
    pub(crate) async fn inbox(&self) -> &Inbox {
        let context = &self.node().context;
        let approver = &self.node().agents.approver;
        let is_shown = self.address.path() == "/";
        let detail = if is_shown { Detail::WithActions } else { Detail::ItemsOnly };
        let load =
            async || Inbox::load(context, approver, self.person, detail).await.unwrap_or_default();
        Box::pin(self.inbox.get_or_init(load)).await
    }

    /// Notes that the page shows an Inbox item, so that its reader is not notified of it.
    pub(crate) fn note_shown(&self, key: String) {
        nexus_rt::lock(&self.shown_items).push(key);
    }

    /// Counts the task on the page as read, for the person's later commands.
    pub(crate) fn note_read(&self) {
        if let Some(reading) = self.shown_task.get() {
            self.node().context.revisions.note_printed(self.person, reading);
        }
    }

    /// Returns the keys of the Inbox items that the page shows.
    pub(crate) async fn shown_items(&self) -> Vec<String> {
        let path = self.address.path();
        let items = self.inbox().await.items();
        let noted = nexus_rt::lock(&self.shown_items);
        let is_shown = |item: &Item| {
            // A room's path also serves older messages and lists, so a room notes its mentions.
            let is_linked = item.link.split(['#', '?']).next() == Some(path.as_str())
                && !item.link.contains("?message=");
            path == "/" || is_linked || noted.contains(&item.key)
        };
        items.into_iter().filter(is_shown).map(|item| item.key).collect()
    }

    /// Renders the name for an id. An unregistered person has no page to link to.
    pub(crate) fn name_of(&self, id: &str) -> Markup {
        let name = display_name(&self.node().context, id);
        if name == id && id.caller_kind().is_person() {
            return html! { span.name { (ui::text(shown_name(id, ""))) } };
        }
        ui::name(id, &name)
    }

    /// Notes that data is missing, so that the open page is rendered again until it arrives.
    pub(crate) fn note_incomplete(&self) {
        self.is_incomplete.store(true, Ordering::Relaxed);
    }

    /// Returns whether the page lacks data that a retry may fetch.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.is_incomplete.load(Ordering::Relaxed)
    }

    /// Notes the machines that do not answer the leader. No event reports that, so the open page is
    /// rendered again at short intervals.
    pub(crate) fn watch_machines(&self, silent: Vec<NodeId>) {
        self.silent_machines.get_or_init(|| silent);
    }

    /// Returns the machines that do not answer; `None` unless the page watches them.
    pub(crate) fn silent_machines(&self) -> Option<&[NodeId]> {
        self.silent_machines.get().map(Vec::as_slice)
    }

    /// Notes that something on the page is stale.
    pub(crate) fn note_stale(&self, as_of: Option<String>) {
        if let Some(as_of) = as_of {
            *nexus_rt::lock(&self.stale) = Some(as_of);
        }
    }

    /// Returns the time of the page's data, if any of it is stale.
    pub(crate) fn stale(&self) -> Option<String> {
        nexus_rt::lock(&self.stale).clone()
    }

    /// Makes the open page update with this coding agent activity.
    pub(crate) fn follow(&self, follows: WatchTarget) {
        *nexus_rt::lock(&self.follows) = Some(follows);
    }

    /// Takes the coding agent activity that the page follows.
    pub(crate) fn follows(&self) -> Option<WatchTarget> {
        nexus_rt::lock(&self.follows).take()
    }

    /// Reads the replicated state, and marks the page if it is stale.
    pub(crate) async fn read<T: Send>(
        &self,
        query: impl FnOnce(&nexus_raft::View<'_>) -> Result<T, Fault> + Send,
    ) -> Result<T, ApiError> {
        let node = self.node();
        let fresh = Box::pin(node.context.read(query)).await?;
        let as_of = fresh.stale.map(|stale| nexus_node_core::as_of(&node.cluster, stale.as_of));
        self.note_stale(as_of);
        Ok(fresh.value)
    }

    /// Calls a read-only tool anonymously, so no read cursor moves.
    pub(crate) async fn query<T: Tool>(&self, input: &T::Input) -> Result<T::Output, ApiError> {
        let call = ToolCall { tool: T::NAME.to_owned(), args: json(input)?, ..ToolCall::default() };
        let result = Box::pin(self.node().tools.call(call)).await?;
        let is_stale = result.get("stale").is_some_and(|stale| stale == &Value::Bool(true));
        let as_of = result.get("asOf").and_then(Value::as_str).unwrap_or_default();
        self.note_stale(is_stale.then(|| as_of.to_owned()));
        output::<T>(result)
    }

    /// Calls a tool as the person. The request id from the page's script makes retries safe.
    pub(crate) async fn call<T: Tool>(
        &self,
        request: Option<String>,
        input: &T::Input,
    ) -> Result<T::Output, ApiError> {
        output::<T>(Box::pin(self.node().tools.call(self.tool_call::<T>(request, input)?)).await?)
    }

    /// Like [`Self::call`], for a form's only change, which may wait in the outbox.
    pub(crate) async fn call_or_queue<T: Tool>(
        &self,
        request: Option<String>,
        input: &T::Input,
    ) -> Result<T::Output, ApiError> {
        let call = ToolCall { queue: true, ..self.tool_call::<T>(request, input)? };
        let result = Box::pin(self.node().tools.call(call)).await?;
        if result.contains_key(QUEUED_FIELD) {
            self.is_queued.store(true, Ordering::Relaxed);
            return Err(ApiError::new(ErrorCode::NoQuorum, "the change is queued on this machine"));
        }
        output::<T>(result)
    }

    fn tool_call<T: Tool>(
        &self,
        request: Option<String>,
        input: &T::Input,
    ) -> Result<ToolCall, ApiError> {
        let args = json(input)?;
        placeholders::refuse::<T>(&args)?;
        Ok(ToolCall {
            tool: T::NAME.to_owned(),
            args,
            conversation: Some(self.person.to_owned()),
            request_id: request,
            request_id_is_optional: true,
            // Each form names the revision that its page showed.
            untracked: true,
            ..ToolCall::default()
        })
    }
}

fn json(input: &impl serde::Serialize) -> Result<Value, ApiError> {
    serde_json::to_value(input).map_err(|error| ApiError::internal(error.to_string()))
}

fn output<T: Tool>(result: Map<String, Value>) -> Result<T::Output, ApiError> {
    let output = serde_json::from_value(Value::Object(result));
    output.map_err(|error| ApiError::internal(format!("the answer of {}: {error}", T::NAME)))
}
