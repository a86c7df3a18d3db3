// A development cluster with the topics, groups and queues of a small shop.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const program = new URL("../../bin/gregor", import.meta.url).pathname;

// markup would run a script if a page did not escape it.
export const markup = `=1+1"'><img src=x onerror=alert(1)>`;

// start runs gregor until its output matches all patterns, and returns the first group of each.
export function start(args, ...patterns) {
  const data = mkdtempSync(join(tmpdir(), "gregor-browser-"));
  const child = spawn(program, args, { cwd: data });
  const ended = once(child, "close");
  const stop = async () => {
    child.kill();
    await ended;
    rmSync(data, { recursive: true, force: true });
  };
  process.once("exit", () => child.kill());
  return new Promise((resolve, reject) => {
    let output = "";
    const read = (chunk) => {
      output += chunk;
      const found = patterns.map((p) => output.match(p)?.[1]);
      if (found.every(Boolean)) resolve({ found, stop });
    };
    child.stdout.on("data", read);
    child.stderr.on("data", read);
    ended.then(() => reject(new Error(`gregor ${args.join(" ")} has ended:\n${output}`)));
  });
}

export async function startShop() {
  const settings = ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
    "offsets.topic.num.partitions=3"];
  const { found, stop } = await start(["--nodes", "3", "--listen", "127.0.0.1:0", ...settings.flatMap((s) => ["--override", s])],
    /bootstrap\.servers=(\S+)\n/);
  const [brokers] = found;
  const c = await start(["console", "-b", brokers, "--listen", "127.0.0.1:0"], /(http:\/\/\S+)/); const url = c.found[0];
  const gregor = (args, input = "") => execFileSync(program, [...args, "-b", brokers], { input, encoding: "utf8", maxBuffer: 1 << 28, stdio: "pipe" });
  fill(gregor);
  return { url: url.replace(/\/$/, ""), gregor, stop: async () => { await c.stop(); await stop(); } };
}

function fill(gregor) {
  gregor(["topic", "create", "orders", "--partitions", "6", "--config", "retention.ms=259200000"]);
  gregor(["topic", "create", "payments", "mails", "inventory.changes", "--partitions", "3"]);
  gregor(["share", "create", "senders", "mails", "--from", "earliest", "--dead-letter-topic", "dlq.mails"]);
  gregor(["produce", "orders", "--input", "json"], orders());
  gregor(["produce", "mails"], "welcome\nreceipt\nreminder\n".repeat(40));
  gregor(["produce", "payments", "--input", "json"], JSON.stringify({ key: markup, value: markup, headers: [{ key: markup, value: markup }] }));
  gregor(["consume", "orders", "--group", "billing", "--count", "30000"]);
  gregor(["consume", "orders", "--group", "shipping", "--count", "9000"]);
  gregor(["consume", "payments", "--group", markup]);
  gregor(["consume", "mails", "--share", "senders", "--count", "20"]);
  gregor(["acl", "allow", "User:billing", "read", "describe", "--topic", "orders"]);
}

// orders returns an hour of records, whose rate rises and falls. Their ids do not fit into a JavaScript number.
function orders() {
  const lines = [];
  const hourAgo = Date.now() - 3600_000;
  for (let second = 0; second < 3600; second++) {
    const rate = 8 + second / 900 + 3 * Math.sin(second / 270) + 1.5 * Math.sin(second / 67);
    for (let i = 0; i < rate; i++) {
      const n = lines.length;
      const value = `{"id":${9007199254740993n + BigInt(n)},"status":"${n % 997 ? "paid" : "refunded"}","cents":${500 + ((n * 7919) % 20000)}}`;
      lines.push(JSON.stringify({ timestamp: hourAgo + second * 1000 + i, key: `customer-${n % 311}`, value, headers: [{ key: "source", value: "web" }] }));
    }
  }
  return lines.join("\n");
}
