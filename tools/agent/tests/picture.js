// Makes the picture of the README: the page of a real cluster in two zones, in which one agent has just been killed.
//
// Usage: node picture.js BRUIT CHROMIUM FILE.png. Needs the package playwright-core.
"use strict";
const { execFileSync, spawn } = require("node:child_process");
const { mkdtempSync, rmSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join, resolve: absolute } = require("node:path");
const { chromium } = require("playwright-core");

const [bruit, executablePath, file] = process.argv.slice(2).map(path => absolute(path));
const MEMBERS = { "web-1": "eu", "web-2": "eu", "db-1": "eu", "web-3": "us", "web-4": "us", "db-2": "us" };
const folder = mkdtempSync(join(tmpdir(), "bruit-picture-"));
// The page shows paths, so they are relative ones.
process.chdir(folder);
Object.assign(process.env, { XDG_CONFIG_HOME: folder, BRUIT_KEY_FILE: "cluster.key", BRUIT_IN_MEMORY: "true" });
execFileSync(bruit, ["keygen", "cluster.key"]);
const agents = new Map();

const control = name => ["--control", `${name}.sock`];
const run = (name, ...args) => execFileSync(bruit, [...args, ...control(name)], { timeout: 60_000 });

// Starts an agent, and returns its first line of the log, which has its addresses.
function start(name, ...more) {
  const own = ["--name", name, "--zone", MEMBERS[name], "--tag", `role=${name.split("-")[0]}`, ...control(name)];
  const fixed = ["--cluster", "shop", "--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--log-format", "json"];
  const agent = spawn(bruit, ["agent", ...own, ...fixed, ...more], { stdio: ["ignore", "pipe", "inherit"] });
  agents.set(name, agent);
  return new Promise((resolve, reject) => {
    agent.on("exit", () => reject(new Error(`${name} has ended`)));
    let text = "";
    agent.stdout.on("data", data => {
      text += data;
      if (text.includes("\n")) resolve(JSON.parse(text.split("\n")[0]));
    });
  });
}

async function draw(browser) {
  const [name, ...others] = Object.keys(MEMBERS);
  const first = await start(name);
  for (const other of others) await start(other, "--join", first.addr);
  run(name, "wait", "--members", String(agents.size));
  const page = await browser.newPage({ viewport: { width: 1360, height: 536 } });
  await page.goto(`http://${first.http}`);
  for (let nth = 0; nth < 40; nth++) {
    run(others[nth % others.length], "publish", "prices", String(nth), "--class", "urgent");
    await page.waitForTimeout(200);
  }
  agents.get("web-4").kill("SIGKILL");
  await page.getByRole("heading", { level: 1, name: "1 member has failed: web-4 (us)" }).waitFor();
  // The test of the links is repeated only every few seconds.
  await page.getByText("All 30 links").waitFor({ state: "hidden", timeout: 90_000 });
  await page.screenshot({ path: file });
}

(async () => {
  const browser = await chromium.launch({ executablePath, args: ["--disable-background-networking", "--disable-component-update"] });
  try {
    await draw(browser);
  } finally {
    await browser.close();
    for (const agent of agents.values()) agent.kill("SIGKILL");
    rmSync(folder, { recursive: true, force: true });
  }
})();
