// Helpers that put text into the page, and that format numbers.
// Everything that comes from the cluster is shown as text: it only ever becomes a text node or the value of an attribute.
const $ = (selector, from = document) => from.querySelector(selector);

// Replaces the characters that reverse the text around them, as the commands do.
const inOrder = (text) => String(text ?? "").replace(/[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g, "\ufffd");

// Right-to-left text also reorders the numbers, brackets and other such text beside it, unless it is isolated. The agent's
// sentences part names by English words or by punctuation. So a name is taken to be a run of words with such letters.
const LETTER = String.raw`[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]`, PART = String.raw`[^\s,;:()=]`;
const WORD = `(?<!${PART})${PART}*?${LETTER}${PART}*`, RIGHT_TO_LEFT = new RegExp(`(${WORD}(?: ${WORD})*)`, "gu");

// Isolates by invisible characters, for titles. In the page itself, they would be copied with a name.
const isolated = text => inOrder(text).replace(RIGHT_TO_LEFT, "\u2066$1\u2069");

const attribute = (node, name, value) => { if (node.getAttribute(name) !== value) node.setAttribute(name, value); };
const element = (tag, className) => {
  const node = document.createElement(tag);
  if (className) node.className = className;
  return node;
};

// Shows pieces of text, and isolates every second one. Changes the page only where something is different, so that
// nothing flickers and selections stay.
function putPieces(node, pieces) {
  const texts = pieces.map(inOrder), key = texts.join("\0");
  if (node.shown === key) return;
  node.shown = key;
  node.replaceChildren(...texts.map((text, at) => at % 2 ? Object.assign(element("bdi"), { dir: "ltr", textContent: text }) : text));
}

// Shows a sentence, which may have names in it.
const put = (node, text) => putPieces(node, String(text ?? "").split(RIGHT_TO_LEFT));
// Shows one name, key or value. Its own punctuation does not part it.
const putWhole = (node, text) => putPieces(node, [text]);

// Shows the parts between backticks as code, unless a backtick belongs to the name of a zone.
function putAdvice(node, text) {
  const hasOwnBacktick = status?.zones.some(({ zone }) => zone.includes("`") && text.includes(zone));
  const parts = [...(hasOwnBacktick ? [text] : text.split("`")).entries()];
  list(node, parts, ([at]) => at, ([at]) => element(at % 2 ? "code" : "span"), (piece, [, part]) => put(piece, part));
}

// Makes the children of `parent` match `items`, in the same order. An item whose key was there before keeps its
// child, and the focus.
function list(parent, items, key, make, fill) {
  const known = parent.known ??= new Map(), ids = items.map(key), keys = new Set(ids), focused = document.activeElement;
  for (const [id, node] of known) if (!keys.has(id)) { node.remove(); known.delete(id); }
  let next = parent.firstElementChild;
  items.forEach((item, at) => {
    let node = known.get(ids[at]);
    if (!node) known.set(ids[at], node = make(item));
    if (node === next) next = next.nextElementSibling;
    else parent.insertBefore(node, next);
    fill(node, item);
  });
  if (focused !== document.activeElement) focused.focus({ preventScroll: true });
}

// Returns a function that creates a table row with a cell for each class name. The first cell is the row's header.
// A cell of the class `fit` has a box for its text, which bounds the width of the column.
const row = (...classes) => () => {
  const tr = element("tr");
  classes.forEach((name, at) => {
    const cell = element(at ? "td" : "th", name);
    if (!at) cell.scope = "row";
    if (cell.classList.contains("fit")) cell.append(element("div"));
    tr.append(cell);
  });
  return tr;
};
const box = cell => cell.classList.contains("fit") ? cell.firstChild : cell;
const cells = (tr, ...texts) => texts.forEach((text, at) => putWhole(box(tr.cells[at]), text));

const three = x => x >= 99.95 ? x.toFixed(0) : x >= 9.995 ? x.toFixed(1) : x.toFixed(2);
const count = n => n.toLocaleString("en");
const rate = x => x === 0 ? "0" : x < 0.01 ? "< 0.01" : x >= 1000 ? count(Math.round(x)) : three(x);
const bytes = n => n < 999.5 ? `${n.toFixed(0)} B/s` : n < 999500 ? `${three(n / 1e3)} kB/s` : `${three(n / 1e6)} MB/s`;
const micros = us => us == null ? "\u2013" : us < 1e3 ? `${us} \u00b5s` : us < 999500 ? `${three(us / 1e3)} ms` : `${three(us / 1e6)} s`;
// Shows the bound of a range of durations after a sign, without further digits.
const bound = (sign, us) => us == null ? "\u2013" : sign + (us < 1e3 ? `${us} \u00b5s` : us < 1e6 ? `${us / 1e3} ms` : `${us / 1e6} s`);
// Whole units are exact enough for people, and change rarely.
const since = ms => ms == null ? "\u2013" : ms < 1e3 ? "< 1 s" : ms < 12e4 ? `${Math.floor(ms / 1e3)} s`
  : ms < 72e5 ? `${Math.floor(ms / 6e4)} min` : ms < 1728e5 ? `${Math.floor(ms / 36e5)} h` : `${Math.floor(ms / 864e5)} d`;
const clock = time => new Date(time).toLocaleTimeString("en-GB");
const plural = (n, thing) => `${count(n)} ${thing}${n === 1 ? "" : "s"}`;

// Returns the address of the details of a member. The name is in the fragment, so the address can be shared.
const fragment = name => `#${new URLSearchParams({ member: name })}`;

// Makes `link` lead to the details of a member.
function linkTo(link, name, text = name) {
  attribute(link, "href", fragment(name));
  putWhole(link, text);
}

// Returns a document of the agent.
async function load(path) {
  const answer = await fetch(path, { cache: "no-store", signal: AbortSignal.timeout(5000) });
  if (!answer.ok) throw new Error(await answer.text());
  return answer.json();
}

// Returns a document for one part of the page, or else `{ failure }` with a sentence. The part then shows that, and
// not its old content.
const loadPart = path => load(path).catch(error => ({ failure: `The agent has not sent this: ${error.message}` }));

// Returns an item for a list of events, and fills it.
const eventItem = () => {
  const item = element("li");
  item.append(element("time"), element("p"));
  return item;
};
function putEvent(item, { time, text }) {
  attribute(item.firstChild, "datetime", time);
  attribute(item.firstChild, "title", time);
  put(item.firstChild, clock(time));
  put(item.lastChild, text);
}

// Returns a function that gives each event a key for `list`, also if two are alike.
function eventKeys() {
  const seen = new Map();
  return line => {
    const text = line.time + line.event + line.text, nth = seen.get(text) ?? 0;
    seen.set(text, nth + 1);
    return `${nth} ${text}`;
  };
}
