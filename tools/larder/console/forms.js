// Adds what forms cannot do without a script: selecting all rows, copying a field, moving the focus,
// and continuing a long deletion, rename or restore.
document.body.classList.add("scripted");

document.addEventListener("change", ({target}) => {
  const all = document.getElementById("select-all");
  const rows = [...document.querySelectorAll("[form=selection]")];
  if (target === all) for (const row of rows) row.checked = all.checked;
  else if (rows.includes(target)) all.checked = rows.every(row => row.checked);
});

// The clipboard API needs TLS or loopback, whereas copying the selected text works everywhere.
document.addEventListener("click", ({target}) => {
  if (!target.matches(".copy button")) return;
  target.parentNode.querySelector("input, textarea").select();
  if (document.execCommand("copy")) target.textContent = "Copied";
  target.focus();
});

// Neither reloading the page nor going back to it repeats its form, or shows a secret key again.
const once = document.querySelector("[data-once]");
if (once) {
  history.replaceState(null, "", once.dataset.once);
  addEventListener("pagehide", () => once.remove());
  addEventListener("pageshow", event => event.persisted && location.reload());
}

// The key "/" leads to the filter. After a search, typing continues at the end of its text.
const filter = () => document.getElementById("search");
filter()?.setSelectionRange(filter().value.length, filter().value.length);
document.addEventListener("keydown", event => {
  const isTyping = event.target.matches("input:not([type=checkbox])");
  if (event.key !== "/" || event.ctrlKey || event.metaKey || isTyping || !filter()) return;
  event.preventDefault();
  filter().focus();
});

// Typing replaces the old name, but keeps its extension.
const newName = document.querySelector("#rename [name=name]");
newName?.setSelectionRange(0, newName.value.replace(/(.)\.\w+$/, "$1").length);

// A folder's rename or deletion first shows its progress page, which then sends every round.
const SHOW_PROGRESS = "show-progress";
document.addEventListener("formdata", ({target, formData}) => {
  const isJob = /^\/(rename|delete|delete-selected)\?&?prefix=/.test(target.getAttribute("action"));
  if (isJob) formData.set(SHOW_PROGRESS, "");
});

const RETRY_MS = 3000;
const nextRound = () => document.querySelector("[data-continue] form, form[data-continue]");

// Sends a form without leaving the page. Returns undefined if the console has not responded.
async function fetchRound(form) {
  try {
    const body = new URLSearchParams(new FormData(form));
    body.delete(SHOW_PROGRESS);
    const response = await fetch(form.getAttribute("action"), {method: "POST", body});
    if (!response.headers.has("Larder-Console")) return undefined; // A proxy has responded.
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    return page.querySelector("main") ? {response, page} : undefined; // An overloaded console sends no page.
  } catch {
    return undefined;
  }
}

// Sends one round after the other. If the browser sent the forms itself, a restart of the store would
// leave only the browser's error page, which cannot say that the work is unfinished.
async function continueRounds() {
  for (let form; (form = nextRound());) {
    const unfinished = document.getElementById("unfinished");
    const {response, page} = await fetchRound(form) ?? {};
    if (!response) {
      if (unfinished.hidden) unfinished.after(Object.assign(document.createElement("p"),
        {textContent: "The console does not respond. This page continues when it is back."}));
      unfinished.hidden = false;
      await new Promise(resolve => setTimeout(resolve, RETRY_MS));
      continue;
    }
    if (response.redirected) return location.replace(response.url);

    // Keep the explanation above a failure that has none, such as the sign-in page.
    const hasFailed = !response.ok && (response.status !== 409 || !unfinished.hidden);
    for (const part of ["header", "main"]) document.querySelector(part).replaceWith(page.querySelector(part));
    document.title = page.title;
    if (hasFailed && !document.getElementById("problem")) {
      Object.assign(unfinished, {id: "problem", className: "care", hidden: false});
      document.querySelector("main").prepend(unfinished);
    }
  }
}
continueRounds();
