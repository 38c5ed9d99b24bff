// The smaller panels: messages, rounds, conflicts, dropped datagrams, the log, and the limits.

function side() {
  const names = { urgent: "Urgent rumors", normal: "Normal rumors", bulk: "Bulk rumors", changes: "Changes of keys" };
  list($("#messages tbody"), status.messages, m => m.kind, row("", "number", "number", "number"), (tr, m) =>
    cells(tr, names[m.kind] ?? m.kind, rate(m.per_s), bound("~", m.age_p50_us), bound("~", m.age_p99_us)));
  const { published_s, written_s } = status.traffic;
  put($("#published"), `This agent publishes ${rate(published_s)} rumors and writes ${rate(written_s)} keys a second.`);

  const { rounds } = status;
  $("#rounds").hidden = !rounds;
  list($("#rounds tbody"), rounds ? [rounds] : [], () => "rounds", row("", "number", "number", "number"), (tr, r) =>
    cells(tr, `${Math.round(r.over_s)} s`, ...[r.p50_us, r.p99_us, r.max_us].map(us => bound("\u2264\u00a0", us))));

  $("#conflicts").hidden = !status.conflicts.length;
  list($("#conflicts tbody"), status.conflicts, key => key, row("mono wrap"), (tr, key) => cells(tr, key));
  const isCut = status.conflict_count > status.conflicts.length;
  put($("#conflicts h2 span"), `${isCut ? `${count(status.conflicts.length)} of ` : ""}${count(status.conflict_count)}`);

  const drops = [...status.drops].sort((a, b) => b.per_s - a.per_s || b.total - a.total);
  $("#drops > p").hidden = drops.length > 0;
  $("#drops .scroll").hidden = !drops.length;
  list($("#drops tbody"), drops, drop => drop.reason, row("wrap", "number", "number"), (tr, drop) =>
    cells(tr, drop.meaning, rate(drop.per_s), count(drop.total)));

  list($("#recent ol"), status.recent, eventKeys(), eventItem, (item, line) => {
    item.className = line.level;
    putEvent(item, line);
  });
}

// Limits of which less than this share is used are folded away.
const NEARLY_EMPTY = 0.1;
let unfolded = false;
// A browser may refuse the storage. The choice then lasts until the page is loaded again.
try { unfolded = sessionStorage.getItem("limits") === "unfolded"; } catch {}

function limits() {
  const share = limit => limit.used / limit.max;
  const all = status.limits.filter(limit => limit.refuses).sort((a, b) => share(b) - share(a) || a.name.localeCompare(b.name));
  const used = all.filter(limit => share(limit) >= NEARLY_EMPTY), shown = unfolded ? all : used, rest = all.length - used.length;
  const make = () => {
    const tr = row("", "number", "number", "")(), bar = element("span", "bar");
    bar.append(element("i"));
    tr.cells[3].append(bar);
    return tr;
  };
  list($("#limits tbody"), shown, limit => limit.name, make, (tr, limit) => {
    cells(tr, limit.name, count(limit.used), count(limit.max));
    const full = share(limit) >= 0.8, bar = tr.cells[3].firstChild;
    tr.cells[1].className = full ? "number some-doubt" : "number";
    bar.className = full ? "bar full" : "bar";
    bar.firstChild.style.width = `${Math.min(100, 100 * share(limit)).toFixed(1)}%`;
  });
  $("#limits .scroll").hidden = !shown.length;
  $("#fold").hidden = !rest;
  attribute($("#fold"), "aria-expanded", `${unfolded}`);
  put($("#fold"), `${unfolded ? "Hide" : "Show"} ${plural(rest, "nearly empty limit")}`);
}

$("#fold").addEventListener("click", () => {
  unfolded = !unfolded;
  try { sessionStorage.setItem("limits", unfolded ? "unfolded" : "folded"); } catch {}
  limits();
});
