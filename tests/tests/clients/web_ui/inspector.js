// The part of inspector.rs that runs in the page. Each function returns a list of findings.
window.inspector = (() => {
  /** The time for which an element may take to appear, in milliseconds. */
  const PATIENCE = 25_000;
  /** The number of elements that one finding quotes. */
  const QUOTED_MAX = 3;
  const DIALOG = ".dialog:popover-open, dialog[open]";
  /** Three words in a row. Product names do not match, because their words are capitalized. */
  const ENGLISH = /[A-Za-z]+([,:;]? (#?\d+ )?[a-z]+\b){2}/;
  const TEXT_ATTRIBUTES = ["aria-label", "placeholder", "title", "alt", "data-confirm"];

  const all = (selector) => [...document.querySelectorAll(selector)];
  const pause = (millis) => new Promise((done) => setTimeout(done, millis));
  const quote = (element) => element.outerHTML.slice(0, 160);

  /** Returns whether a condition becomes true in time. */
  async function becomes(isTrue) {
    const end = Date.now() + PATIENCE;
    while (!isTrue() && Date.now() < end) await pause(20);
    return Boolean(isTrue());
  }

  /** Opens `details` elements and those around them. The Inbox has one open row at a time. */
  function unfold(folds) {
    for (const row of all("[data-opens] > details")) row.open = false;
    for (let fold of folds) {
      for (; fold; fold = fold.parentElement.closest("details")) fold.open = true;
    }
  }

  /** Waits for the parts that are loading, and ends all transitions. */
  async function settle() {
    await pause(60);
    const isLoaded = await becomes(() => all("[data-part][aria-busy=true]").length === 0);
    for (const animation of document.getAnimations()) {
      if (Number.isFinite(animation.effect.getComputedTiming().endTime)) animation.finish();
    }
    return isLoaded ? [] : ["a part never finishes loading"];
  }

  /** Brings the page into the state that a stop describes. */
  async function prepare({ opens, typed, shows }) {
    for (const selector of opens) {
      if (!(await becomes(() => all(selector)[0]))) return [`nothing matches ${selector}`];
      const found = all(selector);
      if (found[0].matches("details")) unfold(found);
      else found[0].click();
    }
    if (typed) {
      document.activeElement.value = typed;
      document.activeElement.dispatchEvent(new Event("input", { bubbles: true }));
    }
    const shown = () => all(shows).find((it) => it.checkVisibility());
    if (!(await becomes(shown))) {
      const text = document.querySelector("main")?.innerText.slice(0, 200);
      return [`${shows} is not visible; the page shows ${JSON.stringify(text)}`];
    }
    const findings = await settle();
    const box = shown()?.getBoundingClientRect();
    const isOffScreen = box && (box.top < 0 || box.top > innerHeight * 0.75);
    if (isOffScreen) shown().scrollIntoView({ block: "center", behavior: "instant" });
    return findings;
  }

  /** Finds sideways scrolling, and names the outermost elements that stick out. */
  function overflow() {
    const { scrollWidth, clientWidth } = document.documentElement;
    const dialog = all(DIALOG)[0];
    if (dialog && dialog.scrollWidth > dialog.clientWidth) return ["the dialog scrolls sideways"];
    if (scrollWidth <= clientWidth) return [];
    const sticksOut = (it) => it.getBoundingClientRect().right > clientWidth + 1;
    const outermost = all("body *").filter((it) => sticksOut(it) && !sticksOut(it.parentElement));
    const quoted = outermost.slice(0, QUOTED_MAX).map(quote).join(" ");
    return [`the page scrolls sideways (${scrollWidth} px): ${quoted}`];
  }

  /** Finds text of users that has become markup, or reverses the text after it. */
  function injections() {
    const found = all("body script, [onerror], a[href^='javascript:' i]").map(quote);
    const text = `${document.title}\n${document.body.innerText}`;
    const at = text.indexOf("\u202e");
    if (at >= 0) found.push(`a bidirectional override after ${text.slice(0, at).slice(-80)}`);
    return found.map((it) => `not escaped: ${it}`);
  }

  /** Says why a key may press another button of a form than the person means. */
  function defaultButtonProblem(form) {
    const controls = [...form.querySelectorAll("button, input:not([type=hidden], [type=file]), select, textarea")];
    const buttons = controls.filter((it) => it.type === "submit");
    const fields = controls.filter((it) => !it.matches("button"));
    const enabled = buttons.filter((it) => !it.disabled);
    if (fields.length === 0 || enabled.length < 2) return null;
    // Ctrl-Enter presses the main button. Enter presses the first, but not in a textarea.
    const main = buttons.find((it) => it.matches(".primary")) ?? buttons[0];
    const takesEnter = fields.some((it) => !it.matches("textarea")) && !buttons[0].disabled;
    if (takesEnter && buttons[0] !== main) return "Enter does not press the main button";
    if (main.matches(".danger")) return "the default button is destructive";
    const isLater = (it) => controls.indexOf(it) > controls.indexOf(main);
    return fields.some(isLater) ? "the default button comes before fields of another button" : null;
  }

  /** Checks the default button of each form of the open page, or of the page with this HTML. */
  function defaultButtons(html) {
    const page = html ? new DOMParser().parseFromString(html, "text/html") : document;
    return [...page.forms].flatMap((form) => {
      const problem = defaultButtonProblem(form);
      const labels = [...form.querySelectorAll("button")].map((it) => it.textContent.trim());
      return problem ? [`${problem}: ${labels.join(" | ")}`] : [];
    });
  }

  /** Runs axe on the open dialog, or else on the page. */
  async function accessibility(options) {
    const context = all(DIALOG)[0] ?? document;
    const { violations } = await axe.run(context, { ...options, resultTypes: ["violations"] });
    const serious = violations.filter((it) => ["serious", "critical"].includes(it.impact));
    return serious.flatMap(({ id, nodes }) =>
      nodes.slice(0, QUOTED_MAX).map(({ html, failureSummary }) => {
        const reason = failureSummary.split("\n").slice(1).join(";").trim();
        return `axe ${id}: ${html.slice(0, 160)} (${reason})`;
      }),
    );
  }

  async function inspect(axeOptions) {
    return [...overflow(), ...injections(), ...defaultButtons(), ...(await accessibility(axeOptions))];
  }

  /** Finds English in this page's Chinese version, except in code, output and `written` texts. */
  async function untranslated(written) {
    const headers = { "Accept-Language": "zh-CN" };
    const response = await fetch(session.url(location.pathname), { headers });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!response.ok || !page.documentElement.lang.startsWith("zh")) {
      return [`the page has no Chinese version (status ${response.status})`];
    }
    for (const quoted of page.querySelectorAll("pre, code, script")) quoted.remove();
    const texts = [...page.querySelectorAll("body *")].flatMap((element) => [
      ...[...element.childNodes].map((node) => node.nodeValue ?? ""),
      ...TEXT_ATTRIBUTES.map((name) => element.getAttribute(name) ?? ""),
    ]);
    const own = texts.map((text) => written.reduce((rest, it) => rest.replaceAll(it, "…"), text));
    const english = [...new Set(own)].filter((text) => ENGLISH.test(text.replace(/`.*?`/g, "…")));
    return english.map((text) => `English on a Chinese page: ${text.slice(0, 160)}`);
  }

  return { defaultButtons, inspect, prepare, settle, untranslated };
})();
