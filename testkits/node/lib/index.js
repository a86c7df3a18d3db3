"use strict";
// The package is CommonJS, because Jest needs that, and ES modules can import it. types.d.ts describes the API.

const { GregorError } = require("./program.js");
const { Session } = require("./session.js");

const CLIENTS = 0;

/** @param {import("./types.js").ClusterOptions} options */
function flagsOf({ nodes = 1, topics = [], users = {}, tls = false, properties = {}, listen = "", ...others }) {
  for (const name of Object.keys(others)) {
    throw new TypeError(`there is no option ${name}: use nodes, topics, users, tls, properties or listen`);
  }
  const names = Array.isArray(topics)
    ? topics
    : Object.entries(checkObject(topics, "{ orders: 3 }")).map(([name, count]) => `${name}:${count}`);
  checkObject(users, '{ alice: "secret" }');
  checkObject(properties, '{ "num.partitions": 3 }');
  return [
    `--nodes=${nodes}`,
    `--tls=${tls}`,
    `--listen=${listen}`,
    "--log-level=info",
    ...names.map((topic) => `--topic=${topic}`),
    ...Object.entries(users).map(([name, password]) => `--user=${name}:${password}`),
    ...Object.entries(properties).map(([key, value]) => `--override=${key}=${value}`),
  ];
}

/** @type {typeof import("./types.js").startCluster} */
const startCluster = async (options = {}) => {
  const session = new Session(flagsOf(checkObject(options, "{ nodes: 3 }")));
  const { bootstrapServers, schemaRegistryUrl, caFile } = await session.read();
  /** @param {object} request */
  const send = async (request) => {
    await session.request(request);
  };
  return {
    brokers: bootstrapServers.split(","),
    bootstrapServers,
    schemaRegistryUrl,
    caFile,
    get log() {
      return session.log;
    },
    async createTopic(topic, topicOptions = {}) {
      const { configs = {}, ...sizes } = checkObject(topicOptions, "{ partitions: 3 }");
      checkObject(configs, '{ "retention.ms": 1000 }');
      const strings = Object.entries(configs).map(([key, value]) => [key, String(value)]);
      await send({ ...sizes, op: "createTopic", topic, configs: Object.fromEntries(strings) });
    },
    leader: async (topic, partition) => (await session.request({ op: "leader", topic, partition })).node,
    stop: (node) => send({ op: "stop", node }),
    kill: (node) => send({ op: "kill", node }),
    restart: (node) => send({ op: "restart", node }),
    cut: (node, peer) => send({ op: "cut", node, peer }),
    slow: (node, ms, peer) => send({ op: "slow", node, ms: Math.round(ms), peer }),
    loseAnswer: () => send({ op: "loseAnswer" }),
    heal: () => send({ op: "heal" }),
    waitInSync: () => send({ op: "waitInSync" }),
    advanceClock: (ms) => send({ op: "advanceClock", ms: Math.round(ms) }),
    close: () => session.close(),
    [Symbol.asyncDispose]: () => session.close(),
  };
};

/**
 * A number or a Map in place of an object would silently mean the defaults.
 * @template T
 * @param {T} options
 * @param {string} example
 */
function checkObject(options, example) {
  const kind = Object.prototype.toString.call(options);
  if (kind !== "[object Object]") {
    throw new TypeError(`expected a plain object such as ${example}, but got ${kind}`);
  }
  return options;
}

module.exports = { CLIENTS, GregorError, startCluster };
