// The top of the page: the headline, the other problems, the tiles and the zones.
const POINTS = 60, traces = new Map();
let told = null;

function verdict(kind, mark, headline, advice) {
  attribute($("#verdict"), "class", kind);
  put($("#verdict .mark"), mark);
  put($("#verdict h1"), headline);
  putAdvice($("#verdict .advice"), advice);
  $("#verdict .advice").hidden = !advice;
}

// Shows the state in the browser's tab too. The icons of the states differ in shape, not only in colour.
function tab(kind, title) {
  if (document.title !== isolated(title)) document.title = isolated(title);
  const [colour, shape] = {
    ok: ["%2317754a", "M4 8.5l3 3 5-6"], warning: ["%23b07400", "M8 3.5v6M8 12v.5"],
  }[kind] ?? ["%23c0261e", "M4.5 4.5l7 7M11.5 4.5l-7 7"];
  const icon = `data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'><rect width='16' height='16' rx='4' fill='${colour}'/><path d='${shape}' stroke='white' stroke-width='2' fill='none' stroke-linecap='round'/></svg>`;
  attribute($("link[rel=icon]"), "href", icon);
}

// Tells a screen reader what has changed, and only that.
function tell(text) {
  if (told !== null && told !== text) put($("#news"), text);
  told = text;
}

function problems() {
  // A broken link that indirect probes hide is no problem in the agent's status. The headline must not be green above it.
  const all = status.problems.length ? status.problems : linkProblems(), [worst, ...others] = all;
  const name = status.agent.name;
  if (!worst) {
    verdict("ok", "\u2713", status.summary, "");
    tab("ok", `${name} \u2013 bruit`);
  } else {
    verdict(worst.severity, worst.severity === "critical" ? "\u2715" : "!", worst.text, worst.advice);
    tab(worst.severity, `${worst.severity === "critical" ? "\u2715" : "!"} ${worst.text} \u2013 ${name}`);
  }
  below(others);
  tell(worst ? all.map(problem => problem.text).join(". ") : status.summary);
}

// Lists the problems that the headline does not name.
function below(others) {
  const make = () => {
    const item = element("li");
    item.append(element("span"), element("span"), element("span", "advice"));
    return item;
  };
  $("#problems").hidden = !others.length;
  list($("#problems"), others, problem => problem.kind + problem.text, make, (item, problem) => {
    item.children[0].className = `${problem.severity}-word`;
    put(item.children[0], problem.severity === "critical" ? "Critical" : "Warning");
    put(item.children[1], problem.text);
    putAdvice(item.children[2], problem.advice);
  });
}

function tiles() {
  const { agent, counts, members, traffic, messages, drops } = status;
  const trips = members.filter(m => m.state === "alive" && m.rtt_us != null).sort((a, b) => a.rtt_us - b.rtt_us);
  const middle = trips[trips.length >> 1], slowest = trips[trips.length - 1];
  const expected = counts.alive + counts.suspect + counts.dead + counts.unreachable;
  const arriving = messages.reduce((sum, kind) => sum + kind.per_s, 0);
  const published = traffic.published_s + traffic.written_s;
  const dropped = drops.reduce((sum, reason) => sum + reason.total, 0);
  const ways = [`\u2191 ${bytes(traffic.sent_bytes_s)}`, `\u2193 ${bytes(traffic.received_bytes_s)}`];
  const all = [
    ["Members alive", `${count(counts.alive)} of ${count(expected)}`, counts.left ? `${count(counts.left)} left` : "", counts.alive],
    ["Round trip", middle ? micros(middle.rtt_us) : "\u2013", slowest ? `slowest ${micros(slowest.rtt_us)}, ${slowest.name}` : "", middle?.rtt_us ?? 0],
    ["Messages", `${rate(published + arriving)}/s`, `\u2191\u00a0${rate(published)}/s \u2193\u00a0${rate(arriving)}/s`, published + arriving],
    ["Traffic", bytes(traffic.sent_bytes_s + traffic.received_bytes_s), ways.map(way => way.replaceAll(" ", "\u00a0")).join(" "), traffic.sent_bytes_s + traffic.received_bytes_s],
    ["Dropped", `${rate(traffic.dropped_datagrams_s)}/s`, `${count(dropped)} since the start`, traffic.dropped_datagrams_s],
  ];
  if (agent.voters) {
    const fence = agent.fence ? (agent.fence.valid ? "fence valid" : "fence not valid") : "no fence";
    all.splice(1, 0, [agent.voters.without_seat ? "Seats held" : "Voters up", `${agent.voters.up} of ${Math.max(agent.voters.known, agent.voters.declared)}`, `${agent.standing}, ${fence}`, agent.voters.up]);
  }
  if (agent.storage) {
    const { stored_ago_ms: ago, failing, current, snapshots } = agent.storage;
    all.push(["Last stored", ago == null ? "never" : `${since(ago)} ago`, failing ? "the disk refuses writes" : current ? "no changes since then" : "changes wait", snapshots]);
  }
  const make = () => {
    const tile = element("div", "tile"), value = element("dd", "value"), more = element("dd", "more");
    const trace = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    attribute(trace, "aria-hidden", "true");
    attribute(trace, "preserveAspectRatio", "none");
    trace.append(document.createElementNS("http://www.w3.org/2000/svg", "path"));
    tile.append(element("dt"), value, more, trace);
    return tile;
  };
  attribute($("#tiles"), "data-count", `${all.length}`);
  list($("#tiles"), all, tile => tile[0], make, (tile, [name, value, more, number]) => {
    const [title, shown, below, trace] = tile.children;
    put(title, name);
    put(shown, value);
    put(below, more);
    attribute(below, "title", isolated(more));
    const points = traces.get(name) ?? [];
    points.push(number);
    if (points.length > POINTS) points.shift();
    traces.set(name, points);
    const top = Math.max(...points), changes = points.some(point => point !== number);
    const line = points.map((y, x) => `${x} ${(17 - 16 * y / top).toFixed(1)}`).join("L");
    attribute(trace, "viewBox", `0 0 ${Math.max(1, points.length - 1)} 18`);
    attribute(trace.firstChild, "d", changes ? `M${line}` : "");
  });
}

function zones() {
  const all = status.zones, make = row("fit", "number", "number", "number", "number", "number", "number", "fit quiet");
  $("#zones").hidden = all.length < 2 && !all.some(zone => zone.zone);
  list($("#zones tbody"), all, zone => zone.zone, make, (tr, zone) => {
    const name = (zone.zone || "(none)") + (zone.zone === status.agent.zone ? " *" : "");
    cells(tr, name, count(zone.alive), count(zone.suspect), count(zone.dead), count(zone.unreachable),
      bytes(zone.sent_bytes_s), bytes(zone.received_bytes_s));
    put(box(tr.cells[7]), zone.bridges.join(", "));
    [["", zone.alive], ["some-doubt", zone.suspect], ["some-bad", zone.dead], ["some-bad", zone.unreachable]]
      .forEach(([name, n], at) => { tr.cells[at + 1].className = `number ${n ? name : "none"}`; });
  });
}
