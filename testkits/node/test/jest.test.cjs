const { expect, jest: runner, test } = require("@jest/globals");
const { startCluster } = require("@gregorbroker/gregor");

test("Jest with fake timers", async () => {
  runner.useFakeTimers();
  const cluster = await startCluster({ topics: ["orders"] });
  expect(await cluster.leader("orders", 0)).toBe(1);
  await cluster.close();
}, 60_000);
