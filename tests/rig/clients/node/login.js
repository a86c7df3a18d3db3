'use strict';
// usage: login.js BOOTSTRAP TOPIC MECHANISM USER PASSWORD CA
// CA is a file with the certificate of the authority, or empty for a connection without TLS. With OAUTHBEARER
// the password is the token. Logs in with kafkajs and produces one record. Prints "ok", or "refused" if the broker refuses the login.
const fs = require('fs');
const { Kafka, logLevel } = require('kafkajs');

const [bootstrap, topic, mechanism, username, password, ca] = process.argv.slice(2);
const sasl = mechanism === 'OAUTHBEARER'
  ? { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: password }) }
  : { mechanism: mechanism.toLowerCase(), username, password };
const kafka = new Kafka({ brokers: [bootstrap], connectionTimeout: 30000, logLevel: logLevel.NOTHING, retry: { retries: 0 }, ssl: ca ? { ca: [fs.readFileSync(ca)] } : false, sasl });

async function main() {
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value: 'x' }] });
  await producer.disconnect();
  return 'ok';
}

main().catch((e) => (e.name === 'KafkaJSSASLAuthenticationError' ? 'refused' : `${e}`)).then(console.log);
