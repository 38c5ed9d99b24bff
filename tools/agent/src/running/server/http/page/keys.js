// Tables of keys: the shared keys, and the attributes of a member.

function keyTable(body, { keys }) {
  list(body, keys, item => item.key, row("mono wrap", "mono wrap"), (tr, { key, kind, parts, cut }) => {
    const text = kind === "value" ? parts.join("") : kind ? `${kind}: ${parts.map(part => `\u201c${part}\u201d`).join(", ")}` : "hidden";
    cells(tr, key, text + (cut ? "\u2026" : ""));
    attribute(tr.cells[1], "class", kind ? "mono wrap" : "quiet");
  });
}

async function updateKeys() {
  if (!$("#keys details").open || document.hidden) return;
  const prefix = $("#prefix").value;
  const found = await load(prefix ? `/keys/${encodeURIComponent(prefix)}.json` : "/keys.json");
  if (prefix !== $("#prefix").value) return;
  $("#keys .locked").hidden = found.values;
  $("#keys .tools").hidden = !found.values;
  keyTable($("#keys tbody"), found);
  const none = prefix ? "No shared key begins like this." : "There are no shared keys.";
  const note = found.more ? `These are the first ${found.keys.length}. Type the beginning of a key to find others.` : found.values && !found.keys.length ? none : "";
  put($("#keys .note"), note);
}

$("#keys details").addEventListener("toggle", () => attempt(updateKeys));
$("#prefix").addEventListener("input", () => attempt(updateKeys));
