"""Writes or reads records with the serializers of confluent-kafka. tests/interop/registry.go describes the input and the output."""

import json
import sys
from base64 import b64decode, b64encode
from typing import Any

from confluent_kafka import schema_registry as sr
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.schema_registry.rule_registry import RuleRegistry
from confluent_kafka.schema_registry.serde import RuleContext, RuleExecutor
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pool, json_format, message_factory

Object = dict[str, Any]


def message_class(topic: Object) -> Any:
    pool = descriptor_pool.Default()
    pool.AddSerializedFile(b64decode(topic["item"]))
    return message_factory.GetMessageClass(pool.AddSerializedFile(b64decode(topic["order"])).message_types_by_name["Order"])


def write(client: sr.SchemaRegistryClient, topic: Object, id_serializer: Any) -> Object:
    kind, reference = topic["format"], topic["reference"]
    conf = {"schema.id.serializer": id_serializer}
    order = {"by": "python", "item": {"count": 3}}
    headers: list[Any] = []
    context = SerializationContext(topic["name"], MessageField.VALUE, headers)
    if kind == "PROTOBUF":
        message = message_class(topic)
        value = ProtobufSerializer(message, client, conf)(message(**order), context)
        # A deserializer with the same client finds the registry's answer to the serializer in the client's cache.
        ProtobufDeserializer(message, schema_registry_client=client)(value, context)
    else:
        client.register_schema(reference, sr.Schema(topic["item"], kind))
        schema = sr.Schema(topic["order"], kind, [sr.SchemaReference(reference, reference, 1)])
        serializer = AvroSerializer(client, schema, conf=conf) if kind == "AVRO" else JSONSerializer(schema, client, conf=conf)
        value = serializer(order, context)
    return {"value": b64encode(value).decode(), "header": b64encode(headers[0][1]).decode() if headers else None}


def read(client: sr.SchemaRegistryClient, topic: Object, record: Object) -> Any:
    headers = [("__value_schema_id", b64decode(record["header"]))] if record["header"] else []
    value, context = b64decode(record["value"]), SerializationContext(topic["name"], MessageField.VALUE, headers)
    if topic["format"] == "PROTOBUF":
        return json_format.MessageToDict(ProtobufDeserializer(message_class(topic), schema_registry_client=client)(value, context))
    if topic["format"] == "AVRO":
        return AvroDeserializer(client)(value, context)
    return JSONDeserializer(None, schema_registry_client=client)(value, context)


class Mask(RuleExecutor):
    def type(self) -> str:
        return "MASK"

    def transform(self, ctx: RuleContext, message: Any) -> Any:
        return {**message, "by": "***"}


def write_masked(client: sr.SchemaRegistryClient, topic: Object) -> list[bytes]:
    rules = RuleRegistry()
    rules.register_executor(Mask())
    serializer = AvroSerializer(client, conf={"auto.register.schemas": False, "use.latest.version": True}, rule_registry=rules)
    return [serializer({"by": "python"}, SerializationContext(topic["name"], MessageField.VALUE))]


def write_nested(topic: Object) -> list[bytes]:
    order = descriptor_pool.Default().AddSerializedFile(b64decode(topic["order"])).message_types_by_name["Order"]
    values = []
    for conf in ({}, {"normalize.schemas": True}, {"auto.register.schemas": False}):
        for nested in order.nested_types:
            if not nested.GetOptions().map_entry:
                message = message_factory.GetMessageClass(nested)
                client = sr.SchemaRegistryClient({"url": sys.argv[1]})  # a cache would hide the look-up
                serializer = ProtobufSerializer(message, client, conf)
                values.append(serializer(message(**{nested.name.lower(): True}), SerializationContext(topic["name"], MessageField.VALUE)))
    return values


def main() -> None:
    client = sr.SchemaRegistryClient({"url": sys.argv[1]})
    topics = json.load(sys.stdin)
    for topic in topics:
        if sys.argv[2] == "write":
            topic["records"] = [write(client, topic, place) for place in (sr.prefix_schema_id_serializer, sr.header_schema_id_serializer)]
        elif sys.argv[2] in ("nested", "masked"):
            values = write_nested(topic) if sys.argv[2] == "nested" else write_masked(client, topic)
            topic["records"] = [{"value": b64encode(value).decode()} for value in values]
        else:
            topic["orders"] = [read(client, topic, record) for record in topic["records"]]
    print("result", json.dumps(topics))


if __name__ == "__main__":
    main()
