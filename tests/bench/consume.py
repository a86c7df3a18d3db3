"""usage: consume.py BOOTSTRAP TOPIC BYTES

Reads all partitions of a topic from their start, until the values have that many bytes.
"""

import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition


def consume(brokers: str, topic: str, left: int) -> None:
    # By default a full queue stops fetching for a second, and the server's idle time would count.
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": topic, "enable.auto.commit": False,
                         "fetch.queue.backoff.ms": 10})
    partitions = consumer.list_topics(topic).topics[topic].partitions
    consumer.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in partitions])
    while left > 0:
        for record in consumer.consume(1000, 0.01):
            if record.error():
                sys.exit(str(record.error()))
            left -= len(record)
    consumer.close()


if __name__ == "__main__":
    consume(sys.argv[1], sys.argv[2], int(sys.argv[3]))
