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

  const state = document.currentScript?.dataset.state;
  try {
    if (state === "signed-in") {
      localStorage.setItem(STORAGE_KEY, prefix);
      history.replaceState(null, "", plain(location.href));
      addEventListener("click", follow);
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
