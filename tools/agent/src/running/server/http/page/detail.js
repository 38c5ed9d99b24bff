// The details of the member that the fragment of the address names, as in `#member=web-1`.
const NAME_BYTES = 64;
let chosen = null, detail = null, opener = null;

// Draws the round-trip times from 0 to the highest one, with the present moment at the right.
function chart(points) {
  const top = Math.max(1, ...points.map(point => point.rtt_us)), span = Math.max(1, points.at(-1).ago_ms);
  const at = point => `${(100 - 100 * point.ago_ms / span).toFixed(2)} ${(39 - 37 * point.rtt_us / top).toFixed(2)}`;
  attribute($("#trips .line"), "d", `M${points.map(at).join("L")}`);
  attribute($("#trips .dots"), "d", points.map(point => `M${at(point)}h0`).join(""));
  put($("#trips .top"), micros(top));
  put($("#trips .from"), `${since(span)} ago`);
}

function roundTrips(member, own) {
  const points = detail?.round_trips ?? [], times = points.map(point => point.rtt_us);
  const now = member?.state === "alive" && member.rtt_us != null ? `${micros(member.rtt_us)}, smoothed. ` : "";
  const past = points.length > 1 ? `The last ${points.length} readings range from ${micros(Math.min(...times))} to ${micros(Math.max(...times))}. The newest is ${since(points[0].ago_ms)} old.`
    : points.length ? `The only reading${now ? "" : `, ${micros(times[0])},`} is ${since(points[0].ago_ms)} old.` : "";
  const none = own ? "None: this is the agent that serves the page."
    : member?.state === "alive" ? "None: this agent probes only some members, and has not measured this one." : "None.";
  put($("#trips p"), now + past || (detail ? none : ""));
  $("#trips figure").hidden = points.length < 2;
  if (points.length > 1) chart(points);
}

function attributes() {
  const found = detail?.attributes;
  keyTable($("#attributes tbody"), found?.keys ?? []);
  $("#attributes .locked").hidden = !found || found.values || !found.keys.length;
  const note = !detail ? "" : !found ? "Only a member that is up has attributes."
    : found.more ? `These are the first ${found.keys.length}.` : found.keys.length ? "" : "None.";
  put($("#attributes .note"), note);
}

function showDetail() {
  const wasHidden = $("#detail").hidden;
  $("#detail").hidden = chosen === null || !status;
  if ($("#detail").hidden) return;
  // A page that is loaded with a member in its address opens the details only when the first status arrives.
  if (wasHidden) $("#detail-title").focus({ preventScroll: true });
  const member = status.members.find(m => m.name === chosen), own = chosen === status.agent.name, events = detail?.history ?? [];
  putWhole($("#detail-title"), chosen.length > NAME_BYTES ? `${chosen.slice(0, NAME_BYTES)}\u2026` : chosen);
  $("#gone").hidden = !!member;
  put($("#gone"), events.some(line => line.event !== "resync") ? "This member is gone: it is no longer in the agent's table." : "This agent knows no member of this name.");
  $("#facts").hidden = $("#tags").hidden = $("#attributes").hidden = !member;
  if (member) {
    putState($("#fact-state"), member);
    putWhole($("#fact-zone"), member.zone || "none");
    put($("#fact-address"), member.addr);
    put($("#fact-heard"), own ? "this agent" : member.last_heard_ms == null ? "never; known from other members" : `${since(member.last_heard_ms)} ago`);
    const tags = tagsOf(member);
    list($("#tags tbody"), tags, ([key]) => key, row("mono wrap", "mono wrap"), (tr, tag) => cells(tr, ...tag));
    put($("#tags .note"), tags.length ? "" : "None.");
    attributes();
  }
  roundTrips(member, own);
  list($("#history ol"), events, eventKeys(), eventItem, putEvent);
  put($("#history .note"), detail && !events.length ? "This agent remembers no event of it." : "");
}

async function updateDetail() {
  const name = chosen;
  if (name === null || new TextEncoder().encode(name).length > NAME_BYTES) return;
  const found = await loadPart(`/members/${encodeURIComponent(name)}.json`);
  if (name !== chosen) return;
  detail = found.failure ? null : found;
  put($("#unsent"), found.failure);
  showDetail();
}

// Follows the address. The focus moves into the details, and back when they are closed.
function choose() {
  chosen = new URLSearchParams(location.hash.slice(1)).get("member") || null;
  detail = null;
  put($("#unsent"), "");
  if (!status) return;
  if (!$("#detail").contains(document.activeElement)) opener = document.activeElement;
  members();
  showDetail();
  (chosen === null ? opener : $("#detail-title"))?.focus({ preventScroll: true });
  updateDetail();
}

function closeDetail() {
  // An empty fragment would scroll to the top.
  history.pushState(null, "", location.pathname + location.search);
  choose();
}

// Unlike `hashchange`, this event also follows a link to the member that is open already.
addEventListener("popstate", choose);
$("#close").addEventListener("click", closeDetail);
document.addEventListener("keydown", event => { if (event.key === "Escape" && chosen !== null) closeDetail(); });
// The details give way if the keyboard moves to something beneath them.
document.addEventListener("focusin", ({ target }) => {
  if ($("#detail").hidden || $("#detail").contains(target) || !target.matches(":focus-visible")) return;
  const { left, right } = target.getBoundingClientRect();
  if ((left + right) / 2 > $("#detail").offsetLeft) closeDetail();
});
