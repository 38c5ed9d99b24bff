// The picture of who hears whom: a row for each receiver and a column for each sender, grouped by zone.
const FINDINGS = 6;
const linkText = {
  same: receiver => receiver,
  hears: (receiver, sender) => `${receiver} hears ${sender}`,
  lossy: (receiver, sender) => `${receiver} hears ${sender}, but packets are lost`,
  deaf: (receiver, sender) => `${receiver} does not hear ${sender}`,
  one_way: (receiver, sender) => `${receiver} hears ${sender}, but gets no answer`,
  no_answer: (receiver, sender) => `${receiver} gets no answer from ${sender}`,
  unknown: (receiver, sender) => `unknown whether ${receiver} hears ${sender}`,
};
const absence = {
  down: "Down or unreachable", silent: "No report, not even through others", no_agent: "Without an agent that reports",
  changed: "Left, restarted or come back meanwhile",
};
let drawn = null, linkFaults = [];

// Creates the table for these members. Its cells stay as long as the members do.
function drawMatrix(tested) {
  const zoneSize = m => tested.filter(other => other.zone === m.zone).length;
  const isFirst = at => at === 0 || tested[at - 1].zone !== tested[at].zone;
  const hasZones = tested.some(m => m.zone);
  const heading = (scope, className, text) => {
    const cell = element("th", className), label = element(scope.endsWith("group") ? "span" : "a");
    cell.scope = scope;
    cell.title = inOrder(text);
    if (label.tagName === "A") linkTo(label, text);
    else putWhole(label, text);
    cell.append(label);
    return cell;
  };
  const head = element("thead"), zones = head.insertRow(), senders = head.insertRow(), bodies = [];
  [zones, senders].forEach(tr => { tr.insertCell().colSpan = hasZones ? 2 : 1; });
  zones.hidden = !hasZones;
  put(senders.cells[0], "row hears column");
  tested.forEach((m, at) => {
    if (isFirst(at)) {
      zones.appendChild(heading("colgroup", "zone first", m.zone || "(none)")).colSpan = zoneSize(m);
      bodies.push(element("tbody"));
    }
    // The keyboard reaches each member once, by its row.
    senders.appendChild(heading("col", isFirst(at) ? "first" : "", m.name)).firstChild.tabIndex = -1;
    const tr = bodies.at(-1).insertRow();
    tr.style.setProperty("--rows", zoneSize(m));
    if (isFirst(at) && hasZones) tr.appendChild(heading("rowgroup", "zone", m.zone || "(none)")).rowSpan = zoneSize(m);
    tr.append(heading("row", "", m.name));
    tested.forEach((_, column) => tr.appendChild(element("td", isFirst(column) ? "first" : "")).append(element("i")));
  });
  const focused = $("#matrix a:focus");
  $("#matrix").replaceChildren(head, ...bodies);
  [...$("#matrix").querySelectorAll("tbody a")].find(link => link.href === focused?.href)?.focus({ preventScroll: true });
  $("#matrix").style.setProperty("--members", tested.length);
  $("#matrix").classList.toggle("large", tested.length > 16);
}

function matrix({ members: tested, links }) {
  const key = JSON.stringify(tested.map(m => [m.name, m.zone]));
  if (key !== drawn) drawMatrix(tested);
  drawn = key;
  const isSilent = tested.map(isSilentByNow);
  $("#matrix").querySelectorAll("tbody i").forEach((mark, at) => {
    const receiver = Math.floor(at / tested.length), sender = at % tested.length, found = links[receiver][sender];
    const link = found === "hears" && (isSilent[receiver] || isSilent[sender]) ? "unknown" : found;
    attribute(mark, "class", `link ${link}`);
    attribute(mark, "role", "img");
    attribute(mark, "title", isolated(linkText[link](tested[receiver].name, tested[sender].name)));
  });
}

// Whether a member has taken part in the test, and is suspected or down by now.
const isSilentByNow = ({ name, part }) =>
  ["reported", "no_agent"].includes(part) && status.members.some(m => m.name === name && ["suspect", "dead", "unreachable"].includes(m.state));

// Returns the sentence for a picture without a fault. It does not claim more than was tested.
function withoutFault({ members: tested, links }) {
  const silent = tested.filter(isSilentByNow).map(m => m.name);
  if (silent.length) return `${silent.length > 1 ? plural(silent.length, "member") : silent[0]} stopped answering after the last test of the links`;
  const all = links.flat().filter(link => link !== "same"), working = all.filter(link => link === "hears").length;
  if (working && working === all.length) return `All ${count(working)} links in the picture work`;
  return working ? `No fault found: ${count(working)} links work, ${count(all.length - working)} are unknown` : "No link could be tested";
}

// Returns the notes that say who was not asked, and why.
function gaps({ members: tested, total }) {
  const notes = Object.entries(absence).flatMap(([part, why]) => {
    const names = tested.filter(m => m.part === part).map(m => m.name), rest = names.length - 4;
    return names.length ? [`${why}: ${names.slice(0, 4).join(", ")}${rest > 0 ? ` and ${rest} more` : ""}.`] : [];
  });
  const sample = `A sample of ${tested.length} of ${count(total)} members: those with problems, and some of each zone. The links of the others are unknown.`;
  return total > tested.length ? [sample, ...notes] : notes;
}

// Returns the first fault in the picture, if there is one, in the form of a problem.
function linkProblems() {
  const advice = "Check these hosts, and the network and firewalls between them, for UDP in both directions. The picture below shows each link";
  return linkFaults.slice(0, 1).map(text => ({ kind: "links", severity: "warning", text, advice }));
}

function links({ picture, age_ms, failure }) {
  $("#links").hidden = !hasLinks();
  const faults = linkFaults = picture?.findings ?? [], rest = faults.length - FINDINGS;
  const lines = faults.length ? faults.slice(0, FINDINGS) : [picture ? withoutFault(picture) : failure ?? "Testing the links\u2026"];
  if (rest > 0) lines.push(`The picture shows ${plural(rest, "further fault")}`);
  $("#links").classList.toggle("faulty", faults.length > 0);
  list($("#findings"), lines, line => line, () => element("li"), put);
  list($("#gaps"), picture ? gaps(picture) : [], line => line, () => element("li"), put);
  put($("#tested"), picture ? `tested ${since(age_ms)} ago` : "");
  $("#links .scroll").hidden = $("#legend").hidden = !picture;
  if (picture) matrix(picture);
}

const hasLinks = () => status.members.filter(m => m.state !== "left").length > 1;

// Returns the document for `links`. Each request may make the agent test the links. So a page that nobody looks at makes
// none, except to learn when the fault ends that its tab shows.
async function loadLinks() {
  const isWatched = !document.hidden || (linkFaults.length > 0 && !status.problems.length);
  return hasLinks() && isWatched ? loadPart("/links.json") : {};
}
