// Asks the agent every two seconds, and updates all parts of the page.
const EVERY = 2000;
let status = null, answeredAt = 0, next = null;

function show(tested) {
  const { agent } = status;
  putWhole($("#name"), agent.name);
  put($("#place"), `cluster ${agent.cluster}${agent.zone ? `, zone ${agent.zone}` : ""}, ${agent.addr}`);
  put($("#about"), `bruit ${agent.version}, up ${since(agent.uptime_s * 1e3)}. Rates cover the last ${since(status.traffic.over_s * 1e3)}.${agent.storage ? "" : " No data folder: keys are only in memory."}`);
  $("#all").hidden = false;
  links(tested);
  problems();
  tiles();
  zones();
  members();
  side();
  limits();
  showDetail();
}

// Shows that the agent does not answer, and from when the values on the page are.
function silence() {
  const time = answeredAt ? since(Date.now() - answeredAt) : "";
  const past = answeredAt ? `Everything below is from ${clock(answeredAt)}` : "Check that it runs, and that this address still leads to it";
  const name = status?.agent.name ?? "This agent";
  verdict("silent", "\u2715", `${name} does not answer${time ? `, for ${time}` : ""}`, past);
  tab("silent", `\u2715 No answer \u2013 ${name}`);
  tell(`${name} does not answer`);
  if (status) below(status.problems);
}

async function update() {
  const answer = await load("/status.json").catch(() => null);
  if (answer) [status, answeredAt] = [answer, Date.now()];
  // The headline follows from both documents. The links are read second, so that they are never older than the status.
  if (answer) show(await loadLinks());
  else silence();
  [$("#all"), $("#detail")].forEach(part => part.classList.toggle("stale", !answer));
  $("#outdated").hidden = !!answer;
  put($("#when"), answeredAt ? `${answer ? "as of" : "last answer"} ${clock(answeredAt)}` : "");
  if (answer) await Promise.all([updateDetail(), updateKeys()]);
}

function ask() {
  clearTimeout(next);
  next = null;
  // A page that nobody looks at asks less often. Its tab still shows the state.
  update().finally(() => { next = setTimeout(ask, document.hidden ? 5 * EVERY : EVERY); });
}

document.addEventListener("visibilitychange", () => { if (!document.hidden && next !== null) ask(); });
choose();
ask();
