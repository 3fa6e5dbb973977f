// One event stream for all tabs of a browser: see node/web/src/live.rs.
//
// The tab that holds a lock is the leader. It opens the stream for all tabs, and passes the events on through a
// broadcast channel. A tab that becomes visible takes the lock, because browsers may freeze hidden ones.
/* global session */
import { onInbox, showsAlerts } from "./alerts.js";
import { live, parse, randomId, strings } from "./dom.js";
import { typedFields } from "./morph.js";
import { say } from "./notices.js";
import { show, showCount } from "./page.js";

/** @typedef {{id: string, url: string, version: string, attention: string}} Tab */
/** @typedef {{type: "page", id: string, url: string, version: string, html: string}} Page */
/**
 * @typedef {{type: "tab", tab: Tab} | {type: "leader"} | {type: "connected", is: boolean} | {type: "signed-out"}
 *   | {type: "reload"} | {type: "count", count: number} | Page} Message
 */

const RETRY_DELAY = 1000;
/** The time without input after which the person no longer counts as reading. */
const READING_TIMEOUT = 60_000;
/** The node's limit for a URL is 4,096 bytes. Hidden tabs beyond it catch up when they are shown. */
const URL_LENGTH_MAX = 4000;

// Tabs of another build or session must not share the stream.
const name = `nexus ${live.dataset.build} ${session.url("/")}`;
const channel = new BroadcastChannel(name);
const id = randomId();

/** @type {Map<string, Tab> | null} The tabs, while this one is the leader. */
let tabs = null;
/** @type {EventSource | null} */
let source = null;
let connectTimer = 0;
let showTimer = 0;
let lastInput = Date.now();
let lastAttention = "";
/** True after the person has left the page. Its pending callbacks may still run. */
let hasLeft = false;
/** @type {AbortController | null} Withdraws this tab from the queue for the lock. */
let waiting = null;

/** @returns {string} */
function attention() {
  if (document.hidden || hasLeft) return "hidden";
  return document.hasFocus() && Date.now() - lastInput < READING_TIMEOUT ? "reading" : "visible";
}

/** @returns {string} */
function currentUrl() {
  return session.plain(location.href).split("#")[0];
}

/**
 * Sends a message to all tabs, this one included.
 * @param {Message} message
 */
function post(message) {
  channel.postMessage(message);
  receive(message);
}

/** Tells the leader what this tab shows. */
export function announce() {
  // The next stream sends whatever is newer than the version that is shown.
  clearTimeout(showTimer);
  lastAttention = attention();
  post({ type: "tab", tab: { id, url: currentUrl(), version: live.dataset.version ?? "", attention: lastAttention } });
}

/** @param {Message} message */
function receive(message) {
  switch (message.type) {
    case "tab":
      return register(message.tab);
    case "leader":
      return announce();
    case "page":
      if (message.id === id) showLatest(message);
      return;
    case "count":
      return showCount(message.count);
    case "connected":
      document.body.classList.toggle("lost", !message.is);
      if (message.is) document.querySelector(".toast.unanswered")?.remove();
      return;
    case "reload":
      return reload(strings.updated);
    case "signed-out":
      return reload(strings.sessionEnded);
  }
}

/**
 * Shows a version of the page, unless a newer one has arrived too. A slow browser would otherwise fall ever further
 * behind an agent's output.
 * @param {Page} page
 */
function showLatest(page) {
  clearTimeout(showTimer);
  showTimer = setTimeout(() => page.url === currentUrl() && show(parse(page.html), page.version));
}

/**
 * Reloads the page, or shows `notice` if that would lose typed text.
 * @param {string} notice
 */
function reload(notice) {
  if (typedFields(live).length === 0) location.reload();
  else say(notice);
}

/** @param {Tab} tab */
function register(tab) {
  const known = tabs;
  if (!known) return;
  // Each tab holds its own lock until it closes or crashes.
  if (!known.has(tab.id) && tab.id !== id) {
    navigator.locks?.request(tab.id, { mode: "shared" }, () => {
      if (tabs === known && known.delete(tab.id)) connectAfter(0);
    });
  }
  known.set(tab.id, tab);
  connectAfter(source ? 20 : 0);
}

/** @param {number} delay */
function connectAfter(delay) {
  clearTimeout(connectTimer);
  connectTimer = setTimeout(connect, delay);
}

function disconnect() {
  clearTimeout(connectTimer);
  source?.close();
  source = null;
}

/**
 * @param {Tab[]} all
 * @returns {string}
 */
function streamUrl(all) {
  let url = session.url(`/live?build=${live.dataset.build}${showsAlerts() ? "&alerts=1" : ""}`);
  all.sort((one, other) => Number(one.attention === "hidden") - Number(other.attention === "hidden"));
  for (const tab of all) {
    const more = `&tab=${encodeURIComponent([tab.id, tab.version, tab.attention, tab.url].join())}`;
    if (url.length + more.length <= URL_LENGTH_MAX) url += more;
  }
  return url;
}

function connect() {
  disconnect();
  if (!tabs || hasLeft) return;
  const subscribed = new Map(tabs);
  source = new EventSource(streamUrl([...subscribed.values()]));
  source.addEventListener("open", () => post({ type: "connected", is: true }));
  source.addEventListener("page", (event) => {
    const [tabId, version] = event.lastEventId.split(",");
    const tab = subscribed.get(tabId);
    // A tab that has announced itself since then gets its page from the next stream.
    if (!tab || tabs?.get(tabId) !== tab) return;
    tab.version = version;
    post({ type: "page", id: tabId, url: tab.url, version, html: event.data });
  });
  source.addEventListener("inbox", (event) => {
    const inbox = JSON.parse(event.data);
    post({ type: "count", count: inbox.keys.length });
    onInbox(inbox, [...(tabs?.values() ?? [])].some((tab) => tab.attention === "reading"));
  });
  source.addEventListener("reload", () => {
    disconnect();
    post({ type: "reload" });
  });
  source.addEventListener("signed-out", checkSession);
  source.addEventListener("error", () => {
    const wasRefused = source?.readyState === EventSource.CLOSED;
    // The browser's own retry would state versions that the tabs no longer have.
    disconnect();
    post({ type: "connected", is: false });
    if (wasRefused) checkSession();
    else connectAfter(RETRY_DELAY);
  });
}

/** Tells the tabs if the session has ended. The browser may have signed in again in another tab. */
async function checkSession() {
  disconnect();
  const response = await fetch(session.url("/"), { method: "HEAD" }).catch(() => null);
  if (response?.status === 401) post({ type: "signed-out" });
  else connectAfter(RETRY_DELAY);
}

function lead() {
  tabs = new Map();
  post({ type: "leader" });
}

/** Takes the lock if this tab is visible, and otherwise waits for it. */
function compete(steal = !document.hidden) {
  if (tabs) return;
  waiting?.abort();
  waiting = steal ? null : new AbortController();
  let hasLed = false;
  const hold = () => {
    hasLed = true;
    lead();
    return new Promise(() => {});
  };
  navigator.locks.request(name, waiting ? { signal: waiting.signal } : { steal }, hold).catch(() => {
    if (!hasLed) return;
    tabs = null;
    disconnect();
    compete(false);
  });
}

/** Connects this tab. */
export function startConnection() {
  const onAttention = () => attention() !== lastAttention && announce();
  for (const type of ["pointerdown", "pointermove", "keydown", "wheel"]) {
    const onInput = () => {
      lastInput = Date.now();
      if (lastAttention !== "reading") onAttention();
    };
    addEventListener(type, onInput, { passive: true });
  }
  addEventListener("focus", onAttention);
  addEventListener("blur", onAttention);
  setInterval(onAttention, READING_TIMEOUT / 6);
  document.addEventListener("visibilitychange", onAttention);
  // The browser may keep the stream of a page that was left, and the node would take new items as seen.
  addEventListener("pagehide", () => {
    hasLeft = true;
    announce();
    disconnect();
  });
  addEventListener("pageshow", (event) => {
    hasLeft = false;
    if (event.persisted) announce();
  });
  // Locks exist only on loopback and over TLS. Elsewhere, each tab has its own stream.
  if (!navigator.locks) return lead();
  navigator.locks.request(id, () => {
    channel.addEventListener("message", (event) => receive(event.data));
    document.addEventListener("visibilitychange", () => document.hidden || compete());
    announce();
    compete();
    return new Promise(() => {});
  });
}
