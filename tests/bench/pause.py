"""usage: pause.py FILE TOPIC PARTITIONS GROUP

Writes to each partition ten times per second, and reads and commits in a group.
Prints "written PARTITION" and "read PARTITION" for each record.
"""

import os
import sys
import time
from pathlib import Path
from threading import Thread

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

lines = Path(sys.argv[1]).read_text().splitlines()
config = dict(line.split("=", 1) for line in lines if line and not line.startswith("#"))
topic, partitions, group = sys.argv[2], int(sys.argv[3]), sys.argv[4]


def say(event: str, error: KafkaError | None, record: Message) -> None:
    line = f"{error}\n" if error else f"{event} {record.partition()}\n"
    os.write(sys.stdout.fileno(), line.encode())  # one write, because two threads print


def write() -> None:
    producer = Producer({**config})
    while True:
        for partition in range(partitions):
            producer.produce(topic, b"x", partition=partition, on_delivery=lambda e, r: say("written", e, r))
        time.sleep(0.1)
        producer.poll(0)


def read() -> None:
    consumer = Consumer({**config, "group.id": group, "enable.auto.commit": False})
    consumer.subscribe([topic])
    while True:
        records = consumer.consume(500, 0.1)
        for record in records:
            say("read", record.error(), record)
        try:
            if records:
                consumer.commit(asynchronous=False)
        except KafkaException as error:  # the next commit replaces this one
            print(error, file=sys.stderr)


Thread(target=write, daemon=True).start()
read()
