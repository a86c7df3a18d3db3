from pathlib import Path

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

lines = Path("librdkafka.properties").read_text().splitlines()
config = dict(line.split("=", 1) for line in lines if line and not line.startswith("#"))


def check_delivery(error: KafkaError | None, _: Message) -> None:
    if error:
        raise KafkaException(error)


producer = Producer({**config, "enable.idempotence": True, "partitioner": "murmur2_random"})
producer.produce("orders", key="ann", value="apples", on_delivery=check_delivery)
if producer.flush(60) > 0:
    raise TimeoutError("no broker has acknowledged the record")

config.pop("enable.idempotence", None)  # a consumer would warn about this key
consumer = Consumer({**config, "group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False})
try:
    consumer.subscribe(["orders"])
    record = consumer.poll(60)
    if record is not None:
        if record.error():
            raise KafkaException(record.error())
        print((record.key() or b"").decode(), "ordered", (record.value() or b"").decode())
        consumer.commit(message=record, asynchronous=False)
finally:
    consumer.close()
