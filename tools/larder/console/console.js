// Keeps a console page up to date. The page is fetched again when a key changes, and also every few
// seconds, because volumes send no events. Only the nodes that differ are replaced, which preserves
// the focus, the scroll position, typed text and expanded details.
import "/forms.js";
import "/upload.js";

const main = document.querySelector("main");
const live = document.getElementById("live");
const PAUSE_MS = 500, LATE_MS = 6000, GIVE_UP_MS = 60000, NOTICE_MS = 6000;

const alike = (a, b) => a.nodeName === b.nodeName && a.id === b.id;

// Changes `node` and its descendants in place to match `fresh`.
function update(node, fresh) {
  if (node.isEqualNode(fresh)) return;
  if (node.name === "form-id" && fresh.name === "form-id") return; // Both clicks of a double click need one ID.
  if (node.nodeType !== Node.ELEMENT_NODE) {
    node.data = fresh.data;
    return;
  }
  for (const name of node.getAttributeNames())
    if (name !== "open" && !fresh.hasAttribute(name)) node.removeAttribute(name);
  for (const {name, value} of fresh.attributes)
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  const rest = [...node.childNodes];
  for (const child of [...fresh.childNodes]) {
    const at = rest.findIndex(old => alike(old, child));
    if (at < 0) {
      node.insertBefore(child, rest[0] ?? null);
    } else {
      for (const old of rest.splice(0, at)) old.remove();
      update(rest.shift(), child);
    }
  }
  for (const old of rest) old.remove();
}

// Ticks the same rows again after `change`, because update() replaces the rows that another has overtaken.
function keepingTicks(change) {
  const boxes = () => [...main.querySelectorAll("[form=selection]")];
  const nameOf = box => `${box.name}=${box.value}`;
  const ticked = new Set(boxes().filter(box => box.checked).map(nameOf));
  change();
  for (const box of boxes()) box.checked = ticked.has(nameOf(box));
}

function showState(tone, text, stale = false) {
  if (live.textContent !== text) live.textContent = text;
  live.className = `state ${tone}`;
  document.body.classList.toggle("stale", stale);
  if (stale) document.title = "Not live · larder";
}

// Returns whether a reload would forget uploads, ticks or typed text.
function hasEntries() {
  const isEdited = input => input.type === "checkbox" ? input.checked !== input.defaultChecked
    : input.value !== input.defaultValue;
  return document.getElementById("uploads") || [...main.querySelectorAll("input")].some(isEdited);
}

// Returns false if the page must not be refreshed again, because its search has become long.
async function refresh() {
  const late = setTimeout(showState, LATE_MS, "care", "waiting for the master", true);
  try {
    const response = await fetch(location.href, {signal: AbortSignal.timeout(GIVE_UP_MS)});
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (page.getElementById("sign-in")) {
      if (!hasEntries()) return location.reload();
      showState("bad", "sign in again in another tab", true);
      return true;
    }
    keepingTicks(() => update(main, page.querySelector("main")));
    document.title = page.title;
    if (response.ok) showState("good", "live");
    else showState("care", "trying again");
    return !response.ok || Number(main.dataset.refresh) > 0;
  } catch {
    showState("bad", "larder console does not respond", true);
    return true;
  } finally {
    clearTimeout(late);
  }
}

// Refreshes the page every `every` milliseconds and after each event. A hidden tab sends no requests
// and closes its event stream, because a browser shares six connections among all tabs.
async function stayLive(every) {
  let events, due = performance.now() + every;
  const changed = () => { due = 0; };
  function listen() {
    if (!main.querySelector("#figures, [data-watch]")) return; // No objects are listed here.
    if (document.hidden || (events && events.readyState !== EventSource.CLOSED)) return;
    events = new EventSource("/events" + location.search);
    for (const name of ["open", "put", "overwrite", "delete", "unlink"])
      events.addEventListener(name, changed);
  }
  document.addEventListener("visibilitychange", () => {
    events?.close();
    changed();
  });
  showState("good", "live");
  listen();
  for (;;) {
    await new Promise(resolve => setTimeout(resolve, PAUSE_MS));
    if (document.hidden || performance.now() < due) continue;
    due = performance.now() + every;
    if (!await refresh()) break;
    listen();
  }
  events?.close();
  showState("plain", "reload to update");
}

const player = main.querySelector("audio, video");
if (player) {
  player.onerror = () => { document.getElementById("unplayable").hidden = !player.error; };
  player.onerror();
}

const notice = document.getElementById("notice");
if (notice) {
  const query = location.pathname === "/" ? "" : location.search.replace(/[?&]done=\w*$/, "");
  history.replaceState(null, "", location.pathname + query);
  setTimeout(() => notice.remove(), NOTICE_MS);
}
if (Number(main.dataset.refresh)) stayLive(Number(main.dataset.refresh));
