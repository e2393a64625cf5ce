// Every page works without this script. It adds live updates, form restoration, keyboard shortcuts, a collapsed
// menu on phones, and local times.

const EVERY_MS = 5000;
const TIMEOUT_MS = 10000;
const MIN_PASSWORD_CHARS = 8;

const byId = (id) => document.getElementById(id);

/** Updates `shown` to match `fresh` with minimal changes, preserving focus, scroll position and a screen reader's place. */
function patch(shown, fresh) {
  if (shown.isEqualNode(fresh)) return;
  if (shown.nodeName !== fresh.nodeName) {
    shown.replaceWith(fresh);
  } else if (shown.nodeType !== Node.ELEMENT_NODE) {
    shown.nodeValue = fresh.nodeValue;
  } else {
    for (const name of shown.getAttributeNames()) {
      if (!fresh.hasAttribute(name) && name !== "open") shown.removeAttribute(name);
    }
    for (const { name, value } of fresh.attributes) {
      if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
    }
    const before = [...shown.childNodes];
    const after = [...fresh.childNodes];
    for (const [nth, child] of before.entries()) {
      if (after[nth]) patch(child, after[nth]);
      else child.remove();
    }
    shown.append(...after.slice(before.length));
  }
}

const isPaused = () => sessionStorage.getItem("paused") === "true";

const isLive = "live" in document.body.dataset;

/** Returns whether an update could destroy a selection or unsubmitted text, or move a row that is about to be clicked. */
function isOnHold() {
  const field = document.activeElement;
  const isTyping = field instanceof HTMLInputElement && field.value !== field.defaultValue;
  return isTyping || !getSelection().isCollapsed || document.querySelector("td.buttons a:hover") !== null;
}

/** Updates the page. The focus stays with its link if that moves to another row, and never passes to another object. */
function update(fresh) {
  const focused = document.activeElement;
  const address = focused.getAttribute("href");
  for (const id of ["state", "attention", "main"]) patch(byId(id), fresh.getElementById(id));

  if (address !== null && focused.getAttribute("href") !== address) {
    const moved = [...document.links].find((link) => link.getAttribute("href") === address);
    (moved ?? byId("main")).focus({ preventScroll: true });
  }
}

/** Refreshes the page, or only checks the node if the page must stay as it is. Returns whether to keep polling. */
async function refresh() {
  if (document.hidden) return true;
  const isWhole = isLive && !isPaused() && !isOnHold();
  try {
    const answer = await fetch(isWhole ? location.href : "/ui/header", { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const isRefused = isWhole && answer.status >= 400 && answer.status < 500;
    byId("unreachable").hidden = answer.status < 500;
    byId("outdated").hidden = !isRefused;
    if (answer.ok) {
      const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
      if (isWhole && !isOnHold()) update(fresh);
      else patch(document.querySelector("#state .badge"), fresh.querySelector("#state .badge"));
    }
    return !isRefused;
  } catch {
    byId("unreachable").hidden = false;
    return true;
  }
}

async function keepUpToDate() {
  const pause = byId("pause");
  const label = () => {
    if (isPaused()) pause.textContent = "Resume updates";
    else pause.textContent = isOnHold() ? "Updates on hold" : "Pause updates";
  };
  pause.addEventListener("click", () => {
    sessionStorage.setItem("paused", !isPaused());
    label();
  });
  label();
  pause.hidden = !isLive;
  do {
    await new Promise((resolve) => setTimeout(resolve, EVERY_MS));
    label();
  } while (await refresh());
}

const openMenu = () => document.querySelector("details[name=menu][open]");
const isNavigationOpen = () => byId("menu")?.getAttribute("aria-expanded") === "true";
const showNavigation = (isOpen) => byId("menu")?.setAttribute("aria-expanded", isOpen);

/** Closes the innermost open menu, and returns the focus to its button. */
function closeMenu() {
  const menu = openMenu();
  if (menu) {
    menu.open = false;
    menu.querySelector("summary").focus();
  } else if (isNavigationOpen()) {
    showNavigation(false);
    byId("menu").focus();
  }
}

/** Moves the focus to the first search field, or from an empty one to the next. */
function focusSearch(event) {
  const fields = [...document.querySelectorAll(".filter input[type=search]")];
  const current = fields.indexOf(event.target);
  const isTyping = event.target.matches("input, textarea, select") && (current < 0 || event.target.value !== "");
  if (isTyping || fields.length === 0) return;
  event.preventDefault();
  fields[(current + 1) % fields.length].focus();
}

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") closeMenu();
  if (event.key === "/" && !event.ctrlKey && !event.metaKey) focusSearch(event);
});

document.addEventListener("click", ({ target }) => {
  const menu = openMenu();
  if (menu && !menu.contains(target)) menu.open = false;
  if (target === byId("menu")) showNavigation(!isNavigationOpen());
  else if (!target.closest("#tools, #screens")) showNavigation(false);
});

document.addEventListener("pointerover", ({ target }) => {
  if (target instanceof HTMLTimeElement) target.title = `Your time: ${new Date(target.dateTime).toLocaleString()}`;
});

// Drop the submitted form from the history, since it may have contained a password and a reload would resend it.
history.replaceState(history.state, "", location.href);

/** Restores a form's input and original version after Back. Secrets and the idempotency key are not stored. */
function keepTyped(form) {
  // The sign-in form stands in for another one at the same address, which must not get its input.
  if (form.elements._user) return;
  const isKept = (input) =>
    input.name &&
    !["password", "file", "radio"].includes(input.type) &&
    !["_key", "_previewed", "_seen", "_files", "_uploads"].includes(input.name);
  const inputs = [...form.elements].filter(isKept);
  const typed = history.state?.typed;
  for (const input of typed ? inputs : []) {
    const values = typed.filter(([name]) => name === input.name).map(([, value]) => value);
    if (input.type === "checkbox") input.checked = values.includes(input.value);
    else input.value = values[0] ?? "";
  }
  form.addEventListener("submit", () => {
    const sent = inputs.filter((input) => (input.type !== "checkbox" || input.checked) && !input.value.includes("PRIVATE KEY"));
    history.replaceState({ typed: sent.map((input) => [input.name, input.value]) }, "");
  });
}

document.querySelectorAll("main form.edit").forEach(keepTyped);

// A page never returns a password, so the browser catches a mistake before it would clear the form.
for (const repeated of document.querySelectorAll("input[name=_repeated]")) {
  const first = repeated.form.querySelector("input[autocomplete=new-password]");
  first.minLength = MIN_PASSWORD_CHARS;
  repeated.form.addEventListener("input", () => {
    repeated.setCustomValidity(repeated.value === first.value ? "" : "The passwords do not match.");
  });
}

if (byId("state")) keepUpToDate();
