"""Writes each line of input as a record, and reads the records in a group, with the file of gregor init."""

import os
import sys
from pathlib import Path
from threading import Thread

from confluent_kafka import Consumer, KafkaError, Message, Producer

TOPIC = "app-numbers"
lines = Path("librdkafka.properties").read_text().splitlines()
config = dict(line.split("=", 1) for line in lines if line and not line.startswith("#"))
producer = Producer({**config})
consumer = Consumer({**config, "group.id": TOPIC, "auto.offset.reset": "earliest"})


def report(event: bytes, record: Message) -> None:
    os.write(sys.stdout.fileno(), b"%s %s\n" % (event, (record.value() or b"").strip()))


def delivered(error: KafkaError | None, record: Message) -> None:
    report(b"failed" if error else b"acknowledged", record)


def write() -> None:
    for line in sys.stdin:
        producer.produce(TOPIC, key=line.strip(), value=line, on_delivery=delivered)


Thread(target=write, daemon=True).start()
consumer.subscribe([TOPIC])
while True:
    producer.poll(0)
    if (polled := consumer.poll(0.05)) is not None:
        report(b"error" if polled.error() else b"read", polled)
