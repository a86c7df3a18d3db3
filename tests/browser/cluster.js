// The clusters of the browser tests. The shop has the topics, groups and queues of a small business.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const program = process.env.GREGOR_TEST_BINARY ?? new URL("../../bin/gregor", import.meta.url).pathname;

// markup would run a script if a page did not escape it.
export const markup = `=1+1"'><img src=x onerror=alert(1)>`;

// start runs gregor until its output matches all patterns, and returns the first group of each.
function start(args, ...patterns) {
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

const consoleAddress = /The console is at (http:\/\/[^\s/]+)[/\s]/;
const authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const overrides = (...settings) => settings.flatMap((s) => ["--override", s]);

export async function startShop() {
  const settings = overrides(authorizer, "super.users=User:ANONYMOUS", "offsets.topic.num.partitions=3");
  const { found, stop } = await start(["--nodes", "3", "--listen", "127.0.0.1:0", ...settings], /bootstrap\.servers=(\S+)\n/, consoleAddress);
  const [brokers, url] = found;
  const gregor = (args, input = "") => execFileSync(program, [...args, "-b", brokers], { input, encoding: "utf8", maxBuffer: 1 << 28, stdio: "pipe" });
  fill(gregor);
  return { url, brokers, gregor, stop };
}

// startEmpty starts one node without topics.
export async function startEmpty() {
  const { found, stop } = await start(["--listen", "127.0.0.1:0"], /Kafka clients connect to (\S+)\n/, consoleAddress);
  const [brokers, url] = found;
  return { url, stop, gregor: (args, input = "") => execFileSync(program, [...args, "-b", brokers], { input, encoding: "utf8", stdio: "pipe" }) };
}

// startCommand runs `gregor console`, whose address has a token.
export async function startCommand(brokers) {
  const { found, stop } = await start(["console", "--listen", "127.0.0.1:0", "-b", brokers], /The console is at (\S+)\n/);
  return { url: found[0], stop };
}

// startSecured starts a node with an audit log, and with the user admin, whose password is "admin-secret".
export async function startSecured() {
  const login = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin-secret" user_admin="admin-secret";';
  const settings = overrides(authorizer, "super.users=User:admin;User:ANONYMOUS", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "inter.broker.listener.name=PLAINTEXT", "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
    `listener.name.plaintext.plain.sasl.jaas.config=${login}`, "gregor.audit.log.file=audit.log", "gregor.audit.log.topic=audit-log");
  const { found, stop } = await start(["--listen", "127.0.0.1:0", ...settings], consoleAddress);
  return { url: found[0], stop };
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
