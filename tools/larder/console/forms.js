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

document.querySelector("[data-continue] form, form[data-continue]")?.submit();
