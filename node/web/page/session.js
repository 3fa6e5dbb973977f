// Adds the session's secret path prefix to requests, and keeps it out of links and the address bar.
// node/web/src/session_path.rs explains why there is one.
"use strict";
/* exported session */

const session = (() => {
  const STORAGE_KEY = "nexus-session-path";
  const PREFIX = /^\/session\/[0-9a-f]+/;
  const prefix = PREFIX.exec(location.pathname)?.[0] ?? "";

  /**
   * Returns the path, query and fragment of an address, without the prefix.
   * @param {string} address
   * @returns {string}
   */
  function plain(address) {
    const { pathname, search, hash } = new URL(address, location.href);
    return `/${pathname.replace(PREFIX, "").replace(/^\/+/, "")}${search}${hash}`;
  }

  /**
   * Returns the address under which this session requests a page.
   * @param {string} address
   * @returns {string}
   */
  function url(address) {
    return prefix + plain(address);
  }

  /**
   * Opens a link to another page under the prefix, which saves a redirect.
   * @param {MouseEvent} event
   */
  function follow(event) {
    const link = event.target instanceof Element ? event.target.closest("a[href]") : null;
    if (!(link instanceof HTMLAnchorElement) || link.origin !== location.origin) return;
    if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    if (link.hash && link.pathname === location.pathname && link.search === location.search) return;
    event.preventDefault();
    location.assign(url(link.href));
  }

  /**
   * Handles a form that is submitted before forms.js has started. The browser would send it without the prefix, and
   * lose its text.
   * @param {SubmitEvent} event
   */
  function submitEarly(event) {
    const { target: form, submitter } = event;
    if (!(form instanceof HTMLFormElement) || event.defaultPrevented) return;
    if (document.readyState !== "complete") {
      event.preventDefault();
      addEventListener("load", () => form.requestSubmit(submitter));
      return;
    }
    // The modules failed to load, so the browser sends the form.
    const to = submitter?.getAttribute("formaction");
    if (to) submitter?.setAttribute("formaction", url(to));
    else form.setAttribute("action", url(form.getAttribute("action") ?? location.href));
  }

  const state = document.currentScript?.dataset.state;
  try {
    if (state === "signed-in") {
      localStorage.setItem(STORAGE_KEY, prefix);
      history.replaceState(null, "", plain(location.href));
      addEventListener("click", follow);
      addEventListener("submit", submitEarly);
    } else if (state === "unknown") {
      const stored = localStorage.getItem(STORAGE_KEY);
      if (stored && stored !== prefix) location.replace(stored + plain(location.href));
      else history.replaceState(null, "", plain(location.href));
    }
  } catch {
    // Without storage the prefix stays in the address bar, and links work through their Referer.
  }
  return { plain, url };
})();
