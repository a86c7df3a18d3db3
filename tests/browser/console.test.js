// Drives Chromium through the main jobs of the console. The Go tests in tools/console cover the details.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";

import { chromium } from "playwright-core";

import { inspect, openPage } from "./checks.js";
import { markup, startCommand, startSecured, startShop } from "./cluster.js";

let shop, browser;

before(async () => {
  shop = await startShop();
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu", "--disable-quic"] });
});

after(async () => {
  await browser?.close();
  await shop?.stop();
});

// job is a test in a new page. It fails if the browser logs an error.
function job(name, run, startOwnCluster) {
  test(name, async () => {
    const own = await startOwnCluster?.();
    const { page, faults } = await openPage(browser, (own ?? shop).url);
    try {
      await run(page);
    } finally {
      await page.context().close();
      await own?.stop();
    }
    assert.deepEqual(faults, []);
  });
}

const link = (page, name) => page.getByRole("link", { name, exact: true }).first().click();
const button = (page, name) => page.getByRole("button", { name, exact: true }).first().click();
const see = (page, text) => page.getByRole("main").getByText(text).first().waitFor();

// done waits for the result of an action. One that takes more than 2 s ends on the page of its job.
async function done(page) {
  const onward = page.getByRole("link", { name: "Continue", exact: true });
  await page.getByRole("main").getByText("Done.").or(onward).first().waitFor();
  if (await onward.count()) await onward.click();
  await page.waitForLoadState();
}

// reloadUntil waits for something that a broker learns a moment after an action.
async function reloadUntil(page, text) {
  for (const deadline = Date.now() + 60_000; !(await page.getByRole("main").getByText(text).count()); await page.reload()) {
    assert.ok(Date.now() < deadline, `${page.url()} lacks ${text}`);
  }
}

job("look at the cluster and a broker", async (page) => {
  await page.goto("/");
  await see(page, /No problems found|disk-nearly-full/);
  await page.getByRole("img", { name: /^records per second/ }).waitFor();
  await inspect(page, "overview");
  await link(page, "Broker 2");
  await see(page, "Log directories");
  await inspect(page, "broker");
  await link(page, "Clients");
  await inspect(page, "clients");
});

job("find a topic with the keyboard", async (page) => {
  await page.goto("/topics");
  await inspect(page, "topics");
  await page.keyboard.press("Tab");
  assert.equal(await page.locator(":focus").textContent(), "Skip to the content");
  await page.keyboard.press("/");
  await page.keyboard.insertText("ord"); // a pause between two keys would apply a shorter filter
  await page.getByRole("link", { name: "payments" }).waitFor({ state: "detached" });
  assert.ok(page.url().endsWith("/topics?q=ord"), page.url());
  while ((await page.locator(":focus").textContent()) !== "orders") await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await see(page, "in the last hour");
  await inspect(page, "topic");
  await link(page, "Configuration");
  await see(page, "Set for this topic");
  await inspect(page, "topic-configuration");
});

job("create and delete a topic", async (page) => {
  await page.goto("/topics");
  await link(page, "Create topic");
  await page.getByLabel("Name").fill("returns");
  await page.getByLabel("Partitions").fill("5");
  await inspect(page, "create-topic");
  await button(page, "Preview");
  await link(page, "Edit");
  assert.equal(await page.getByLabel("Name").inputValue(), "returns");
  await page.getByLabel("Partitions").fill("4");
  await button(page, "Preview");
  await see(page, "gregor topic create returns --partitions 4");
  await button(page, "Create topic");
  await done(page);
  await reloadUntil(page, "Delete topic");
  await link(page, "Delete topic");
  await inspect(page, "delete-topic");
  await page.getByLabel("Type returns").fill("returns");
  await button(page, "Delete topic");
  await done(page);
});

job("a list updates by itself, and keeps the theme", async (page) => {
  await page.clock.install();
  await page.goto("/topics");
  await button(page, "Light / dark");
  shop.gregor(["topic", "create", "refunds"]);
  while (!(await page.getByRole("link", { name: "refunds" }).count())) await page.clock.fastForward(10_000);
  await page.reload();
  assert.equal(await page.evaluate(() => getComputedStyle(document.documentElement).colorScheme), "dark");
});

const outdated = (page, reason) => page.locator(`#list[data-outdated*="${reason}"]`).waitFor();
const current = (page) => page.locator("#list:not([data-outdated])").waitFor();
const colourOf = (locator) => locator.first().evaluate((e) => getComputedStyle(e).color);

// advanceUntil lets the page's time pass until an element appears. Each step is too short to make a reload late.
async function advanceUntil(page, selector) {
  for (const deadline = Date.now() + 60_000; !(await page.locator(selector).count()); await page.clock.fastForward(1000)) {
    assert.ok(Date.now() < deadline, `${page.url()} lacks ${selector}`);
  }
}

// answer gives the next requests for a part of a page a made-up response. Without a body, they hang.
async function answer(page, path, body) {
  await page.route((url) => url.pathname === path, (route) => body && route.fulfill({ contentType: "text/html", body }));
}

job("a list with a selection says that it is outdated, and is not green", async (page) => {
  await page.clock.install();
  await page.goto("/topics");
  const badge = page.locator("#list .good");
  const green = await colourOf(badge);
  await badge.first().selectText();
  shop.gregor(["topic", "create", "reviews"]);
  await advanceUntil(page, '#list[data-outdated*="paused"]');
  assert.notEqual(await colourOf(badge), green);
  assert.equal(await page.evaluate(() => getSelection().toString()), "In sync");
  await page.evaluate(() => getSelection().removeAllRanges());
  await see(page, "reviews");
  await current(page);
  assert.equal(await colourOf(badge), green);
});

job("the overview is outdated as soon as its top names an outage", async (page) => {
  await page.route("/overview/findings", (route) => route.fulfill({ contentType: "text/html", body: '<div class="notice good"><strong>No problems found.</strong></div>' }));
  await page.goto("/");
  const verdict = page.locator(".notice.good");
  const green = await verdict.evaluate((e) => getComputedStyle(e).backgroundColor);
  await answer(page, "/overview/findings"); // doctor waits for the missing nodes
  await answer(page, "/causes", '<div class="notice bad cause"><strong>No controller answers.</strong></div>');
  await see(page, "No controller answers");
  assert.match(await verdict.evaluate((e) => e.parentElement.dataset.outdated), /^As of \d\d:\d\d:\d\dZ: waiting/);
  assert.notEqual(await verdict.evaluate((e) => getComputedStyle(e).backgroundColor), green);
  await inspect(page, "outdated");
});

job("a page is outdated after its tab was hidden, and while the console hangs or fails", async (page) => {
  const hide = (hidden) => page.evaluate((value) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
    return document.getElementById("list").dataset.outdated;
  }, hidden);
  await page.clock.install();
  await page.goto("/topics");
  await hide(true);
  await page.clock.fastForward(3600_000);
  assert.match(await hide(false), /waiting/);
  await current(page);

  let release;
  const released = new Promise((resolve) => (release = resolve));
  await page.route("/causes", async (route) => {
    await released;
    await route.fulfill({ contentType: "text/html", body: "" });
  });
  await advanceUntil(page, '#list[data-outdated*="waiting"]');
  await page.route("/topics", (route) => route.fulfill({ contentType: "text/html", body: "the page of a proxy" }));
  release();
  await advanceUntil(page, "#offline:not([hidden])");
  await outdated(page, "does not answer");
  await page.unroute("/topics");
  await advanceUntil(page, "#offline[hidden]");
});

job("going back after an action shows its job, whose end appears in spite of the focus", async (page) => {
  await page.goto("/new-topic");
  await page.getByLabel("Name").fill("invoices");
  await button(page, "Preview");
  const address = await page.locator("form.preview").evaluate((form) => form.action);
  await button(page, "Create topic");
  await done(page);
  while (page.url() !== address) await page.goBack();
  await page.locator(".badge", { hasText: "Done" }).waitFor();

  await page.route(address, async (route) => {
    const finished = await (await route.fetch()).text();
    await route.fulfill({ contentType: "text/html", body: finished.replace('data-every="0"', 'data-every="1000"').replace(">Done<", ">Running<") });
  });
  await page.reload();
  await page.keyboard.press("Tab");
  await page.locator(".output").focus();
  await page.locator("#job :focus-visible").waitFor();
  await page.unroute(address);
  await page.locator(".badge", { hasText: "Done" }).waitFor();
});

job("read and search records", async (page) => {
  await page.goto("/topics/orders/records?partition=0&from=start");
  await page.getByRole("button", { name: "Details of partition 0, offset 2", exact: true }).click();
  await page.locator(".record-details").waitFor();
  await inspect(page, "records");
  await page.getByLabel("Partition", { exact: true }).fill("");
  await page.getByLabel("Search", { exact: true }).fill("$.id == 9007199254740993");
  await page.getByLabel("As", { exact: true }).selectOption("JSON path");
  await button(page, "Show records");
  await page.locator("#search[data-state=done]").waitFor();
  assert.deepEqual(await page.locator("tr.record td:last-child code").allTextContents(), ['{"id":9007199254740993,"status":"refunded","cents":500}']);
  await inspect(page, "search");
  const [download] = await Promise.all([page.waitForEvent("download"), link(page, "All as CSV")]);
  assert.match(readFileSync(await download.path(), "utf8"), /^partition,.*\r\n.*9007199254740993.*\r\n$/);
});

job("send a record again, and empty its topic", async (page) => {
  shop.gregor(["produce", "inventory.changes", "--key-separator", "="], "chair=4");
  await page.goto("/topics/inventory.changes/records");
  await page.locator("tr.record button").click();
  await link(page, "Send again");
  await button(page, "Send again");
  await done(page);
  await page.goto("/topics/inventory.changes");
  await link(page, "Empty topic");
  await see(page, "loses 2 records");
  await page.getByLabel("This cannot be undone").fill("inventory.changes");
  await button(page, "Empty topic");
  await done(page);
  assert.equal(shop.gregor(["consume", "inventory.changes"]), "");
});

job("follow a topic, and produce a record", async (page) => {
  await page.goto("/topics/payments/records");
  await see(page, markup);
  await button(page, "Live tail");
  await page.locator("#tail[data-state=live]").waitFor();
  const other = await page.context().newPage();
  await other.goto("/topics/payments/produce");
  await other.getByLabel("Value", { exact: true }).fill(`two lines\n${markup}`);
  await button(other, "Preview");
  await other.locator("form.preview button.primary").click();
  await done(other);
  await other.close();
  await see(page, `two lines\\n${markup}`);
  await button(page, "Pause");
  await inspect(page, "live-tail");
});

job("log in at a shared address, and read the audit log", async (page) => {
  await page.goto("/audit");
  await inspect(page, "login");
  await page.keyboard.type("admin");
  await page.keyboard.press("Tab");
  await page.keyboard.type("admin-secret");
  await page.keyboard.press("Enter");
  await page.waitForURL("/audit");
  await reloadUntil(page, "User:admin");
  await inspect(page, "audit-log");
  await button(page, "Log out");
  await page.goto("/topics");
  await page.getByLabel("Password").waitFor();
}, startSecured);

job("find the lag of a group, and reset its offsets", async (page) => {
  await page.goto("/groups");
  await see(page, markup);
  await inspect(page, "groups");
  await link(page, "shipping");
  await inspect(page, "group");
  await link(page, "Reset offsets");
  await page.getByLabel("Continue at").selectOption("latest");
  await button(page, "Preview");
  await inspect(page, "reset-offsets");
  await button(page, "Reset offsets");
  await done(page);
  assert.equal(JSON.parse(shop.gregor(["group", "describe", "shipping", "-o", "json"])).lag, 0);
});

job("look at a queue", async (page) => {
  await page.goto("/queues");
  await link(page, "senders");
  await see(page, "dlq.mails");
  await inspect(page, "queue");
});

job("create a user, and allow it to read", async (page) => {
  await page.goto("/users");
  await link(page, "Create user");
  await page.getByLabel("Name", { exact: true }).fill("reports");
  for (const label of ["Password", "Repeat the password"]) await page.getByLabel(label, { exact: true }).fill("reports-secret");
  await button(page, "Preview");
  assert.ok(!(await page.content()).includes("reports-secret"));
  await button(page, "Create user");
  await done(page);
  await page.goto("/acls/allow?principal=User:reports");
  await page.getByLabel("Name", { exact: true }).fill("payments");
  await page.getByLabel("read", { exact: true }).check();
  await inspect(page, "allow");
  await button(page, "Preview");
  await button(page, "Allow");
  await done(page);
  await reloadUntil(page, "payments");
  await inspect(page, "acls");
});

job("see empty pages, and the plan to change replicas", async (page) => {
  for (const name of ["transactions", "moves", "quotas", "schemas"]) {
    await page.goto(`/${name}`);
    await page.locator(".empty").first().waitFor();
    await inspect(page, name);
  }
  await page.goto("/moves/replicas?topic=orders");
  await page.getByLabel("Replicas", { exact: true }).fill("2");
  await button(page, "Preview");
  await see(page, "gregor topic set-replicas");
  await inspect(page, "change-replicas");
});

let command;

job("gregor console works below its token, and sends it in no Referer", async (page) => {
  const { origin, pathname } = new URL(command.url);
  const referers = [];
  page.on("request", (r) => referers.push(r.headers().referer ?? ""));
  await page.goto(command.url);
  await link(page, "Topics");
  await link(page, "orders");
  await link(page, "Records");
  await see(page, "customer-");
  await link(page, "Topics");
  await link(page, "Create topic");
  await page.getByLabel("Name").fill("with-token");
  await button(page, "Preview");
  await button(page, "Create topic");
  await done(page);
  assert.deepEqual(referers.filter((r) => r.includes(pathname)), []);
  assert.equal((await fetch(`${origin}/topics`)).status, 403);
}, async () => (command = await startCommand(shop.brokers)));
