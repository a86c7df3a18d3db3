'use strict';
// usage: transactions.js BOOTSTRAP TOPIC COUNT
// Runs COUNT transactions of 3 records with kafkajs and aborts every third. The committed values are the numbers from 0 on.
const { Kafka, logLevel } = require('kafkajs');

const [bootstrap, topic, count] = process.argv.slice(2);
const kafka = new Kafka({ brokers: [bootstrap], connectionTimeout: 30000, logLevel: logLevel.ERROR });

async function main() {
  const producer = kafka.producer({ transactionalId: topic, idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  let next = 0;
  for (let i = 0; i < Number(count); i++) {
    const commit = i % 3 !== 1;
    const transaction = await producer.transaction();
    const messages = Array.from({ length: 3 }, () => ({ value: commit ? String(next++) : 'aborted' }));
    await transaction.send({ topic, messages });
    await (commit ? transaction.commit() : transaction.abort());
  }
  await producer.disconnect();
}

main().catch((e) => { console.error(e); process.exit(1); });
