// Uploads files into the folder that the Objects page shows, one at a time. The elements that this
// script creates are outside <main>, because console.js replaces the contents of <main>.
const target = () => document.getElementById("upload");
const PIECE = 1024 * 1024; // The console accepts no larger request body.
const queue = [];
let panel;
let batch; // The counts and choices of the uploads in progress, or undefined if there are none.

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
  panel.querySelector("button").textContent = queue.length ? "Cancel" : "Close";
}

// Sends one request to /upload. The status of the result is 0 if there is no response.
async function send(method, query, item, body) {
  try {
    const response = await fetch(`/upload?${query}`, {method, body, headers: {"Larder-Token": item.token}});
    return {status: response.status, text: await response.text()};
  } catch {
    return {status: 0};
  }
}

// Tells the console that no more pieces will follow. This also works while the page is closing.
function abandon() {
  if (batch?.open) navigator.sendBeacon("/cancel-upload", new URLSearchParams(batch.open));
}

// Begins an upload, sends the file piece by piece, and returns the last response. Canceling takes
// effect between pieces, so that a file that is reported as canceled has not been stored.
async function transfer(item, replace) {
  const {file, token} = item;
  const bar = element("progress", {className: "busy", ariaLabel: "Progress", value: 0});
  item.row.lastChild.replaceWith(bar);
  const query = `key=${item.key}&size=${file.size}${replace ? "&replace" : ""}`;
  let response = await send("POST", query, item, new Blob([], {type: file.type}));
  if (response.status !== 202) return response;
  const id = response.text;
  batch.open = {id, token};
  for (let offset = 0; response.status === 202 && !batch.canceled; offset += PIECE) {
    bar.value = offset / file.size;
    const piece = file.slice(offset, offset + PIECE);
    response = await send("PUT", `id=${id}&offset=${offset}`, item, piece);
  }
  if (response.status !== 201) abandon();
  batch.open = undefined;
  return response;
}

function reason(response) {
  if (!response.status)
    return "The connection to the console was lost, or the file could not be read. Try again.";
  const page = new DOMParser().parseFromString(response.text, "text/html");
  return page.querySelector("#verdict p, .problem")?.textContent ??
    (response.status === 401 ? "You are no longer signed in." : `HTTP status ${response.status}.`);
}

async function mayReplace(item) {
  if (batch.replace !== undefined) return batch.replace;
  const all = element("input", {type: "checkbox"});
  const effect = document.querySelector("[data-versioned]") ? "Its content is kept as an old version."
    : "Replacing it cannot be undone without versioning.";
  const dialog = element("dialog", {className: "panel"},
    element("h1", {}, "Replace this object?"),
    element("p", {}, element("b", {}, item.name), " already exists. " + effect),
    ...queue.length > 1 ? [element("label", {}, all, " Do the same for the remaining files")] : [],
    element("form", {method: "dialog", className: "buttons"},
      element("button", {autofocus: true}, "Skip"),
      element("button", {value: "replace", className: "primary bad"}, "Replace")));
  document.body.append(dialog);
  dialog.showModal();
  await new Promise(resolve => { dialog.onclose = resolve; });
  dialog.remove();
  const replace = dialog.returnValue === "replace";
  if (all.checked) batch.replace = replace;
  return replace;
}

// Uploads one file, and returns the outcome, its tone and its description.
async function upload(item) {
  let response = await transfer(item, false);
  if (response.status === 412) {
    if (!await mayReplace(item)) return ["skipped", "plain", "Skipped"];
    response = await transfer(item, true);
  }
  if (response.status === 201) return ["uploaded", "good", "Uploaded"];
  if (batch.canceled) return ["canceled", "plain", "Canceled"];
  return ["failed", "bad", reason(response)];
}

async function work() {
  batch = {counts: {uploaded: 0, skipped: 0, canceled: 0, failed: 0}};
  while (queue.length) {
    const item = queue[0];
    showSummary();
    const [outcome, tone, text] = batch.canceled ? ["canceled", "plain", "Canceled"] :
      item.file ? await upload(item) : ["failed", "bad", "The browser could not read this."];
    batch.counts[outcome]++;
    showResult(item, tone, text);
    if (outcome === "failed") item.row.parentNode.prepend(item.row);
    queue.shift();
  }
  showSummary();
  batch = undefined;
}

function cancelOrClose() {
  if (!batch) return panel.remove();
  batch.canceled = true;
}

// Queues [name, file] pairs. A name is relative to the folder, and a file is null if it is unreadable.
function enqueue(files, {folder, token}) {
  if (!files.length) return;
  if (!batch) {
    panel?.remove();
    panel = element("section", {id: "uploads", className: "card"},
      element("div", {className: "work"}, element("h3", {}, "Uploads"), element("p", {role: "status"}),
        element("button", {onclick: cancelOrClose})),
      element("ul"));
    document.body.append(panel);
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
