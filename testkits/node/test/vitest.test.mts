import { expect, test } from "vitest";
import { startCluster } from "@gregorbroker/gregor";

test("Vitest with TypeScript", async () => {
  await using cluster = await startCluster({ topics: ["orders"] });
  const leader: number = await cluster.leader("orders", 0);
  expect(leader).toBe(1);
}, 60_000);
