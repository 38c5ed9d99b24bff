// The table of the members, with its search and its order.
const ROWS = 100;
const order = { dead: 0, unreachable: 1, suspect: 2, alive: 3, left: 4 };
const word = { alive: "alive", suspect: "suspected", dead: "dead", left: "left", unreachable: "unreachable" };
let by = "state", descending = false, rowsMax = ROWS;

const named = m => m.leaving && m.state === "alive" ? "leaving" : word[m.state] ?? m.state;
function putState(node, m) {
  put(node, named(m) + (m.suspected_by?.length ? ` by ${m.suspected_by.join(", ")}` : ""));
  attribute(node, "class", `state ${m.state in word ? m.state : ""}`);
}

const value = {
  name: m => m.name, zone: m => m.zone, addr: m => m.addr, state: m => order[m.state] ?? 9,
  rtt: m => m.rtt_us ?? Infinity, heard: m => m.last_heard_ms ?? -1,
};
const collator = new Intl.Collator("en", { numeric: true });
function compare(a, b) {
  const x = value[by](a), y = value[by](b);
  const way = typeof x === "string" ? collator.compare(x, y) : x === y ? 0 : x < y ? -1 : 1;
  return (descending ? -way : way) || collator.compare(a.name, b.name);
}

function members() {
  const wanted = $("#search").value.trim().toLowerCase(), down = $("#filter input:checked").value === "down";
  const tags = m => Object.entries(m.tags ?? {}).map(([key, value]) => `${key}=${value}`).join(" ");
  const texts = m => `${m.name}\n${m.zone}\n${m.addr}\n${tags(m)}\n${named(m)}`.toLowerCase();
  const fits = m => (!down || (m.state !== "alive" && m.state !== "left")) && (!wanted || texts(m).includes(wanted));
  const found = status.members.filter(fits).sort(compare), shown = found.slice(0, rowsMax);
  const total = status.members.length;
  put($("#shown"), found.length === total ? count(total) : `${count(found.length)} of ${count(total)}`);
  const make = () => {
    const tr = row("", "state", "zone", "number", "number", "mono", "tags")();
    tr.cells[0].append(element("a"));
    return tr;
  };
  list($("#members tbody"), shown, m => m.name, make, (tr, m) => {
    const own = m.name === status.agent.name;
    linkTo(tr.cells[0].firstChild, m.name, m.name + (own ? " *" : ""));
    putState(tr.cells[1], m);
    [m.zone, own || m.state !== "alive" ? "" : micros(m.rtt_us), own ? "" : since(m.last_heard_ms), m.addr, tags(m)]
      .forEach((text, at) => put(tr.cells[at + 2], text));
    tr.classList.toggle("chosen", m.name === chosen);
    attribute(tr.cells[0], "title", m.name);
    attribute(tr.cells[6], "title", tr.cells[6].textContent);
  });
  const more = $("#more"), rest = found.length - shown.length;
  more.hidden = !rest;
  put(more, `Show ${plural(rest, "more member")}`);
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
$("#more").addEventListener("click", () => { rowsMax = Infinity; members(); });
document.addEventListener("keydown", event => {
  if (event.key === "/" && !event.ctrlKey && !event.metaKey && event.target.tagName !== "INPUT") {
    event.preventDefault();
    $("#search").focus();
  }
});
$("#find").addEventListener("click", () => $("#search").focus());
$("#search").addEventListener("keydown", event => { if (event.key === "Enter") $("#members tbody a")?.click(); });
// The whole row leads to the member, unless the click has selected text.
$("#members tbody").addEventListener("click", event => {
  if (!event.target.closest("a") && getSelection().isCollapsed) event.target.closest("tr")?.querySelector("a").click();
});
