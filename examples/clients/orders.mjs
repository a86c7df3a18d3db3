import { readFileSync } from "node:fs";
import kafkajs from "kafkajs";

const lines = readFileSync("librdkafka.properties", "utf8").matchAll(/^([\w.]+)=(.*)/gm);
const file = Object.fromEntries([...lines].map(([, key, value]) => [key, value]));
const kafka = new kafkajs.Kafka({
  brokers: file["bootstrap.servers"].split(","),
  connectionTimeout: 10_000,
  ...(file["security.protocol"] === "SASL_SSL" && {
    ssl: { ca: readFileSync(file["ssl.ca.location"]) },
    sasl: { mechanism: "scram-sha-512", username: file["sasl.username"], password: file["sasl.password"] },
  }),
});

const producer = kafka.producer({
  idempotent: true,
  maxInFlightRequests: 1,
  createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
});
await producer.connect();
await producer.send({ topic: "orders", messages: [{ key: "ann", value: "apples" }] });
await producer.disconnect();

const consumer = kafka.consumer({ groupId: "billing" });
await consumer.connect();
await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
consumer.on(consumer.events.COMMIT_OFFSETS, () => consumer.disconnect()); // remove this line to keep reading
await consumer.run({
  // KafkaJS commits a record's offset only after this function has returned.
  eachMessage: async ({ message }) => console.log(`${message.key} ordered ${message.value}`),
});
