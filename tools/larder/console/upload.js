// Uploads files into the folder that the Objects page shows, one at a time. The elements that this
// script creates are outside <main>, because console.js replaces the contents of <main>.
const target = () => document.getElementById("upload");
const PIECE = 1024 * 1024; // The console accepts no larger request body.
const REQUEST_MS = 150_000; // The console accepts no slower piece.
const PATIENCE_MS = 300_000; // Requests are repeated for this long, or while the browser is offline.
const RESTARTS = 5; // A file is sent again this often if the console has given up its upload.
const UNCONFIRMED = "The file may have been stored, but the console's confirmation was lost. " +
  "Check the list, or retry.";
const queue = [];
let failures = []; // The items in the panel that the user can retry.
let panel;
let batch; // The counts and choices of the uploads in progress, or undefined if there are none.

// console.css keeps the selection's bar and the focus above the panel.
const panelSize = new ResizeObserver(() =>
  document.documentElement.style.setProperty("--uploads", `${panel.offsetHeight}px`));

function element(tag, properties = {}, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children);
  return node;
}

function showResult(item, tone, text) {
  item.row.lastChild.replaceWith(element("span", {className: tone}, text));
}

function showSummary() {
  const counts = Object.entries(batch.counts).filter(([, n]) => n);
  const parts = counts.map(([word, n]) => `${n} ${word}`);
  if (queue.length) parts.push(`${queue.length} to go`);
  panel.querySelector("p").textContent = parts.join(", ");
  panel.querySelector("#stop").textContent = queue.length ? "Cancel" : "Close";
  panel.querySelector("#retry").hidden = queue.length > 0 || !failures.length;
}

// Sends one request to /upload. The status of the result is 0 if the console has not responded.
async function sendOnce(method, query, item, body) {
  try {
    const response = await fetch(`/upload?${query}`,
      {method, body, headers: {"Larder-Token": item.token}, signal: AbortSignal.timeout(REQUEST_MS)});
    const isProxyError = response.status >= 502 && !response.headers.has("Larder-Console");
    return {status: isProxyError ? 0 : response.status, text: await response.text()};
  } catch {
    return {status: 0};
  }
}

// Shows why the upload is waiting, and waits for some seconds or until the user cancels.
async function pause(item, response, seconds) {
  showResult(item, "care", reason(response));
  panel.querySelector("p").textContent = `Trying again, ${queue.length} to go`;
  for (let i = 0; i < seconds && !batch.canceled; i++)
    await new Promise(resolve => setTimeout(resolve, 1000));
}

// Repeats a request while it fails temporarily. The patience belongs to the batch, so that the remaining
// files do not each wait for it again. `isLast` says that the request completes the file.
async function send(method, query, item, body, isLast) {
  let refusal;
  for (let tries = 1; ; tries++) {
    const response = await sendOnce(method, query, item, body);
    if (response.status && response.status !== 503) {
      batch.failingSince = undefined;
      // If the store's refusal has ended the upload, that refusal has the reason.
      return response.status === 404 && refusal ? {...refusal, status: 404} : response;
    }

    if (response.status) refusal = response;
    else if (isLast) item.isUnconfirmed = true;
    if (!batch.failingSince || !navigator.onLine) batch.failingSince = Date.now();
    if (batch.canceled || Date.now() - batch.failingSince > PATIENCE_MS) return response;
    await pause(item, response, Math.min(tries, 3));
    if (batch.canceled) return response;
  }
}

// Tells the console that no more pieces will follow. This also works while the page is closing.
function abandon() {
  if (batch?.open) navigator.sendBeacon("/cancel-upload", new URLSearchParams(batch.open));
}

function showProgress(item, value) {
  item.row.lastChild.replaceWith(element("progress", {className: "busy", ariaLabel: "Progress", value}));
  showSummary();
}

function randomId() {
  const bytes = crypto.getRandomValues(new Uint8Array(32));
  return Array.from(bytes, byte => byte.toString(16).padStart(2, "0")).join("");
}

// Begins an upload, sends the file piece by piece, and returns the last response. Canceling takes
// effect between requests, so that a file that is reported as canceled has not been stored.
async function transferOnce(item, options) {
  const {file, token} = item, id = randomId();
  const query = `key=${item.key}&id=${id}&size=${file.size}${options}`;
  batch.open = {id, token};
  showProgress(item, 0);
  let response = await send("POST", query, item, new Blob([], {type: file.type}), !file.size);

  let offset = 0;
  for (; response.status === 202 && !batch.canceled; offset += PIECE) {
    showProgress(item, offset / file.size);
    // Read the piece first, because fetch() reports an unreadable file like a lost connection.
    const piece = await file.slice(offset, offset + PIECE).arrayBuffer().catch(() => null);
    const isLast = offset + PIECE >= file.size;
    response = piece ? await send("PUT", `id=${id}&offset=${offset}`, item, new Blob([piece]), isLast)
      : {isUnreadable: true};
  }

  if (response.status !== 201) abandon();
  batch.open = undefined;
  return {...response, mayBeStored: offset >= file.size && [0, 503].includes(response.status)};
}

// `options` are further parameters for the request that begins the upload.
async function transfer(item, options) {
  for (let restarts = 0; ; restarts++) {
    const response = await transferOnce(item, options);
    if (response.status !== 404 || restarts === RESTARTS) return response;
    await pause(item, response, 2 ** restarts);
    if (batch.canceled) return response;
  }
}

const pageOf = text => new DOMParser().parseFromString(text, "text/html");

function reason(response) {
  if (response.isUnreadable) return "The browser could not read the file. If it has changed, choose it again.";
  if (!response.status) return "The connection to the console was lost.";
  return pageOf(response.text).querySelector("#verdict p, .problem")?.textContent ??
    (response.status === 401 ? "You are no longer signed in." : `HTTP status ${response.status}.`);
}

// Shows a question, and returns whether the user has chosen the button `yes`.
async function ask(title, no, yes, ...content) {
  const tone = yes === "Replace" ? "bad" : "busy";
  const dialog = element("dialog", {className: "panel", ariaLabel: title},
    element("h1", {}, title), ...content,
    element("form", {method: "dialog", className: "buttons"},
      element("button", {autofocus: true}, no),
      element("button", {value: yes.toLowerCase(), className: `primary ${tone}`}, yes)));
  document.body.append(dialog);
  dialog.showModal();
  await new Promise(resolve => { dialog.onclose = resolve; });
  dialog.remove();
  return dialog.returnValue === yes.toLowerCase();
}

async function mayReplace(item) {
  if (batch.replace !== undefined) return batch.replace;
  const all = element("input", {type: "checkbox"});
  batch.promisesVersions = !batch.lostVersioning && document.querySelector("[data-versioned]") !== null;
  const effect = batch.promisesVersions ? "Its content is kept as an old version."
    : "Replacing it cannot be undone without versioning.";
  const replace = await ask("Replace this object?", "Skip", "Replace",
    element("p", {}, element("b", {}, item.name), " already exists. " + effect),
    ...batch.lostVersioning ? [element("p", {}, "The bucket no longer keeps versions.")] : [],
    ...queue.length > 1 ? [element("label", {}, all, " Do the same for the remaining files")] : []);
  if (all.checked) batch.replace = replace;
  return replace;
}

// Asks, and replaces the object with this MD5. Returns undefined if the user has declined. If the question
// has promised an old version that the bucket would no longer keep, it asks again.
async function transferReplacement(item, md5) {
  if (!await mayReplace(item)) return undefined;
  const response = await transfer(item, `&replace=${md5}${batch.promisesVersions ? "&versioned" : ""}`);
  if (response.status !== 412 || !pageOf(response.text).querySelector("[data-unversioned]")) return response;

  batch.lostVersioning = true;
  batch.replace = undefined;
  return transferReplacement(item, md5);
}

// Sends a file that replaces nothing, and asks first if it would create a bucket. Returns undefined if the
// user has declined that. Each bucket is checked only until the batch knows whether it may be used.
async function transferNew(item) {
  const bucket = item.key.match(/^\/(.*?)(\/|%2F)/)?.[1]; // It is undefined for an object outside buckets.
  if (!batch.mayUse.has(bucket)) {
    const response = await transfer(item, "&existing-bucket");
    if (response.status === 201) batch.mayUse.set(bucket, true);
    if (response.status !== 428) return response;

    const question = element("p", {}, reason(response));
    batch.mayUse.set(bucket, await ask("Create a bucket?", "Cancel", "Create", question));
  }
  return batch.mayUse.get(bucket) ? transfer(item, "") : undefined;
}

// Uploads one file, and returns the outcome, its tone and its description.
async function upload(item) {
  item.token = await item.newToken ?? item.token;
  item.isUnconfirmed = false;
  let response = await transferNew(item);
  if (!response) return ["canceled", "plain", "Canceled"];

  if (response.status === 412) {
    const md5 = pageOf(response.text).querySelector("[data-md5]")?.dataset.md5 ?? "";
    response = await transferReplacement(item, md5);
    if (!response && item.isUnconfirmed) return ["failed", "bad", UNCONFIRMED];
    if (!response) return ["skipped", "plain", "Skipped"];
  }

  if (response.status === 412) return ["failed", "bad", "Another client has changed the object."];
  if (response.status === 201) return ["uploaded", "good", "Uploaded"];
  if (response.mayBeStored) return ["failed", "bad", reason(response) + " The file may have been stored."];
  if (item.isUnconfirmed) return ["failed", "bad", UNCONFIRMED];
  if (batch.canceled) return ["canceled", "plain", "Canceled"];
  return ["failed", "bad", reason(response)];
}

// Scrolls the panel to the item, unless the user is pointing at the list.
function follow(item) {
  if (!panel.lastChild.matches(":hover")) panel.scrollTop = item.row.offsetTop - panel.clientHeight / 2;
}

async function work() {
  batch = {counts: {uploaded: 0, skipped: 0, canceled: 0, failed: 0}, mayUse: new Map()};
  while (queue.length) {
    const item = queue[0];
    showSummary();
    if (!batch.canceled) follow(item);
    const [outcome, tone, text] = batch.canceled ? ["canceled", "plain", "Canceled"] :
      item.file ? await upload(item) : ["failed", "bad", "The browser could not read this."];
    batch.counts[outcome]++;
    showResult(item, tone, text);
    if (outcome === "failed") item.row.parentNode.prepend(item.row);
    if (outcome === "failed") failures.push(item);
    queue.shift();
  }
  showSummary();
  if (failures.length) panel.scrollTop = 0;
  batch = undefined;
}

// Returns the page's present CSRF token, which changes with each sign-in, or undefined.
async function fetchToken() {
  try {
    const response = await fetch(location.href, {signal: AbortSignal.timeout(REQUEST_MS)});
    return pageOf(await response.text()).querySelector("[name=token]")?.value;
  } catch {
    return undefined;
  }
}

function retry() {
  const newToken = fetchToken();
  for (const item of failures.splice(0)) {
    item.newToken = newToken;
    showResult(item, "plain", "Waiting");
    queue.push(item);
  }
  work();
}

// Ignores the second click of a double click, which was meant for the button that was here before.
function cancelOrClose({detail}) {
  if (detail > 1) return;
  if (!batch) return panel.remove();
  batch.canceled = true;
}

// Queues [name, file] pairs. A name is relative to the folder, and a file is null if it is unreadable.
function enqueue(files, {folder, token}) {
  if (!files.length) return;
  if (!batch) {
    panel?.remove();
    failures = [];
    panel = element("section", {id: "uploads", className: "card"},
      element("div", {className: "work"}, element("h2", {}, "Uploads"), element("p", {role: "status"}),
        element("button", {id: "retry", onclick: retry}, "Retry"),
        element("button", {id: "stop", onclick: cancelOrClose})),
      element("ul"));
    Object.assign(panel, {ariaLabel: "Uploads", tabIndex: 0});
    document.body.append(panel);
    panelSize.observe(panel);
  }
  for (const [name, file] of files) {
    const row = element("li", {}, element("span", {}, name), element("span", {className: "plain"}, "Waiting"));
    panel.lastChild.append(row);
    queue.push({name, file, row, token, key: folder + encodeURIComponent(name)});
  }
  if (batch) showSummary();
  else work();
}

// Appends a dropped file, or all the files below a dropped folder, to `files`.
async function collect(entry, files) {
  const name = entry.fullPath.slice(1);
  try {
    if (entry.isFile) {
      files.push([name, await new Promise((resolve, reject) => entry.file(resolve, reject))]);
      return;
    }
    const reader = entry.createReader();
    const read = () => new Promise((resolve, reject) => reader.readEntries(resolve, reject));
    for (let entries; (entries = await read()).length;)
      for (const child of entries) await collect(child, files);
  } catch {
    files.push([name, null]);
  }
}

function addPicker(properties) {
  const input = element("input", {type: "file", hidden: true, ...properties});
  input.onchange = () => {
    const files = [...input.files].map(file => [file.webkitRelativePath || file.name, file]);
    if (target()) enqueue(files, target().dataset);
    input.value = "";
  };
  document.body.append(input);
  return input;
}

const picker = addPicker({id: "picker", multiple: true});
const folderPicker = addPicker({id: "folder-picker", webkitdirectory: true});
document.body.classList.add("uploads");
document.addEventListener("click", event => {
  if (event.target.closest("#upload-folder")) folderPicker.click();
  else if (event.target.closest("#upload button")) picker.click();
});

// A drop is refused on other pages, because the browser would otherwise open the file.
document.addEventListener("dragover", event => {
  if (!event.dataTransfer.types.includes("Files")) return;
  event.preventDefault();
  event.dataTransfer.dropEffect = target() ? "copy" : "none";
  document.body.classList.toggle("dropping", Boolean(target()));
});
document.addEventListener("dragleave", () => document.body.classList.remove("dropping"));
document.addEventListener("drop", async event => {
  document.body.classList.remove("dropping");
  if (!target() || !event.dataTransfer.types.includes("Files")) return;
  event.preventDefault();
  const {dataset} = target(), files = [];
  const dropped = [...event.dataTransfer.items].filter(item => item.kind === "file")
    .map(item => [item.webkitGetAsEntry(), item.getAsFile()]);
  for (const [entry, file] of dropped)
    if (entry?.isDirectory) await collect(entry, files);
    else files.push([file.name, file]);
  enqueue(files, dataset);
});
addEventListener("pagehide", abandon);
addEventListener("beforeunload", event => {
  if (batch) event.preventDefault();
});
