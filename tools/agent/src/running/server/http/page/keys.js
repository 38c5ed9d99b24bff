// Tables of keys: the shared keys, and the attributes of a member.

function keyTable(body, keys) {
  list(body, keys, item => item.key, row("mono wrap", "mono wrap"), (tr, { key, kind, parts, cut }) => {
    const end = cut ? "\u2026" : "";
    cells(tr, key);
    if (!kind || kind === "value") putWhole(tr.cells[1], kind ? parts.join("") + end : "hidden");
    // The agent escapes line feeds, so here they can mark the ends of the parts.
    else putPieces(tr.cells[1], `${kind}: ${parts.map(part => `\u201c\n${part}\n\u201d`).join(", ")}${end}`.split("\n"));
    attribute(tr.cells[1], "class", kind ? "mono wrap" : "quiet");
  });
}

async function updateKeys() {
  if (!$("#keys details").open || document.hidden) return;
  const prefix = $("#prefix").value;
  const { values, keys = [], more, failure } = await loadPart(prefix ? `/keys/${encodeURIComponent(prefix)}.json` : "/keys.json");
  if (prefix !== $("#prefix").value) return;
  if (!failure) {
    $("#keys .locked").hidden = values;
    $("#keys .tools").hidden = !values;
  }
  keyTable($("#keys tbody"), keys);
  const none = prefix ? "No shared key begins like this." : "There are no shared keys.";
  const note = more ? `These are the first ${keys.length}. Type the beginning of a key to find others.` : values && !keys.length ? none : "";
  put($("#keys .note"), failure ?? note);
}

$("#keys details").addEventListener("toggle", updateKeys);
$("#prefix").addEventListener("input", updateKeys);
