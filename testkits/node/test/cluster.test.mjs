// Tests the installed package. testkits/test runs them.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import fs from "node:fs";
import { test } from "node:test";
import { CLIENTS, GregorError, startCluster } from "@gregorbroker/gregor";
import { Kafka } from "kafkajs";

async function start(t, options) {
  const cluster = await startCluster(options);
  t.after(() => cluster.close());
  return cluster;
}

/** Returns the offset of a new record. */
async function write(cluster, settings) {
  const producer = new Kafka({ brokers: cluster.brokers, ...settings }).producer();
  await producer.connect();
  const [answer] = await producer.send({ topic: "orders", messages: [{ partition: 0, value: "book" }] });
  await producer.disconnect();
  return Number(answer.baseOffset);
}

const run = (program, ...args) => spawnSync(program, args, { encoding: "utf8", timeout: 60_000 });

test("concurrent calls get their own answers", async (t) => {
  const cluster = await start(t);
  const results = await Promise.allSettled([
    cluster.createTopic("orders", { partitions: 2, configs: { "retention.ms": -1 } }),
    cluster.kill(2),
    cluster.leader("orders", 1),
  ]);
  assert.ok(results[1].reason instanceof GregorError);
  assert.equal(results[2].value, 1);
});

test("faults", async (t) => {
  const cluster = await start(t, { topics: ["orders"], listen: "localhost:0" });
  assert.match(cluster.bootstrapServers, /^localhost:/);
  await cluster.stop(1);
  await assert.rejects(fetch(cluster.schemaRegistryUrl));
  await cluster.restart(1);
  await cluster.waitInSync();
  for (const fault of [() => cluster.cut(1), () => cluster.slow(1, 3_600_000, CLIENTS)]) {
    await fault();
    await assert.rejects(fetch(cluster.schemaRegistryUrl, { signal: AbortSignal.timeout(200) }), /Timeout/);
    await cluster.heal();
  }
  await cluster.advanceClock(0.5);
  await cluster.loseAnswer();
  assert.equal(await write(cluster), 1);
});

test("login and close", async (t) => {
  const cluster = await start(t, { topics: ["orders"], tls: true, users: { alice: "secret" } });
  const sasl = { mechanism: "scram-sha-256", username: "alice", password: "secret" };
  assert.equal(await write(cluster, { sasl, ssl: { ca: fs.readFileSync(cluster.caFile) } }), 0);
  await cluster[Symbol.asyncDispose]();
  assert.ok(!fs.existsSync(cluster.caFile));
  await assert.rejects(cluster.heal(), /closed/);
});

test("errors name their cause", async (t) => {
  await assert.rejects(startCluster({ properties: { misspelled: 1 } }), /misspelled/);
  await assert.rejects(startCluster({ brokers: 3 }), /no option brokers/);
  for (const options of [3, { topics: "ab" }, { topics: new Map() }, { users: ["a:b"] }, { properties: new Map() }]) {
    await assert.rejects(startCluster(options), /expected a plain object/);
  }
  const foreign = `Object.defineProperty(process, "arch", { value: "mips" });
    require("@gregorbroker/gregor").startCluster()`;
  assert.match(run("node", "-e", foreign).stderr, /no gregor for \w+-mips/);

  t.after(() => delete process.env.GREGOR_BINARY);
  process.env.GREGOR_BINARY = "./fake";
  await assert.rejects(startCluster(), /cannot start .*ENOENT/);
  const script = `#!/bin/sh\necho '{"bootstrapServers":""}'; read -r _; seq 100000 >&2; exit 3`;
  fs.writeFileSync("fake", script, { mode: 0o755 });
  const cluster = await startCluster();
  for (const call of [cluster.heal, cluster.heal, cluster.close]) {
    await assert.rejects(call(), /status 3.*100000/s);
  }
});

test("an open cluster does not keep Node.js running", () => {
  const script = `require("@gregorbroker/gregor").startCluster().then((c) => c.heal()).then(() => console.log("ok"))`;
  const { status, stdout } = run("node", "-e", script);
  assert.deepEqual([status, stdout], [0, "ok\n"]);
});

test("the command passes the status on, also after the program has lost its mode", () => {
  fs.chmodSync(`node_modules/@gregorbroker/gregor-${process.platform}-${process.arch}/gregor`, 0o644);
  assert.equal(run("node_modules/.bin/gregor", "run", "sh", "-c", '[ "$KAFKA_BROKERS" ] && exit 7').status, 7);
  assert.equal(run("node_modules/.bin/gregor", "run", "sh", "-c", "kill -INT $$").signal, "SIGINT");
});
