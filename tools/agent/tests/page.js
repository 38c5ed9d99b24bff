// Uses the agent's page in a real browser, as a person would: with real agents, of which one has a name full of markup.
//
// Usage: node page.js BRUIT CHROMIUM, with the paths of both programs. Needs the package playwright-core.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawn } = require("node:child_process");
const { mkdtempSync, rmSync, writeFileSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { after, before, test } = require("node:test");
const { chromium } = require("playwright-core");

const [bruit, executablePath] = process.argv.slice(2);
const MARKUP = `<script>document.title="gone"</script>'"&`;
const SECRET = `secret${MARKUP}`.padEnd(400, "x");
const folder = mkdtempSync(join(tmpdir(), "bruit-page-"));
// The agents make their default key here, and not in the home of the user.
Object.assign(process.env, { XDG_CONFIG_HOME: folder, BRUIT_IN_MEMORY: "true" });
const running = [];
let browser;

// Starts an agent, and returns its number, its process and what it logs first.
function start(name, ...more) {
  const number = running.length;
  const fixed = ["--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--profile", "local", "--log-format", "json"];
  const own = ["--name", name, "--control", join(folder, `${number}.sock`), "--cluster", `page-${process.pid}`];
  const agent = spawn(bruit, ["agent", ...fixed, ...own, ...more], { stdio: ["ignore", "pipe", "inherit"] });
  running.push(agent);
  return new Promise((resolve, reject) => {
    agent.on("error", reject);
    let text = "";
    agent.stdout.on("data", data => {
      text += data;
      if (text.includes("\n")) resolve({ number, agent, ...JSON.parse(text.split("\n")[0]) });
    });
  });
}

// Runs a command against an agent.
const run = ({ number }, ...args) => execFileSync(bruit, [...args, "--control", join(folder, `${number}.sock`)], { timeout: 60_000 });

async function use() {
  const first = await start("a");
  const second = await start("b", "--join", first.addr, "--zone", "eu");
  await start(MARKUP, "--join", first.addr, "--tag", `note=<img src=x onerror="document.title='gone'">`);

  const page = await browser.newPage({ viewport: { width: 390, height: 800 } });
  const complaints = [], origin = `http://${first.http}`;
  page.on("console", message => complaints.push(message.text()));
  page.on("pageerror", error => complaints.push(error.message));
  page.on("request", request => assert.ok(request.url().startsWith(origin), request.url()));
  const headline = text => page.getByRole("heading", { level: 1, name: text }).waitFor({ timeout: 20_000 });
  const rows = () => page.locator("#members tbody tr");

  // Names, tags and zones are text, whatever they contain.
  await page.goto(origin);
  await headline("All 3 members are up");
  assert.ok((await rows().allTextContents()).some(text => text.includes(MARKUP) && text.includes("<img src=x")));
  assert.equal(await page.title(), "a \u2013 bruit");
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "it fits a phone");

  // The keyboard is enough to search and to sort.
  await page.keyboard.press("/");
  await page.keyboard.type("zone-that-is-not-there");
  assert.equal(await rows().count(), 0);
  await page.getByRole("searchbox").fill("eu");
  assert.deepEqual(await rows().getByRole("rowheader").allTextContents(), ["b"]);
  await page.getByRole("searchbox").fill("");
  const sort = page.getByRole("button", { name: "Name" });
  await sort.focus();
  await page.keyboard.press("Enter");
  await page.keyboard.press("Enter");
  assert.equal(await page.getByRole("columnheader", { name: "Name" }).getAttribute("aria-sort"), "descending");
  assert.equal(await rows().first().getByRole("rowheader").textContent(), "b");
  await page.keyboard.press("Enter");

  // Updates keep the rows, so that nothing flickers. A thousand members are shown in two steps.
  await rows().first().evaluate(row => { row.dataset.kept = "yes"; });
  await page.route("**/status.json", async route => {
    const status = await (await route.fetch()).json();
    const [member] = status.members;
    for (let n = 0; n < 997; n++) status.members.push({ ...member, name: `Z${n}` });
    await route.fulfill({ json: status });
  });
  await page.getByRole("button", { name: "Show 900 more members" }).click();
  assert.equal(await rows().count(), 1000);
  assert.equal(await page.locator("[data-kept=yes]").count(), 1);
  await page.unroute("**/status.json");

  // A failure is the headline, and a screen reader hears of it.
  second.agent.kill("SIGKILL");
  await headline("1 member has failed: b (eu)");
  assert.match(await page.getByRole("status").textContent(), /1 member has failed: b \(eu\)/);
  assert.match(await page.title(), /^\u2715 1 member has failed/);
  assert.deepEqual(complaints, [], "the browser has refused nothing and found no mistake");

  first.agent.kill("SIGKILL");
  await headline(/^a does not answer/);
  assert.match(await page.locator("#verdict").textContent(), /Everything below is from/);
}

// Opens the page of an agent. Each complaint of the browser is added to `complaints`.
async function open(agent, complaints, fragment = "", width = 1280) {
  const page = await browser.newPage({ viewport: { width, height: 800 } }), origin = `http://${agent.http}`;
  page.setDefaultTimeout(60_000);
  page.on("console", message => complaints.push(message.text()));
  page.on("pageerror", error => complaints.push(error.message));
  page.on("request", request => assert.ok(request.url().startsWith(origin), request.url()));
  await page.goto(`${origin}/${fragment}`);
  return page;
}

const sees = (where, text) => where.getByText(text).first().waitFor();
const fits = page => page.evaluate(() => [document.documentElement, document.querySelector("#detail")].every(it => it.scrollWidth <= it.clientWidth));

// Waits until the page has shown a new status.
async function refreshed(page) {
  for (let n = 0; n < 2; n++) await page.waitForResponse("**/status.json");
}

// The keyboard opens a member. Its details follow changes, and the address opens them again.
async function details(page, writer) {
  const detail = page.locator("#detail");
  await page.getByRole("button", { name: "Find a member" }).click();
  await page.keyboard.type("document.title");
  await page.keyboard.press("Enter");
  await detail.getByRole("heading", { name: MARKUP }).waitFor();
  assert.equal(await page.evaluate(() => document.activeElement.id), "detail-title");
  await sees(detail.locator("#tags"), "<img src=x");
  await sees(detail.locator("#history"), "Seen at 127.0.0.1:");
  await sees(detail.locator("#trips"), /The last \d+ readings range from .* to /);
  assert.match(await detail.locator("#trips .line").getAttribute("d"), /^M[\d. ]+L/);
  run(writer, "set", "--mine", MARKUP, SECRET);
  await sees(detail.locator("#attributes"), MARKUP);
  await page.keyboard.press("Escape");
  await detail.waitFor({ state: "hidden" });
  assert.equal(await page.evaluate(() => document.activeElement.id), "search");
  await page.getByRole("searchbox").fill("");

  await page.locator("#members").getByRole("row", { name: /^closed/ }).getByRole("cell").first().click();
  await sees(detail, "None: this is the agent that serves the page.");
  await page.getByRole("button", { name: "Close", exact: true }).click();
  await page.locator("#members").getByRole("link", { name: MARKUP }).click();
  await page.reload();
  await detail.getByRole("heading", { name: MARKUP }).waitFor();
}

// Only the agent with the setting shows values, as short text. The other one says how to get them.
async function values(closed, opened, writer) {
  run(writer, "set", "greeting", SECRET);
  await sees(opened.locator("#attributes"), `${SECRET.slice(0, 256)}\u2026`);
  assert.ok(await fits(opened), "a long value fits a phone");
  await sees(closed.locator("#attributes"), "--http-values");
  for (const page of [closed, opened]) {
    await page.keyboard.press("Escape");
    await page.getByText("Shared keys", { exact: true }).click();
  }
  await sees(opened.locator("#keys"), SECRET.slice(0, 256));
  await opened.getByLabel("Beginning of a key").fill("other/%");
  await sees(opened.locator("#keys"), "No shared key begins like this.");
  await sees(closed.locator("#keys"), "--http-values");
  assert.doesNotMatch(await closed.content(), /secret/);
  assert.doesNotMatch(await opened.title(), /gone/);
}

// The agent has room for 20 members, so that limit is the only one that is not nearly empty.
async function limits(page) {
  const names = () => page.locator("#limits tbody th").allTextContents();
  assert.deepEqual(await names(), ["members"]);
  await page.getByRole("button", { name: /^Show \d+ nearly empty limits$/ }).click();
  const all = await names();
  assert.ok(all.includes("state_keys"));
  await refreshed(page);
  assert.equal((await names()).length, all.length);
  await page.reload();
  await page.getByRole("button", { name: /^Hide \d+ nearly empty limits$/, expanded: true }).click();
  assert.deepEqual(await names(), ["members"]);
}

// The ordinary tests cut real links. Here the document is changed, to see that the right cell shows the fault.
async function picture(page) {
  await sees(page.locator("#findings"), "All 6 links in the picture work");
  assert.deepEqual(await page.locator("#matrix thead .zone").allTextContents(), ["(none)", "eu"]);
  assert.ok(await fits(page), "the picture fits a phone");
  await page.route("**/links.json", async route => {
    const json = await (await route.fetch()).json();
    json.picture.links[1][2] = "deaf";
    json.picture.findings = ["A link is broken"];
    await route.fulfill({ json });
  });
  const mark = page.getByRole("img", { name: "closed does not hear opened" });
  await mark.waitFor();
  assert.equal(await mark.evaluate(it => it.closest("tr").querySelector("a").textContent), "closed");
  await sees(page.locator("#verdict.warning"), "A link is broken");
  await page.unrouteAll({ behavior: "wait" });
  await page.locator("#verdict.ok").waitFor();
  const signs = await page.locator("#legend i").evaluateAll(all => all.map(it => getComputedStyle(it, "::before").content));
  assert.equal(new Set(signs).size, 6, "each state has a sign of its own");
}

// A member dies while its details are open, and is then forgotten.
async function death(page, victim) {
  const detail = page.locator("#detail");
  await page.locator("#matrix tbody").getByRole("link", { name: MARKUP }).click();
  await sees(detail.locator("#facts"), "alive");
  victim.agent.kill("SIGKILL");
  await sees(detail.locator("#history"), "Declared dead");
  await sees(page.locator("#findings"), `No member that was asked gets an answer from ${MARKUP}`);
  await page.getByRole("img", { name: `unknown whether ${MARKUP} hears closed` }).waitFor();
  await sees(detail, "This member is gone");
  await page.evaluate(() => { location.hash = `member=${"x".repeat(1000)}%`; });
  await sees(detail, "This agent knows no member of this name.");
}

async function lookCloser() {
  const config = join(folder, "small.toml"), complaints = [];
  writeFileSync(config, `[limits]\nmembers = 20\n[protocol]\ndown_retention = "25s"\n`);
  const voter = ["--data-dir", join(folder, "data"), "--voters", "3"];
  const first = await start("closed", "--config", config, ...voter);
  const second = await start("opened", "--join", first.addr, "--zone", "eu", "--http-values");
  const third = await start(MARKUP, "--join", first.addr, "--tag", `note=<img src=x onerror="document.title='gone'">`);
  const closed = await open(first, complaints);
  await sees(closed, "All 3 members are up");
  const tops = await closed.locator(".tile").evaluateAll(tiles => tiles.map(tile => tile.offsetTop));
  assert.deepEqual(tops, Array(7).fill(tops[0]), "seven tiles fill one row");

  await details(closed, third);
  const opened = await open(second, complaints, new URL(closed.url()).hash, 390);
  await values(closed, opened, third);
  await limits(closed);
  await picture(opened);
  await death(closed, third);
  assert.deepEqual(complaints, [], "the browser has refused nothing and found no mistake");
}

// Runs a test with the page of `agent`, and closes the page afterwards.
async function onPage(agent, width, check) {
  const complaints = [], page = await open(agent, complaints, "", width);
  page.setDefaultTimeout(30_000);
  try {
    await page.locator("#members tbody tr").first().waitFor();
    await check(page);
    assert.deepEqual(complaints.filter(text => !text.includes("status of 503")), []);
  } finally {
    await page.unrouteAll({ behavior: "ignoreErrors" });
    await page.close();
  }
}

// Lets `change` edit each document that the page gets from this path.
const edit = (page, path, change) => page.route(`**${path}`, async route => {
  const json = await (await route.fetch()).json();
  change(json);
  await route.fulfill({ json });
});

// A browser without a window has no tab in the background, so the page is only told that it is in one.
const setHidden = (page, hidden) => page.evaluate(value => {
  Object.defineProperty(document, "hidden", { value, configurable: true });
  document.dispatchEvent(new Event("visibilitychange"));
}, hidden);

const hasTitle = (page, title) => page.waitForFunction(wanted => document.title === wanted, title);
const focused = page => page.evaluate(() => document.activeElement.id || document.activeElement.textContent);
const opens = (page, name) => page.locator("#detail-title:focus").getByText(name, { exact: true }).waitFor();

// Asserts that these parts of an element's text stand from left to right, in one line.
async function standInOrder(locator, ...parts) {
  const lefts = await locator.evaluate((root, parts) => {
    const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT), letters = [];
    while (walker.nextNode()) letters.push(...Array.from({ length: walker.currentNode.length }, (_, at) => [walker.currentNode, at]));
    return parts.map(part => {
      const [node, at] = letters[root.textContent.indexOf(part)], range = new Range();
      range.setStart(node, at);
      range.setEnd(node, at + 1);
      return range.getBoundingClientRect().left;
    });
  }, parts);
  assert.deepEqual(lefts, lefts.toSorted((a, b) => a - b), await locator.textContent());
}

// Starts an agent, and one more for each list of a name and flags. Returns all of them when the first sees the others.
async function cluster([name, ...flags], ...others) {
  const all = [await start(name, ...flags)];
  for (const [name, ...flags] of others) all.push(await start(name, "--join", all[0].addr, ...flags));
  run(all[0], "wait", "--members", String(all.length));
  return all;
}

const stopAll = () => running.forEach(agent => agent.kill("SIGKILL"));

before(async () => {
  const quiet = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"];
  browser = await chromium.launch({ executablePath, args: [...quiet, "--disable-component-update", "--disable-sync"] });
});

after(async () => {
  await browser?.close();
  stopAll();
  rmSync(folder, { recursive: true, force: true });
});

// Declares a test whose agents and pages end with it.
const alone = (name, body) => test(name, async t => {
  t.after(async () => {
    await Promise.all(browser.contexts().map(context => context.close()));
    stopAll();
  });
  await body(t);
});

alone("the overview follows the cluster", use);
alone("members, keys, limits and links have details", lookCloser);

alone("findings end with their cause", async t => {
  const [a, , victim] = await cluster(["a", "--http-values"], ["b"], ["victim"]);

  await t.test("a test from before a failure claims no working links", () => onPage(a, 1280, async page => {
    await sees(page.locator("#findings"), "All 6 links in the picture work");
    await edit(page, "/status.json", ({ members }) => { members.find(m => m.name === "victim").state = "dead"; });
    await sees(page.locator("#findings"), "victim stopped answering after the last test");
    assert.equal(await page.locator("#matrix .hears").count(), 2);
  }));

  await t.test("a restart is no fault of the network", () => onPage(a, 1280, page => onPage(a, 1280, async behind => {
    victim.agent.kill("SIGKILL");
    for (const it of [page, behind]) {
      await sees(it.locator("#verdict"), "1 member has failed");
      await sees(it.locator("#findings"), "answer from victim");
      await it.evaluate(() => {
        const box = document.querySelector("#verdict");
        new MutationObserver(() => { window.blames ||= /firewall/.test(box.textContent); }).observe(box, { childList: true, subtree: true });
      });
    }
    await setHidden(behind, true);
    await start("victim", "--join", a.addr);
    for (const it of [page, behind]) {
      await hasTitle(it, "a \u2013 bruit");
      assert.equal(await it.evaluate(() => window.blames), false);
    }
  })));

  const breakLink = async page => {
    await edit(page, "/links.json", ({ picture }) => picture?.findings.push("A link is broken"));
    await hasTitle(page, "! A link is broken \u2013 a");
  };

  await t.test("a tab in the background follows a fault to its end, and then tests no links", () => onPage(a, 1280, async page => {
    await breakLink(page);
    await setHidden(page, true);
    await page.waitForResponse("**/links.json");
    assert.match(await page.title(), /A link is broken/);
    await page.unrouteAll({ behavior: "wait" });
    await hasTitle(page, "a \u2013 bruit");
    let requests = 0;
    page.on("request", request => { requests += request.url().endsWith("/links.json"); });
    await page.waitForResponse("**/status.json");
    await page.locator("#links .scroll").waitFor({ state: "hidden" });
    assert.equal(requests, 0);

    // The page's timers stand still from here on, so only its return to the front can make it ask.
    await page.evaluate(() => { for (let id = setTimeout(() => {}); id > 0; id--) clearTimeout(id); });
    await Promise.all([page.waitForResponse("**/links.json"), setHidden(page, false)]);
  }));

  await t.test("a part whose document fails does not keep its content", () => onPage(a, 1280, async page => {
    run(a, "set", "shared", "old value");
    run(a, "set", "--mine", "own", "old value");
    await page.getByText("Shared keys", { exact: true }).click();
    await page.locator("#members").getByRole("link", { name: "a *" }).click();
    await Promise.all([breakLink(page), ...["#keys", "#detail"].map(part => sees(page.locator(part), "old value"))]);
    await page.route(/\/(links|keys|members\/a)\.json$/, route => route.fulfill({ status: 503, body: "no thread" }));
    for (const part of ["#links", "#keys", "#detail"]) await sees(page.locator(part), "no thread");
    assert.doesNotMatch(await page.locator("main").innerText(), /old value|A link is broken/);
  }));
});

alone("conflicts are counted, and keys are found as they are shown", async t => {
  const [[a], [b]] = [await cluster(["a", "--http-values"]), await cluster(["b"])];
  for (let n = 0; n < 41; n++) for (const agent of [a, b]) run(agent, "set", `dir\\\\${n}`, `C:\\temp\\${agent.number}`);
  for (const agent of [a, b]) run(agent, "set", "dir\\\\0", `${agent.number}`.padEnd(400, "x"));
  run(b, "join", a.addr);

  await t.test("41 conflicts are 41", () => onPage(a, 390, async page => {
    await sees(page.locator("#verdict"), /^41 shared keys are in conflict: .* and 36 more$/);
    await sees(page.locator("#conflicts h2"), "32 of 41");
  }));

  await t.test("values have single backslashes", () => onPage(a, 390, async page => {
    await page.getByText("Shared keys", { exact: true }).click();
    await sees(page.locator("#keys"), `\u201cC:\\temp\\${a.number}\u201d`);
  }));

  await t.test("a long value hides no other", () => onPage(a, 390, async page => {
    await page.getByText("Shared keys", { exact: true }).click();
    await page.locator("#prefix").fill("dir\\0");
    for (const agent of [a, b]) await sees(page.locator("#keys"), new RegExp(`\u201c${agent.number}x+\u2026\u201d`));
  }));

  await t.test("a key with a backslash is found", () => onPage(a, 390, async page => {
    await page.getByText("Shared keys", { exact: true }).click();
    const keys = page.locator("#keys tbody th"), shown = await keys.getByText("40").textContent();
    for (const typed of [shown, "dir\\40"]) {
      await page.locator("#prefix").fill("");
      await keys.nth(1).waitFor();
      await page.locator("#prefix").fill(typed);
      await keys.nth(1).waitFor({ state: "detached" });
      assert.deepEqual(await keys.allTextContents(), [shown]);
    }
  }));
});

alone("long text keeps to its place", async t => {
  const [name, zone, label] = ["n".repeat(64), "z".repeat(55), "l".repeat(55)], tags = ["--tag", "role=database", "--tag", "version=1.24.3"];
  const [first] = await cluster([name, "--zone", zone, ...tags], ["db-1", "--zone", "eu", ...tags], ["db-2", "--zone", "eu", ...tags]);
  const lengthen = page => edit(page, "/status.json", status => {
    status.agent.cluster = label;
    Object.assign(status.members[2], { state: "suspect", suspected_by: [name, name], addr: "[2001:db8:1111:2222:3333:4444:5555:6666]:7946" });
    status.problems = ["critical", "warning"].map(severity => ({ severity, text: zone, advice: `Use \`bruit remove --zone ${zone}\`` }));
  });

  for (const width of [390, 1280]) await t.test(`nothing is wider than ${width} px`, () => onPage(first, width, async page => {
    await lengthen(page);
    await sees(page.locator("#place"), label);
    await page.locator("#matrix").waitFor();
    assert.ok(await fits(page));
    const alive = await page.locator("#zones").getByRole("columnheader", { name: "Alive" }).boundingBox();
    assert.ok(alive.x + alive.width < 390, "the figures of the zones are in sight");
    await page.locator("#members").getByRole("link", { name }).click();
    await sees(page.locator("#facts"), zone);
    assert.ok(await fits(page));
  }));

  await t.test("the table of messages fits a phone", () => onPage(first, 390, async page => {
    await edit(page, "/status.json", ({ messages }) => messages.forEach(m => Object.assign(m, { per_s: 123456, age_p50_us: 12300, age_p99_us: 456000 })));
    await sees(page.locator("#messages"), "456 ms");
    assert.ok(await page.locator("#messages .scroll").evaluate(it => it.scrollWidth <= it.clientWidth));
  }));

  await t.test("the tags of all members stay in sight", () => onPage(first, 1280, async page => {
    const isWhole = await page.locator("#members .scroll, #members .tags").evaluateAll(all => all.map(it => it.scrollWidth <= it.clientWidth));
    assert.deepEqual(isWhole, [true, true, true, true]);
  }));
});

alone("users' text does not change the text around it", async t => {
  const [one, two, zone, key, value] = ["\u05d0\u05d1", "\u05d2\u05d3", "\u05d4\u05d5", "\u0633\u0644", "\u0645\u0646"];
  const [first, ...victims] = await cluster(
    [`${zone}-7`, "--zone", zone, "--http-values", "--tag", `${one}=${two}`, "--tag", `${key}=${value}`], [one, "--zone", zone], [two, "--zone", zone]);

  await t.test("in the header, tags and sets", () => onPage(first, 1280, async page => {
    await standInOrder(page.locator("#place"), "zone", zone, "127.0.0.1");
    await page.setViewportSize({ width: 1440, height: 800 });
    await standInOrder(page.locator("#members .tags").getByText(value).locator("xpath=ancestor-or-self::td"), one, two, key, value);
    for (const element of [one, two]) run(first, "set", "set", "--insert", element);
    await page.getByText("Shared keys", { exact: true }).click();
    await standInOrder(page.locator("#keys td", { hasText: two }), one, two);
  }));

  await t.test("in the agent's sentences, and in the title", () => onPage(first, 1280, async page => {
    victims.forEach(victim => victim.agent.kill("SIGKILL"));
    const failed = page.locator("#verdict h1, #problems li").filter({ hasText: `2 members have failed: ${one} (${zone}), ${two} (${zone})` });
    await standInOrder(failed, one, zone, two);
    assert.ok((await page.title()).endsWith(`\u2066${zone}-7\u2069`));
  }));

  await t.test("a character that turns the text is replaced everywhere, and is found so", () => onPage(first, 1280, async page => {
    await edit(page, "/status.json", status => { status.agent.name = status.members[0].name = "a\u202eb"; });
    await sees(page.locator("#name"), "a\ufffdb");
    assert.doesNotMatch(await page.content(), /\u202e/);
    await page.locator("#search").fill("a\ufffdb");
    assert.equal(await page.locator("#members tbody tr").count(), 1);
  }));

  await t.test("a zone keeps its backticks in a command", () => onPage(first, 1280, async page => {
    await edit(page, "/status.json", status => {
      status.zones[0].zone = "a`b";
      status.problems = [{ severity: "critical", text: "A zone is lost", advice: "Use `bruit remove --zone 'a`b'`" }];
    });
    await sees(page.locator("#verdict"), "bruit remove --zone 'a`b'");
  }));
});

alone("the keyboard does what it seems to", async t => {
  const [first] = await cluster(["app", "--tag", "uses=db", "--tag", "path=srv/www"], ["DB"], ["db"], ["web"]);
  const check = (name, width, body) => t.test(name, () => onPage(first, width, body));
  const search = (page, text) => page.keyboard.type(`/${text}\n`);

  await check("a whole name opens its member", 1280, async page => {
    for (const [typed, name] of [["db", "db"], ["DB", "DB"], ["WEB", "web"]]) {
      await page.locator("#search").fill(typed);
      assert.equal(await page.locator("#members tbody th").first().textContent(), name);
      await page.keyboard.press("Enter");
      await opens(page, name);
    }
    await page.getByText("Not alive").click();
    await search(page, "db");
    await opens(page, "db");
  });

  await check("a second search replaces the first", 1280, async page => {
    await search(page, "web");
    await opens(page, "web");
    await search(page, "app");
    await opens(page, "app");
    await page.keyboard.press("Escape");
    await search(page, "nobody");
    await search(page, "srv/www");
    await opens(page, "app");
    assert.equal(await page.locator("#search").inputValue(), "srv/www");
  });

  await check("Enter opens nobody without a search, and goes to a member that is open", 1280, async page => {
    await search(page, "");
    assert.equal(new URL(page.url()).hash, "");
    for (let n = 0; n < 2; n++) {
      await page.locator("#search").fill("web");
      await page.keyboard.press("Enter");
      await opens(page, "web");
    }
  });

  await t.test("a new tab with a member in its address has the focus in the details", async () => {
    const page = await open(first, [], "#member=web", 390);
    page.setDefaultTimeout(10_000);
    await page.setViewportSize({ width: 390, height: 300 });
    await opens(page, "web");
    await page.keyboard.press("PageDown");
    await page.waitForFunction(() => document.querySelector("#detail").scrollTop > 0);
    await page.keyboard.press("Tab");
    assert.deepEqual([await focused(page), await page.evaluate(() => scrollY)], ["close", 0]);
    await page.close();
  });

  await check("the focus is never beneath the details", 390, async page => {
    await search(page, "web");
    await opens(page, "web");
    await page.keyboard.press("/");
    assert.deepEqual([await focused(page), await page.locator("#detail").isVisible()], ["search", false]);
  });

  await check("the page shows the rounds, what is published, and ages as estimates", 1280, async page => {
    await edit(page, "/status.json", status => {
      status.traffic.published_s = 500;
      Object.assign(status.messages[0], { age_p50_us: 60, age_p99_us: 1500 });
    });
    await sees(page.locator("#messages"), "publishes 500 rumors");
    await sees(page.locator("#tiles"), /\u2191\s500\/s/);
    await sees(page.locator("#messages"), "~1.5 ms");
    assert.equal(await page.locator("#rounds tbody").getByText("\u2264").count(), 3);
  });

  await check("the focus stays on a row that moves", 1280, async page => {
    await page.locator("#members").getByRole("link", { name: "web" }).focus();
    await edit(page, "/status.json", status => { status.members.at(-1).state = "dead"; });
    await sees(page.locator("#members tbody tr").first(), "web");
    assert.equal(await focused(page), "web");
  });

  await check("the focus stays in a picture that is drawn again", 1280, async page => {
    await page.locator("#matrix tbody").getByRole("link", { name: "web" }).focus();
    await edit(page, "/links.json", json => { json.picture.members[0].name = "other"; });
    await sees(page.locator("#matrix"), "other");
    assert.equal(await focused(page), "web");
  });

  await check("the focus goes to the first of the further members", 1280, async page => {
    await edit(page, "/status.json", ({ members }) => { for (let n = 5; n <= 120; n++) members.push({ ...members[0], name: `z${n}` }); });
    await page.getByRole("button", { name: "Show 20 more members" }).press("Enter");
    assert.equal(await focused(page), "z101");
  });
});
