// Keeps the messages that a person has loaded or scrolled to, while newer ones push them out of the latest page.

/**
 * Copies into `next` the messages of a chat that its latest page has left behind. The morph then leaves them in place.
 * @param {Element} element
 * @param {Element} next
 * @param {boolean} isFollowing
 */
export function keepEarlierMessages(element, next, isFollowing) {
  const shown = element.querySelector(".chat-log[role=log]");
  const link = next.querySelector(".chat-log[role=log] > [id^=before-]");
  if (!shown || !link || shown.id !== link.parentElement?.id) return;
  if (isFollowing && !shown.querySelector(":scope > [data-local-loaded]")) return;

  const ids = new Set([...next.querySelectorAll("[id]")].map((it) => it.id));
  const old = [...shown.children].filter((it) => /^(before|message)-(?!queued)/.test(it.id));
  const common = old.findIndex((it) => it.id.startsWith("message-") && ids.has(it.id));
  // The card of an open vote or draft has moved to the end of the latest page.
  const hasMoved = (/** @type {Element} */ it) =>
    it.id.startsWith("message-") && [...it.querySelectorAll(".chat-card[id]")].some((inner) => ids.has(inner.id));
  const earlier = (common < 0 ? old : old.slice(0, common)).filter((it) => !hasMoved(it));
  // The morph ignores the contents of a loaded part.
  const copies = earlier.map((it) => it.cloneNode(!it.hasAttribute("data-local-loaded")));

  // Without a message in common, the link stays between the two, and loads those that are missing.
  if (common < 0) link.before(...copies);
  else link.replaceWith(...copies);
}

/**
 * Removes from newly loaded earlier messages those that the page has, and then the link to still earlier ones.
 * @param {Element} part
 * @param {Element} next
 */
export function dropKnownMessages(part, next) {
  if (!part.matches(".chat-log .part")) return;
  const known = [...next.querySelectorAll(".chat-earlier > [id^=message-]")].filter((it) => {
    const shown = document.getElementById(it.id);
    return shown && !part.contains(shown);
  });
  if (known.length > 0) next.querySelector(".chat-earlier > [id^=before-]")?.remove();
  for (const message of known) message.remove();
}
