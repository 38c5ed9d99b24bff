// Uses the agent's page in a real browser, as a person would: with real agents, of which one has a name full of markup.
//
// Usage: node page.js BRUIT CHROMIUM, with the paths of both programs. Needs the package playwright-core.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawn } = require("node:child_process");
const { mkdtempSync, rmSync, writeFileSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { chromium } = require("playwright-core");

const [bruit, executablePath] = process.argv.slice(2);
const MARKUP = `<script>document.title="gone"</script>'"&`;
const SECRET = `secret${MARKUP}`.padEnd(400, "x");
const folder = mkdtempSync(join(tmpdir(), "bruit-page-"));
const running = [];

// Starts an agent, and returns its process and what it logs first.
function start(number, name, ...more) {
  const fixed = ["--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--profile", "local", "--log-format", "json"];
  const own = ["--name", name, "--control", join(folder, `${number}.sock`), "--cluster", `page-${process.pid}`];
  const agent = spawn(bruit, ["agent", ...fixed, ...own, ...more], { stdio: ["ignore", "pipe", "inherit"] });
  running.push(agent);
  return new Promise((resolve, reject) => {
    agent.on("error", reject);
    let text = "";
    agent.stdout.on("data", data => {
      text += data;
      if (text.includes("\n")) resolve({ agent, ...JSON.parse(text.split("\n")[0]) });
    });
  });
}

// Runs a command against the agent with this number.
const run = (number, ...args) => execFileSync(bruit, [...args, "--control", join(folder, `${number}.sock`)], { timeout: 60_000 });

async function use(browser) {
  const first = await start(0, "a");
  const second = await start(1, "b", "--join", first.addr, "--zone", "eu");
  await start(2, MARKUP, "--join", first.addr, "--tag", `note=<img src=x onerror="document.title='gone'">`);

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
async function open(browser, agent, complaints, fragment = "", width = 1280) {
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
async function details(page) {
  const detail = page.locator("#detail");
  await page.getByRole("button", { name: "Find a member" }).click();
  await page.keyboard.type("document.title");
  await page.keyboard.press("Enter");
  await detail.getByRole("heading", { name: MARKUP }).waitFor();
  assert.equal(await page.evaluate(() => document.activeElement.id), "detail-title");
  await sees(detail.locator("#tags"), "<img src=x");
  await sees(detail.locator("#history"), "Seen at 127.0.0.1:");
  await sees(detail.locator("#trips"), /readings from .* to /);
  assert.match(await detail.locator("#trips .line").getAttribute("d"), /^M[\d. ]+L/);
  run(5, "set", "--mine", MARKUP, SECRET);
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
async function values(closed, opened) {
  run(5, "set", "greeting", SECRET);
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
  assert.equal(new Set(signs).size, 5, "each state has a sign of its own");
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

async function lookCloser(browser) {
  const config = join(folder, "small.toml"), complaints = [];
  writeFileSync(config, `[limits]\nmembers = 20\n[protocol]\ndown_retention = "25s"\n`);
  const voter = ["--data-dir", join(folder, "data"), "--voters", "3"];
  const first = await start(3, "closed", "--config", config, ...voter);
  const second = await start(4, "opened", "--join", first.addr, "--zone", "eu", "--http-values");
  const third = await start(5, MARKUP, "--join", first.addr, "--tag", `note=<img src=x onerror="document.title='gone'">`);
  const closed = await open(browser, first, complaints);
  await sees(closed, "All 3 members are up");
  const tops = await closed.locator(".tile").evaluateAll(tiles => tiles.map(tile => tile.offsetTop));
  assert.deepEqual(tops, Array(7).fill(tops[0]), "seven tiles fill one row");

  await details(closed);
  const opened = await open(browser, second, complaints, new URL(closed.url()).hash, 390);
  await values(closed, opened);
  await limits(closed);
  await picture(opened);
  await death(closed, third);
  assert.deepEqual(complaints, [], "the browser has refused nothing and found no mistake");
}

async function main() {
  const quiet = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"];
  const args = [...quiet, "--disable-component-update", "--disable-sync"];
  const browser = await chromium.launch({ executablePath, args });
  try {
    await use(browser);
    await lookCloser(browser);
    console.log("the page works");
  } finally {
    await browser.close();
    running.forEach(agent => agent.kill("SIGKILL"));
    rmSync(folder, { recursive: true, force: true });
  }
}

main().catch(error => {
  console.error(error);
  process.exitCode = 1;
});
