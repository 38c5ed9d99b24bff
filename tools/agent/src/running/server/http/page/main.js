// Asks the agent every two seconds, and updates all parts of the page.
const EVERY = 2000;
let status = null, answeredAt = 0, answerFailed = false;

// Updates a part that has a document of its own. If that fails, the part stays as it is until the next time.
const attempt = update => update().catch(() => {});

function show() {
  const { agent } = status;
  put($("#name"), agent.name);
  put($("#place"), `cluster ${agent.cluster}${agent.zone ? `, zone ${agent.zone}` : ""}, ${agent.addr}`);
  put($("#about"), `bruit ${agent.version}, up ${since(agent.uptime_s * 1e3)}. Rates cover the last ${since(status.traffic.over_s * 1e3)}.${agent.storage ? "" : " No data folder: keys are only in memory."}`);
  $("#all").hidden = false;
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

async function ask() {
  try {
    status = await load("/status.json");
    answeredAt = Date.now();
    answerFailed = false;
  } catch {
    answerFailed = true;
  }
  [$("#all"), $("#detail")].forEach(part => part.classList.toggle("stale", answerFailed));
  $("#outdated").hidden = !answerFailed;
  if (answerFailed) silence();
  else show();
  put($("#when"), answeredAt ? `${answerFailed ? "last answer" : "as of"} ${clock(answeredAt)}` : "");
  // An agent that still resolves its seeds has no members, and no other documents.
  if (!answerFailed && status.members.length) await Promise.all([updateLinks, updateDetail, updateKeys].map(attempt));
  // A page that nobody looks at asks less often. Its tab still shows the state.
  setTimeout(ask, document.hidden ? 5 * EVERY : EVERY);
}

choose();
ask();
