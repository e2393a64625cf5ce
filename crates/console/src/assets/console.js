// Every page works without this script. It keeps a page up to date, keeps what was typed, and adds a key and local time.

const EVERY_MS = 5000;
const PATIENCE_MS = 10000;

const byId = (id) => document.getElementById(id);

/** Makes `shown` like `fresh` with few changes, so that focus, scroll position and a screen reader's place stay. */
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

const isTyping = () => document.activeElement?.matches("input, textarea, select");
const isPaused = () => sessionStorage.getItem("paused") === "true";

/** Returns whether it is worth asking again. */
async function refresh() {
  if (document.hidden || isPaused() || isTyping() || !getSelection().isCollapsed) return true;
  try {
    const answer = await fetch(location.href, { signal: AbortSignal.timeout(PATIENCE_MS) });
    const isRefused = answer.status >= 400 && answer.status < 500;
    byId("unreachable").hidden = answer.status < 500;
    byId("outdated").hidden = !isRefused;
    if (answer.ok) {
      const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
      for (const id of ["state", "attention", "main"]) patch(byId(id), fresh.getElementById(id));
    }
    return !isRefused;
  } catch {
    byId("unreachable").hidden = false;
    return true;
  }
}

async function keepUpToDate() {
  const pause = byId("pause");
  const label = () => (pause.textContent = isPaused() ? "Resume updates" : "Pause updates");
  pause.addEventListener("click", () => {
    sessionStorage.setItem("paused", !isPaused());
    label();
  });
  label();
  pause.hidden = false;
  do {
    await new Promise((resolve) => setTimeout(resolve, EVERY_MS));
  } while (await refresh());
}

document.addEventListener("keydown", (event) => {
  const filter = document.querySelector(".filter input[type=search]");
  if (event.key === "/" && filter && !isTyping() && !event.ctrlKey && !event.metaKey) {
    event.preventDefault();
    filter.focus();
  }
});

document.addEventListener("pointerover", ({ target }) => {
  if (target instanceof HTMLTimeElement) target.title = `Your time: ${new Date(target.dateTime).toLocaleString()}`;
});

// The browser forgets the form that led here, which may have had a password: a reload does not send it again.
history.replaceState(history.state, "", location.href);

/** Back shows a form as it was sent, with the version that it began with. Secrets and its key are not kept. */
function keepTyped(form) {
  const isKept = (input) =>
    input.name && !["password", "file"].includes(input.type) && !["_key", "_previewed"].includes(input.name);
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

// On a phone, the screens are in one line that scrolls.
const current = document.querySelector("nav [aria-current]");
if (current) current.closest("ul").scrollLeft = current.offsetLeft - innerWidth / 3;

if ("live" in document.body.dataset) keepUpToDate();
