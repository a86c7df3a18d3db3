"""The producer and consumer of librdkafka; tests/scale/programs.go describes its arguments and output."""
import os
import sys
import threading
from typing import NoReturn

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

servers, topics, per_topic, client_id, per_tick = sys.argv[1], sys.argv[2].split(","), int(sys.argv[3]), sys.argv[4], int(sys.argv[5])
partitions = [(topic, i) for topic in topics for i in range(per_topic)]
stopped = threading.Event()
output = threading.Lock()


def fail(reason: object) -> NoReturn:
    print(reason, file=sys.stderr, flush=True)
    os._exit(1)


def write(text: str) -> None:
    with output:
        sys.stdout.write(text)
        sys.stdout.flush()


def answered(err: KafkaError | None, _: Message) -> None:
    if err:
        fail(err)


def produce() -> None:
    producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True, "message.timeout.ms": 600000, "queue.buffering.max.messages": 0})
    n = 0
    while not stopped.wait(0.1):
        for _ in range(per_tick):
            topic, partition = partitions[n % len(partitions)]
            producer.produce(topic, f"{client_id} {n}", partition=partition, on_delivery=answered)
            n += 1
        producer.poll(0)
    producer.flush()
    write(f"sent {n}\n")


def consume() -> None:
    # The client names all partitions in each fetch, so a fetch for each record would use a whole core.
    consumer = Consumer({"bootstrap.servers": servers, "group.id": "unused", "enable.auto.commit": False, "auto.offset.reset": "error", "fetch.min.bytes": 1 << 20})
    consumer.assign([TopicPartition(topic, i, 0) for topic, i in partitions])
    numbers = {partition: i for i, partition in enumerate(partitions)}
    while True:
        lines = []
        for m in consumer.consume(10000, 0.1):
            if m.error():
                fail(m.error())
            lines.append(f"read {numbers[str(m.topic()), m.partition() or 0]} {(m.value() or b'').decode()}\n")
        write("".join(lines))


threading.excepthook = lambda args: fail(args.exc_value)
threading.Thread(target=produce, daemon=True).start()
threading.Thread(target=consume, daemon=True).start()
for _ in sys.stdin:
    stopped.set()
os._exit(0)
