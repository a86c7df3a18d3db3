// Writes or reads records with the serializers of @confluentinc/schemaregistry. tests/interop/registry.go describes the input and the output.
import { json } from "node:stream/consumers";
import { create, createFileRegistry, createMutableRegistry, fromBinary } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import sr from "@confluentinc/schemaregistry";

const [url, action] = process.argv.slice(2);
const client = new sr.SchemaRegistryClient({ baseURLs: [url] });
const serializers = { AVRO: sr.AvroSerializer, JSON: sr.JsonSerializer, PROTOBUF: sr.ProtobufSerializer };
const deserializers = { AVRO: sr.AvroDeserializer, JSON: sr.JsonDeserializer, PROTOBUF: sr.ProtobufDeserializer };
const bytes = (text) => Buffer.from(text, "base64");

async function write(topic, schemaIdSerializer) {
  const { format: schemaType, reference } = topic;
  const config = { schemaIdSerializer };
  let order = { by: "javascript", item: { count: 3 } };
  if (schemaType === "PROTOBUF") {
    const file = (text) => fromBinary(FileDescriptorProtoSchema, bytes(text));
    config.registry = createMutableRegistry(createFileRegistry(file(topic.order), () => file(topic.item)));
    config.autoRegisterSchemas = true;
    order = create(config.registry.getMessage("shop.Order"), order);
  } else {
    await client.register(reference, { schemaType, schema: topic.item });
    await client.register(`${topic.name}-value`, { schemaType, schema: topic.order, references: [{ name: reference, subject: reference, version: 1 }] });
    config.useLatestVersion = true;
  }
  const headers = {};
  const value = await new serializers[schemaType](client, sr.SerdeType.VALUE, config).serialize(topic.name, order, headers);
  return { value: value.toString("base64"), header: headers[sr.VALUE_SCHEMA_ID_HEADER]?.toString("base64") };
}

async function writeNested(topic) {
  const registry = createMutableRegistry(createFileRegistry(fromBinary(FileDescriptorProtoSchema, bytes(topic.order)), () => undefined));
  const serializer = new sr.ProtobufSerializer(client, sr.SerdeType.VALUE, { registry, autoRegisterSchemas: true });
  const records = [];
  for (const nested of registry.getMessage("shop.Order").nestedMessages) {
    const value = await serializer.serialize(topic.name, create(nested, { [nested.name.toLowerCase()]: true }));
    records.push({ value: value.toString("base64") });
  }
  return records;
}

function read(topic, record) {
  const headers = record.header ? { [sr.VALUE_SCHEMA_ID_HEADER]: bytes(record.header) } : {};
  return new deserializers[topic.format](client, sr.SerdeType.VALUE, {}).deserialize(topic.name, bytes(record.value), headers);
}

const topics = await json(process.stdin);
for (const topic of topics) {
  if (action === "write") {
    topic.records = [await write(topic, sr.PrefixSchemaIdSerializer), await write(topic, sr.HeaderSchemaIdSerializer)];
  } else if (action === "nested") {
    topic.records = await writeNested(topic);
  } else {
    topic.orders = await Promise.all(topic.records.map((record) => read(topic, record)));
  }
}
console.log("result", JSON.stringify(topics));
