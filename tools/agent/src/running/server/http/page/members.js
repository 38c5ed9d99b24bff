// The table of the members, with its search and its order.
const ROWS = 100;
const order = { dead: 0, unreachable: 1, suspect: 2, alive: 3, left: 4 };
const word = { alive: "alive", suspect: "suspected", dead: "dead", left: "left", unreachable: "unreachable" };
let by = "state", descending = false, rowsMax = ROWS;

const named = m => m.leaving && m.state === "alive" ? "leaving" : word[m.state] ?? m.state;
function putState(node, m) {
  put(node, named(m) + (m.suspected_by?.length ? ` by ${m.suspected_by.join(", ")}` : "") + (m.left_behind_ms == null ? "" : ", left behind"));
  attribute(node, "class", `state ${m.state in word ? m.state : ""}`);
}

// While a stream uses the link to a member, its round trip is newer than that of the probes.
const roundTrip = ({ link, rtt_us }) => link?.sent_bytes_s ? link.rtt_us ?? rtt_us : rtt_us ?? link?.rtt_us;
const percent = share => share == null ? "" : `${(share * 100).toFixed(share > 0 && share < 0.0995 ? 1 : 0)} %`;

const value = {
  name: m => m.name, zone: m => m.zone, addr: m => m.addr, state: m => order[m.state] ?? 9,
  rtt: m => roundTrip(m) ?? Infinity, loss: m => m.link?.loss ?? -1, sent: m => m.link?.sent_bytes_s ?? -1,
  heard: m => m.last_heard_ms ?? -1,
};
const collator = new Intl.Collator("en", { numeric: true });
function compare(a, b) {
  const x = value[by](a), y = value[by](b);
  const way = typeof x === "string" ? collator.compare(x, y) : x === y ? 0 : x < y ? -1 : 1;
  return (descending ? -way : way) || collator.compare(a.name, b.name);
}

// The search is for the text as it is shown.
const plain = text => inOrder(text).toLowerCase();
const tagsOf = m => Object.entries(m.tags ?? {});

// Returns the member whose whole name is in the search field. Case counts only if several names differ in nothing else.
function exactMatch() {
  const typed = $("#search").value.trim();
  return status.members.find(m => m.name === typed) ?? status.members.find(m => plain(m.name) === plain(typed));
}

function members() {
  const wanted = plain($("#search").value.trim()), down = $("#filter input:checked").value === "down", exact = exactMatch();
  const texts = m => plain([m.name, m.zone, m.addr, tagsOf(m).map(tag => tag.join("=")).join(" "), named(m)].join("\n"));
  const fits = m => (!down || (m.state !== "alive" && m.state !== "left")) && (!wanted || texts(m).includes(wanted));
  const found = status.members.filter(fits).sort((a, b) => (b === exact) - (a === exact) || compare(a, b));
  const shown = found.slice(0, rowsMax), total = status.members.length;
  put($("#shown"), found.length === total ? count(total) : `${count(found.length)} of ${count(total)}`);
  $("#members").classList.toggle("has-links", status.members.some(m => m.link));
  const make = () => {
    const tr = row("fit", "fit", "fit zone", "number", "number of-link", "number of-link", "number", "fit mono", "fit tags")();
    box(tr.cells[0]).append(element("a"));
    return tr;
  };
  list($("#members tbody"), shown, m => m.name, make, (tr, m) => {
    const own = m.name === status.agent.name;
    linkTo($("a", tr), m.name, m.name + (own ? "\u00a0*" : ""));
    putState(box(tr.cells[1]), m);
    [m.zone, own || m.state !== "alive" ? "" : micros(roundTrip(m)), percent(m.link?.loss), m.link ? bytes(m.link.sent_bytes_s) : "",
      own ? "" : since(m.last_heard_ms), m.addr].forEach((text, at) => putWhole(box(tr.cells[at + 2]), text));
    tr.cells[4].classList.toggle("lossy", !!m.link?.lossy);
    putPieces(box(tr.cells[8]), tagsOf(m).flatMap(([key, value], at) => [at ? " " : "", key, "=", value]));
    tr.classList.toggle("chosen", m.name === chosen);
  });
  const more = $("#more"), rest = found.length - shown.length;
  more.hidden = !rest;
  put(more, `Show ${plural(rest, "more member")}`);
}

// Selects the last search, so that typing replaces it.
function beginSearch() {
  $("#search").focus();
  $("#search").select();
}

// Whether a slash is text at this place. In the search field, it begins a new search unless it continues one.
function takesSlash(target) {
  if (target !== $("#search")) return target.type === "search";
  return target.selectionEnd - target.selectionStart < target.value.length;
}

$("#members thead").addEventListener("click", event => {
  const button = event.target.closest("button");
  if (!button) return;
  descending = by === button.dataset.by && !descending;
  by = button.dataset.by;
  document.querySelectorAll("#members thead th").forEach(th => th.removeAttribute("aria-sort"));
  attribute(button.parentElement, "aria-sort", descending ? "descending" : "ascending");
  members();
});
$("#search").addEventListener("input", () => status && members());
$("#filter").addEventListener("change", () => status && members());
$("#more").addEventListener("click", () => {
  rowsMax = Infinity;
  members();
  // The button is gone, so the keyboard goes on with the first new row.
  $("#members tbody").querySelectorAll("a")[ROWS]?.focus({ preventScroll: true });
});
document.addEventListener("keydown", event => {
  if (event.key === "/" && !event.ctrlKey && !event.metaKey && !takesSlash(event.target)) {
    event.preventDefault();
    beginSearch();
  }
});
$("#find").addEventListener("click", beginSearch);
$("#search").addEventListener("keydown", event => {
  if (event.key !== "Enter" || event.isComposing) return;
  $("#search").select();
  // A whole name counts even if the filter hides its member.
  const exact = exactMatch();
  if (exact) location.assign(fragment(exact.name));
  else if ($("#search").value.trim()) $("#members tbody a")?.click();
});
// The whole row leads to the member, unless the click has selected text.
$("#members tbody").addEventListener("click", event => {
  if (!event.target.closest("a") && getSelection().isCollapsed) event.target.closest("tr")?.querySelector("a").click();
});
