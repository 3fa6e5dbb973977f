//! Adds, lists, tests and removes the targets of a person.

use std::fmt;
use std::time::Duration;

use futures::future::join_all;
use nexus_contract::notifications::{
    AddRequest, AddedTarget, AttemptView, DESKTOP, DesktopState, DesktopView, Format, LinkSource,
    TargetList, TargetView, TestReport, TestResult,
};
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_domain::command::notifications::{
    self as logged, NotificationCommand, SecretUrl, Webhook,
};
use nexus_domain::limits::notifications::{TARGETS_MAX, TARGETS_PER_PERSON_MAX};
use nexus_domain::{Command, NodeId, Reply, notifications};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Call, errors, keys};
use nexus_node_format::time;
use nexus_rt::boxed;

use crate::attempt::Failure;
use crate::notice::{Notice, Style};
use crate::notifier::Notifier;
use crate::settings::{CommandTarget, Settings};
use crate::{command, webhook};

/// The name of these calls in errors.
const CALL: &str = "notify";
/// The maximum length of a command.
const COMMAND_BYTES_MAX: usize = 4_096;
/// The time that a test waits for its result to be recorded.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// The error of a webhook whose key is missing, or that another person's machine has added.
const NO_SENDER: &str = "this machine cannot send to the webhook: remove it, and add it again";

/// The id of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TargetId {
    Webhook(u64),
    Command(u64),
    Desktop,
}

impl fmt::Display for TargetId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Webhook(number) => write!(out, "{number}"),
            Self::Command(number) => write!(out, "command-{number}"),
            Self::Desktop => out.write_str(DESKTOP),
        }
    }
}

/// A place to which a person's notifications are sent.
#[derive(Debug)]
pub(crate) enum Target {
    Webhook(notifications::Target),
    Command(CommandTarget),
    Desktop { person: String },
}

impl Target {
    /// Returns the id.
    pub(crate) fn id(&self) -> TargetId {
        match self {
            Self::Webhook(target) => TargetId::Webhook(target.id),
            Self::Command(target) => TargetId::Command(target.number),
            Self::Desktop { .. } => TargetId::Desktop,
        }
    }

    /// Returns the id of the person.
    pub(crate) fn person(&self) -> &str {
        match self {
            Self::Webhook(target) => &target.person,
            Self::Command(target) => &target.person,
            Self::Desktop { person } => person,
        }
    }

    /// Returns the address, without the parts that may be secrets.
    fn address(&self) -> String {
        match self {
            Self::Webhook(target) => webhook::mask(&target.webhook.url.0),
            Self::Command(target) => command::mask(&target.command),
            Self::Desktop { .. } => DESKTOP.to_owned(),
        }
    }
}

impl Notifier {
    /// Returns a person's webhooks and commands, and the state of the desktop.
    ///
    /// # Errors
    /// If the local state cannot be read.
    #[boxed]
    pub async fn list(&self, person: &str) -> Result<TargetList, ApiError> {
        let targets = self.targets_of(person).await?;
        let shown = targets.iter().filter(|target| target.id() != TargetId::Desktop);
        let targets = shown.map(|target| self.view(target)).collect();
        Ok(TargetList { targets, desktop: self.desktop_view() })
    }

    /// Adds a webhook or a command, or changes the one with this URL or text. `phone_url` is the
    /// base URL at which a phone reaches this machine.
    ///
    /// # Errors
    /// If the request is invalid, a limit is reached, or the target cannot be stored.
    #[boxed]
    pub async fn add(
        &self,
        request: AddRequest,
        phone_url: Option<String>,
    ) -> Result<AddedTarget, ApiError> {
        let AddRequest { by: person, url, command, format, link, no_text } = request;
        let (link, link_source) = match (link, phone_url) {
            (Some(link), _) => (link, LinkSource::Given),
            (None, Some(link)) => (link, LinkSource::Phone),
            (None, None) => (self.local_url().to_owned(), LinkSource::Local),
        };
        let link = webhook::parse_link(&link)?;
        let target = match (url, command) {
            (Some(url), None) => {
                let url = webhook::parse_url("url", &url)?;
                let format = format.map_or_else(|| webhook::guess_format(&url), to_logged);
                let url = SecretUrl(url.into());
                let webhook = Webhook { url, format, link, omits_text: no_text, sealed_url: None };
                Target::Webhook(self.add_webhook(person, webhook).await?)
            }
            (None, Some(command)) if format.is_none() => {
                let target = CommandTarget { number: 0, person, command, link, no_text };
                let add = |settings: &mut Settings| add_command(settings, target);
                self.close_backlog();
                Target::Command(self.local.settings.change(&self.context.jobs, add).await?)
            }
            _ => return Err(ApiError::invalid("give either a URL, or a command without a format")),
        };
        Ok(AddedTarget { target: self.view(&target), link_source })
    }

    async fn add_webhook(
        &self,
        person: String,
        mut webhook: Webhook,
    ) -> Result<notifications::Target, ApiError> {
        let fresh = keys::seal_for_owner(&self.context, &webhook.url.0)?;
        let all = self.context.read(|view| notifications::targets(view)).await?.value;
        let known = all.into_iter().find(|it| it.person == person && it.webhook.url == webhook.url);

        // The log recognises a URL that it has by the same encrypted bytes. It cannot compare them
        // with a plain URL from an older release, so that webhook is replaced.
        let plain = known.as_ref().filter(|it| it.webhook.sealed_url.is_none()).map(|it| it.id);
        if let Some(target) = plain {
            self.propose_as(&person, NotificationCommand::Remove { target }).await?;
        }
        webhook.sealed_url = Some(known.and_then(|it| it.webhook.sealed_url).unwrap_or(fresh));

        let logged = Webhook { url: SecretUrl(String::new()), ..webhook.clone() };
        let reply = self.propose_as(&person, NotificationCommand::Add(logged)).await?;
        let Reply::Numbered { id } = reply else { return Err(errors::unexpected_reply(CALL)) };
        let node = self.context.cluster.node();
        Ok(notifications::Target { id, person, node, webhook, last_attempt: None })
    }

    /// Removes a webhook or a command of a person.
    ///
    /// # Errors
    /// If the person has no such target, or the change cannot be stored.
    #[boxed]
    pub async fn remove(&self, person: &str, id: &str) -> Result<(), ApiError> {
        let targets = self.targets_of(person).await?;
        match targets.iter().map(Target::id).find(|known| known.to_string() == id) {
            Some(TargetId::Webhook(target)) => {
                self.propose_as(person, NotificationCommand::Remove { target }).await.map(drop)
            }
            Some(TargetId::Command(number)) => {
                let remove = |settings: &mut Settings| {
                    settings.commands.retain(|command| command.number != number);
                    Ok(())
                };
                self.local.settings.change(&self.context.jobs, remove).await?;
                nexus_rt::lock(&self.local.attempts).remove(&TargetId::Command(number));
                Ok(())
            }
            Some(TargetId::Desktop) | None => Err(no_such_target(id)),
        }
    }

    /// Turns this machine's desktop notifications on for a person, or off.
    ///
    /// # Errors
    /// If the setting cannot be saved.
    #[boxed]
    pub async fn set_desktop(&self, person: &str, is_on: bool) -> Result<DesktopView, ApiError> {
        if is_on {
            // The state in the answer tells whether this has worked.
            self.connect_desktop().await.ok();
        }
        let set = |settings: &mut Settings| {
            settings.desktop_off = !is_on;
            if is_on {
                settings.desktop_person = Some(person.to_owned());
            }
            Ok(())
        };
        self.close_backlog();
        self.local.settings.change(&self.context.jobs, set).await?;
        Ok(self.desktop_view())
    }

    /// Sends a test notification to one target of a person, or to all of them, without retries.
    ///
    /// # Errors
    /// If the person has no target with this id.
    #[boxed]
    pub async fn test(&self, person: &str, id: Option<&str>) -> Result<TestReport, ApiError> {
        let mut targets = self.targets_of(person).await?;
        let has_desktop = self.desktop_view().state == DesktopState::On;
        targets.retain(|target| match id {
            Some(id) => target.id().to_string() == id,
            None => has_desktop || target.id() != TargetId::Desktop,
        });
        if let Some(id) = id
            && targets.is_empty()
        {
            return Err(no_such_target(id));
        }
        let tests: Vec<_> = targets.iter().map(|target| self.test_one(target)).collect();
        Ok(TestReport { results: join_all(tests).await })
    }

    async fn test_one(&self, target: &Target) -> TestResult {
        let failure = self.send(target, &Notice::test(self.style(target))).await.err();
        let record = self.record(target.id(), &[], failure.as_ref(), false);
        // The caller gets the result even if the log does not.
        tokio::time::timeout(RECORD_TIMEOUT, record).await.ok();
        let error = failure.map(|failure| failure.reason);
        TestResult { id: target.id().to_string(), address: target.address(), error }
    }

    /// Makes one attempt to send a notification.
    pub(crate) async fn send(&self, target: &Target, notice: &Notice) -> Result<(), Failure> {
        match target {
            Target::Webhook(it) => {
                if !self.may_send(it).map_err(|error| Failure::transient(&error.to_string()))? {
                    return Err(Failure::permanent(NO_SENDER));
                }
                webhook::send(&self.context.jobs, &it.webhook, notice).await
            }
            Target::Command(it) => Box::pin(command::send(&it.command, notice)).await,
            Target::Desktop { .. } => self.connect_desktop().await?.send(notice).await,
        }
    }

    /// Returns whether this machine sends to a webhook, and can read its URL.
    pub(crate) fn may_send(&self, target: &notifications::Target) -> Result<bool, ApiError> {
        let cluster = &self.context.cluster;
        let read = cluster.read_local(|view| notifications::may_send(view, cluster.node(), target));
        Ok(read.map_err(errors::read_failed)? && !target.webhook.url.0.is_empty())
    }

    /// Returns the style of a target's notifications.
    pub(crate) fn style<'a>(&'a self, target: &'a Target) -> Style<'a> {
        match target {
            Target::Webhook(it) => {
                Style { link: &it.webhook.link, omits_text: it.webhook.omits_text }
            }
            Target::Command(it) => Style { link: &it.link, omits_text: it.no_text },
            Target::Desktop { .. } => Style { link: self.local_url(), omits_text: false },
        }
    }

    /// Returns the targets of all people, as far as this machine knows them.
    pub(crate) fn all_targets(&self) -> Result<Vec<Target>, ApiError> {
        let webhooks = self.context.cluster.read_local(|view| notifications::targets(view));
        Ok(self.with_local_targets(webhooks.map_err(errors::read_failed)?))
    }

    /// Returns the targets of a person, with the changes that were just made on other machines.
    async fn targets_of(&self, person: &str) -> Result<Vec<Target>, ApiError> {
        let webhooks = self.context.read(|view| notifications::targets(view)).await?.value;
        let mut targets = self.with_local_targets(webhooks);
        targets.retain(|target| target.person() == person);
        Ok(targets)
    }

    fn with_local_targets(&self, webhooks: Vec<notifications::Target>) -> Vec<Target> {
        let Settings { commands, desktop_off, desktop_person, .. } = self.local.settings.get();
        let mut targets: Vec<_> = webhooks.into_iter().map(Target::Webhook).collect();
        targets.extend(commands.into_iter().map(Target::Command));
        if self.local.desktop.is_some() && !desktop_off {
            let person =
                desktop_person.unwrap_or_else(|| nexus_node_core::owner::id(&self.context));
            targets.push(Target::Desktop { person });
        }
        targets
    }

    fn view(&self, target: &Target) -> TargetView {
        let (format, last_attempt) = match target {
            Target::Webhook(it) => {
                let attempt = it.last_attempt.as_ref().map(|attempt| self.attempt_view(attempt));
                (Some(from_logged(it.webhook.format)), attempt)
            }
            Target::Command(_) | Target::Desktop { .. } => (None, self.last_attempt(target.id())),
        };
        let Style { link, omits_text: no_text } = self.style(target);
        let id = target.id().to_string();
        let address = target.address();
        let machine = self.machine_name(match target {
            Target::Webhook(it) => it.node,
            Target::Command(_) | Target::Desktop { .. } => self.context.cluster.node(),
        });
        let last_attempt = self.missing_sender(target, &machine).or(last_attempt);
        TargetView { id, address, machine, format, link: link.to_owned(), no_text, last_attempt }
    }

    /// Returns a failure for a webhook without a sender or its key, as after a restore.
    fn missing_sender(&self, target: &Target, machine: &str) -> Option<AttemptView> {
        let Target::Webhook(webhook) = target else { return None };
        let sender = self.context.cluster.read_local(|view| notifications::sender(view, webhook));
        (matches!(sender, Ok(None)) || webhook.webhook.url.0.is_empty()).then(|| AttemptView {
            at: time::text(self.context.clock.wall_millis()),
            machine: machine.to_owned(),
            error: Some(NO_SENDER.to_owned()),
        })
    }

    fn machine_name(&self, node: NodeId) -> String {
        self.context.cluster.read_local(|view| Machines::load(view)).unwrap_or_default().name(node)
    }

    fn attempt_view(&self, attempt: &notifications::Attempt) -> AttemptView {
        let machine = self.machine_name(attempt.node);
        AttemptView { at: time::text(attempt.at), machine, error: attempt.error.clone() }
    }

    fn last_attempt(&self, id: TargetId) -> Option<AttemptView> {
        nexus_rt::lock(&self.local.attempts).get(&id).cloned()
    }

    fn desktop_view(&self) -> DesktopView {
        let Settings { desktop_off, desktop_person, .. } = self.local.settings.get();
        let is_connected = nexus_rt::lock(&self.local.connection).is_some();
        let state = match (desktop_off, is_connected) {
            (true, _) => DesktopState::Off,
            (false, true) => DesktopState::On,
            (false, false) => DesktopState::Unavailable,
        };
        let person = desktop_person.unwrap_or_else(|| nexus_node_core::owner::id(&self.context));
        DesktopView { state, person, last_attempt: self.last_attempt(TargetId::Desktop) }
    }

    async fn propose_as(
        &self,
        person: &str,
        command: NotificationCommand,
    ) -> Result<Reply, ApiError> {
        let call = Call::new(CALL, CallerState::Known(person_caller(person)));
        Ok(Box::pin(self.context.propose(&call, Command::Notification(command))).await?.reply)
    }
}

/// Adds a command, or replaces the person's command with the same text. Returns it with its number.
fn add_command(settings: &mut Settings, mut new: CommandTarget) -> Result<CommandTarget, ApiError> {
    let text = new.command.trim();
    if text.is_empty() || text.len() > COMMAND_BYTES_MAX || text.contains('\0') {
        let rule = "must have 1 to 4,096 bytes, and no NUL: put a longer one into a script";
        return Err(ApiError::of_field(ErrorCode::InvalidArguments, "command", rule));
    }
    let is_same = |it: &&mut CommandTarget| it.person == new.person && it.command == new.command;
    if let Some(known) = settings.commands.iter_mut().find(is_same) {
        known.link = new.link;
        known.no_text = new.no_text;
        return Ok(known.clone());
    }
    let own = settings.commands.iter().filter(|known| known.person == new.person).count();
    if own >= TARGETS_PER_PERSON_MAX || settings.commands.len() >= TARGETS_MAX {
        let text = "too many commands: a person may have 8 and a machine 64, so remove one first";
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    settings.last_number = settings.last_number.saturating_add(1);
    new.number = settings.last_number;
    settings.commands.push(new.clone());
    Ok(new)
}

fn no_such_target(id: &str) -> ApiError {
    let text = format!("you have no notification target \"{id:.32}\" on this machine");
    ApiError::new(ErrorCode::NotFound, text).with_hint(Hint::text("run `nexus notify list`"))
}

fn to_logged(format: Format) -> logged::Format {
    match format {
        Format::Ntfy => logged::Format::Ntfy,
        Format::Slack => logged::Format::Slack,
        Format::Json => logged::Format::Json,
    }
}

fn from_logged(format: logged::Format) -> Format {
    match format {
        logged::Format::Ntfy => Format::Ntfy,
        logged::Format::Slack => Format::Slack,
        logged::Format::Json => Format::Json,
    }
}
