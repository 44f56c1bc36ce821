// Defines findFaults(), which returns a line for each fault of the page that the browser shows. axe-core
// must be loaded. It misses a text with exactly the color of its background, and does not scroll.
const CONTROLS = "a[href], button, input:not([type=hidden]), select, textarea, summary";

// Returns the color that results when these CSS colors are painted over each other.
const canvas = new OffscreenCanvas(1, 1).getContext("2d", {willReadFrequently: true});
function paint(colors) {
  for (const color of ["white", ...colors]) {
    canvas.fillStyle = color;
    canvas.fillRect(0, 0, 1, 1);
  }
  return [...canvas.getImageData(0, 0, 1, 1).data.slice(0, 3)];
}

function luminance(color) {
  const [red, green, blue] = color.map(value => ((value / 255 + 0.055) / 1.055) ** 2.4);
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05;
}

function contrastOf(control) {
  const backgrounds = [];
  for (let at = control; at; at = at.parentElement) backgrounds.unshift(getComputedStyle(at).backgroundColor);
  const text = paint([...backgrounds, getComputedStyle(control).color]);
  const ratio = luminance(text) / luminance(paint(backgrounds));
  return Math.max(ratio, 1 / ratio);
}

// Returns why a user cannot see or reach the control, once the keyboard has led to it.
function faultOf(control) {
  control.focus();
  const box = control.getBoundingClientRect(), width = document.documentElement.clientWidth;
  const isShown = control.checkVisibility({opacityProperty: true, visibilityProperty: true});
  if (!isShown || box.width < 4 || box.height < 4 || contrastOf(control) < 3) return "is invisible";
  const isBeside = box.left + scrollX < 0 || box.right + scrollX > width + 0.5;
  if (isBeside || box.bottom <= 0 || box.top >= innerHeight) return "is off the screen";

  // A link may have several lines, and a text area may be taller than the window.
  const part = [...control.getClientRects()].find(line => line.width > 1 && line.bottom > 1);
  const middle = (Math.max(part.top, 0) + Math.min(part.bottom, innerHeight)) / 2;
  const front = document.elementFromPoint(part.left + part.width / 2, middle);
  if (!control.contains(front)) return `is covered by ${front?.outerHTML.slice(0, 60)}`;

  const isCut = control.scrollWidth > control.clientWidth + 1 ||
    control.scrollHeight > control.clientHeight + 1;
  if (control.matches(".copy :not([wrap=off])") && isCut) return "is cut off";
}

window.findControlFaults = () => {
  const faults = [], root = document.documentElement;
  if (root.scrollWidth > root.clientWidth) faults.push("the page scrolls sideways");
  for (const cell of document.querySelectorAll("td:first-child"))
    if (cell.offsetWidth < 130 && cell.textContent.length > 20) faults.push("a name's column is too narrow");

  for (const section of document.querySelectorAll("details")) section.open = true;
  for (const control of (document.querySelector(":modal") ?? document).querySelectorAll(CONTROLS)) {
    const fault = control.checkVisibility() && faultOf(control); // "display: none" is intentional.
    if (fault) faults.push(`${control.outerHTML.slice(0, 90)} ${fault}`);
  }
  document.activeElement.blur();
  scrollTo(0, 0);
  return faults;
};

window.findFaults = async () => {
  const faults = findControlFaults();
  const {violations} = await axe.run({resultTypes: ["violations"], preload: false});
  return [...faults, ...violations.map(({id, nodes}) => `axe-core: ${id}: ${nodes[0].html.slice(0, 120)}`)];
};
