// Drives Chromium through the search and the live tail of records.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { chromium } from "playwright-core";

import { inspect, openPage } from "./checks.js";
import { startEmpty } from "./cluster.js";

let node, browser;

before(async () => {
  node = await startEmpty();
  node.gregor(["topic", "create", "orders", "slow"]);
  const order = (id) => JSON.stringify({ id, total: 1234.5, customer: { city: "Hamburg" } });
  node.gregor(["produce", "orders", "--key-field", "id"], `${order("A-17")}\n${order("B-18")}\n`);
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu", "--disable-quic"] });
});

after(async () => {
  await browser?.close();
  await node?.stop();
});

// job is a test in a new page. It fails if the browser logs an error.
function job(name, run) {
  test(name, async () => {
    const { page, faults } = await openPage(browser, node.url);
    try {
      await run(page);
    } finally {
      await page.context().close();
    }
    assert.deepEqual(faults, []);
  });
}

const button = (page, name) => page.getByRole("button", { name, exact: true }).click();

// search returns the keys of the matches.
async function search(page, query) {
  await page.getByLabel("Search", { exact: true }).fill(query);
  await button(page, "Show records");
  await page.waitForURL((url) => url.searchParams.get("q") === query);
  await page.locator("#search[data-state=done]").waitFor();
  return page.locator("tr.record td:nth-child(5) code").allTextContents();
}

job("a search by text works after a search by field", async (page) => {
  await page.goto("/topics/orders/records");
  assert.deepEqual(await search(page, '$.id == "A-17"'), ["A-17"]);
  assert.deepEqual(await search(page, "B-18"), ["B-18"]);
  assert.deepEqual(await search(page, " A-17 "), ["A-17"]);
});

job("a paused tail keeps all records", async (page) => {
  const numbers = Array.from({ length: 220 }, (_, i) => String(i));
  node.gregor(["produce", "slow"], "early");
  await page.goto("/topics/slow/records?live=on&from=start");
  await page.getByText("early", { exact: true }).waitFor();
  await button(page, "Pause");
  node.gregor(["produce", "slow"], numbers.join("\n"));
  await button(page, "Resume");
  await page.locator("#record-0-220").waitFor();
  assert.deepEqual(await page.locator("tr.record td:last-child code").allTextContents(), [...numbers.toReversed(), "early"]);
  assert.equal(await page.locator("#tail-skipped").textContent(), "");
});

job("a laptop shows a time in Until, and the value beside three columns", async (page) => {
  await page.setViewportSize({ width: 1280, height: 800 });
  await page.goto("/topics/orders/records?columns=id,total,customer.city&until=2099-01-31+12:00:00.000");
  await page.locator("#search[data-state=done]").waitFor();
  await page.screenshot({ path: new URL("../../.cache/screenshots/records-laptop.png", import.meta.url).pathname });
  for (const selector of ["#field-until", ".records"]) {
    assert.ok(await page.locator(selector).evaluate((e) => e.scrollWidth <= e.clientWidth), `${selector} is cut off`);
  }
  assert.ok((await page.locator("tr.record td:last-child").first().boundingBox()).width > 120);
  await inspect(page, "records-columns");
});
