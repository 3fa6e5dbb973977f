// Keeps the page as the node has it, and sends forms without leaving it. Without this script, every
// page works too, one look at a time.
"use strict";

const live = document.getElementById("live");
const notice = document.getElementById("notice");

// Puts a new version in place. What did not change stays as it is, with its focus, what was typed
// into it, and what was folded out.
function update(old, next) {
  if (old.nodeType !== next.nodeType || old.nodeName !== next.nodeName) {
    old.replaceWith(next);
    return;
  }
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return;
  }
  // A form into which somebody types stays as it is: it says which text it began from.
  if (old.nodeName === "FORM" && fieldsOf(old).some(isTyped)) return;
  for (const { name, value } of [...next.attributes]) {
    if (old.getAttribute(name) !== value && !isTheirs(old, name)) old.setAttribute(name, value);
  }
  for (const { name } of [...old.attributes]) {
    if (!next.hasAttribute(name) && !isTheirs(old, name)) old.removeAttribute(name);
  }
  if (old.nodeName !== "TEXTAREA") updateChildren(old, next);
  else if (old.defaultValue !== next.defaultValue) old.value = old.defaultValue = next.defaultValue;
}

function fieldsOf(element) {
  return [...element.querySelectorAll("textarea, input:not([type=hidden], [type=checkbox], [type=radio])")];
}

// Returns whether a field has what somebody typed; the node gives it back in a form that is kept.
function isTyped(field) {
  return field.value !== field.defaultValue || "kept" in (field.form?.dataset ?? {});
}

// Returns whether an attribute is the reader's business.
function isTheirs(element, name) {
  return (element.nodeName === "DETAILS" && name === "open") || name === "data-sent";
}

function updateChildren(old, next) {
  const wanted = new Set([...next.children].map((child) => child.id).filter(Boolean));
  let at = old.firstChild;
  for (const child of [...next.childNodes]) {
    const same = counterpart(old, at, child);
    if (!same) {
      old.insertBefore(child, at);
      continue;
    }
    // What stands before it is gone, or comes later. It must not move itself: it may have the focus.
    while (at !== same) {
      const passed = at;
      at = at.nextSibling;
      if (wanted.has(passed.id)) old.append(passed);
      else remove(passed);
    }
    at = same.nextSibling;
    update(same, child);
  }
  while (at) {
    const rest = at;
    at = at.nextSibling;
    remove(rest);
  }
}

// Returns what a new child takes the place of: the element with its id, or else the next one of its
// kind that has none.
function counterpart(old, at, child) {
  if (child.id) {
    const known = document.getElementById(child.id);
    return known?.parentNode === old ? known : null;
  }
  if (child.nodeType !== Node.ELEMENT_NODE) return at?.nodeType === child.nodeType ? at : null;
  let same = at;
  while (same && (same.id || same.nodeName !== child.nodeName)) same = same.nextSibling;
  return same;
}

// Removes what is gone. What somebody was typing there is shown to them.
function remove(node) {
  const fields = node.querySelectorAll ? fieldsOf(node).filter(isTyped) : [];
  const typed = fields.map((field) => field.value).filter((text) => text.trim());
  if (typed.length > 0) say("The form is no longer on this page. You had typed:", typed.join("\n\n"));
  node.remove();
}

// Shows new contents, and stays at the end of a log whose end was in sight.
function show(next, version) {
  const page = document.documentElement;
  const wasAtEnd = page.scrollHeight - page.clientHeight - page.scrollTop < 80;
  const log = () => document.querySelector("[role=log]")?.lastElementChild?.id;
  const last = log();
  const card = document.activeElement?.closest(".board li");
  updateChildren(live, next);
  // A card that has changed its column is a new element.
  if (card && !card.isConnected) document.querySelector(`#${card.id} .title`)?.focus();
  live.dataset.version = version;
  if (wasAtEnd && log() !== last) page.scrollTop = page.scrollHeight;
  name();
}

// Says in the title what page it is, and how much waits.
function name() {
  const title = document.getElementById("main").dataset.title;
  const count = live.querySelector("nav .count")?.textContent;
  document.title = `${count ? `(${count}) ` : ""}${title} · nexus`;
}

// Brings the present section into sight, where the menu is wider than a phone.
function reveal() {
  const here = live.querySelector("nav [aria-current=page]");
  const sections = here?.parentElement;
  if (sections) sections.scrollLeft = here.offsetLeft - sections.clientWidth / 2;
}

let source = null;
let later = 0;

function connect() {
  disconnect();
  const url = new URL(location.href);
  url.hash = "";
  url.searchParams.set("live", live.dataset.version);
  url.searchParams.set("build", live.dataset.build);
  source = new EventSource(session.url(url.href));
  source.onopen = () => isConnected(true);
  source.onmessage = (event) => {
    const next = document.createElement("div");
    next.innerHTML = event.data;
    show(next, event.lastEventId);
  };
  source.addEventListener("reload", () => {
    disconnect();
    const isTyping = fieldsOf(document).some(isTyped);
    if (!isTyping) location.reload();
    else say("nexus was updated. Reload the page after you have sent what you typed.");
  });
  source.addEventListener("signed-out", () => {
    // The browser may have signed in again in another tab.
    fetch(session.url("/"), { method: "HEAD" }).then((answer) => {
      if (answer.status !== 401) return;
      disconnect();
      if (!fieldsOf(document).some(isTyped)) location.reload();
      else say("This browser is signed out. To sign in again, run: nexus open");
    });
  });
  source.onerror = () => {
    isConnected(false);
    // The browser tries again by itself, unless it was refused.
    if (source?.readyState === EventSource.CLOSED) later = setTimeout(connect, 3000);
  };
}

function disconnect() {
  clearTimeout(later);
  source?.close();
  source = null;
}

function isConnected(is) {
  document.body.classList.toggle("lost", !is);
  if (is) notice.querySelector(".unanswered")?.remove();
}

// Shows a notice, with a text to keep below it.
function say(text, kept = "") {
  const card = document.createElement("div");
  card.className = "card";
  card.append(text);
  if (kept) card.append(Object.assign(document.createElement("pre"), { textContent: kept }));
  notice.replaceChildren(card);
  return card;
}

// Sends a form. If the answer gets lost, the same form has the same id, and one effect.
async function send(form, button) {
  const fields = new URLSearchParams(new FormData(form, button));
  const sent = JSON.parse(form.dataset.sent ?? "{}");
  const id = sent.fields === fields.toString() ? sent.id : newId();
  form.dataset.sent = JSON.stringify({ fields: fields.toString(), id });
  fields.set("request", id);
  fields.set("as", live.dataset.person);
  if (button) button.disabled = true;
  try {
    // A short one arrives even if its page is left before the answer.
    const keepalive = fields.toString().length < 60000;
    const to = form.getAttribute("action");
    const versionBefore = live.dataset.version;
    const response = await fetch(session.url(to), { method: "POST", body: fields, keepalive });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    notice.replaceChildren(...(page.getElementById("notice")?.childNodes ?? []));
    const next = page.getElementById("live");
    if (!response.ok || !next) {
      if (!notice.firstChild) say("That did not work: reload the page.");
      if (response.status < 500) delete form.dataset.sent;
      return;
    }
    delete form.dataset.sent;
    delete form.dataset.kept;
    form.reset();
    const moved = place(response.url) !== place(location);
    if (moved) history.pushState(null, "", session.plain(response.url));
    // The stream may have shown a newer page than this response has, and does not send it twice.
    const mayBeStale = ![versionBefore, next.dataset.version].includes(live.dataset.version);
    show(next, next.dataset.version);
    if (moved || mayBeStale) connect();
    if (moved) {
      reveal();
      document.getElementById("main").focus();
    }
  } catch {
    const text = "nexus does not answer. What you typed is still here: send it again in a moment.";
    say(text).classList.add("unanswered");
  } finally {
    if (button) button.disabled = false;
  }
}

// Returns which page an address leads to, whatever is filtered there.
function place(address) {
  const url = new URL(session.plain(String(address)), location.href);
  return `${url.pathname} ${url.searchParams.has("edit")}`;
}

function newId() {
  const bytes = crypto.getRandomValues(new Uint8Array(12));
  return `page-${[...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}

// Returns what leads a card of the board to a column, if anything does.
function way(card, column) {
  return card?.querySelector(`[data-to=${column?.dataset.column}]`);
}

// Lets cards be dragged to the columns that take them.
function letDrag() {
  let card = null;
  const mark = () => {
    for (const column of live.querySelectorAll("[data-column]")) column.classList.toggle("takes", !!way(card, column));
  };
  const target = (event) => way(card, event.target.closest?.("[data-column]"));
  document.addEventListener("dragstart", (event) => {
    card = event.target.closest?.(".board li");
    if (card) event.dataTransfer.setData("text/plain", card.querySelector(".title").href);
    mark();
  });
  document.addEventListener("dragover", (event) => target(event) && event.preventDefault());
  document.addEventListener("drop", (event) => {
    if (card) event.preventDefault();
    target(event)?.click();
  });
  document.addEventListener("dragend", () => {
    card = null;
    mark();
  });
}

// Arrow keys go from card to card; with Shift, they move one to the next column that takes it.
function steer(event) {
  const card = event.target.closest?.(".board li");
  if (!card || !event.key.startsWith("Arrow") || event.altKey || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  const next = /Right|Down/.test(event.key) ? "nextElementSibling" : "previousElementSibling";
  if (/Up|Down/.test(event.key)) return card[next]?.querySelector(".title").focus();
  for (let column = card.closest("[data-column]")[next]; column; column = column[next]) {
    const found = event.shiftKey ? way(card, column) : column.querySelector(".title");
    if (found) return event.shiftKey ? found.click() : found.focus();
  }
}

if (live) {
  letDrag();
  document.addEventListener("keydown", steer);
  document.addEventListener("submit", (event) => {
    if (event.target.method !== "post") return;
    event.preventDefault();
    send(event.target, event.submitter);
  });
  notice.addEventListener("click", (event) => {
    if (event.target.matches(".close")) notice.replaceChildren();
  });
  document.addEventListener("keydown", (event) => {
    if (event.key === "Escape") notice.replaceChildren();
    const form = event.target.closest?.("form");
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey) || !form) return;
    event.preventDefault();
    form.requestSubmit(form.querySelector("button.main") ?? undefined);
  });
  document.addEventListener("click", async (event) => {
    const button = event.target.closest?.("[data-copy]");
    if (!button) return;
    try {
      await navigator.clipboard.writeText(button.dataset.copy);
      button.textContent = "Copied";
    } catch {
      getSelection().selectAllChildren(button.previousElementSibling);
    }
  });
  // Browsers keep few connections to one address, so only a page that somebody sees has one.
  document.addEventListener("visibilitychange", () => (document.hidden ? disconnect() : connect()));
  addEventListener("popstate", () => location.reload());
  name();
  reveal();
  if (!location.hash && document.querySelector("[role=log]")) scrollTo(0, document.body.scrollHeight);
  if (!document.hidden) connect();
}
