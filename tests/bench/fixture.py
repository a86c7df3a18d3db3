"""usage: fixture.py NODES [BOOTSTRAP]

Prints the time until a new topic has acknowledged a record. Without BOOTSTRAP, it includes the start of a cluster.
"""

import sys
import time
from contextlib import ExitStack

from confluent_kafka import KafkaError, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from gregor_kafka import KafkaCluster


def first_record(nodes: int, brokers: str = "") -> None:
    began = time.perf_counter()
    with ExitStack() as stack:
        brokers = brokers or stack.enter_context(KafkaCluster(nodes)).bootstrap_servers
        # The clients would log the end of the cluster.
        admin = AdminClient({"bootstrap.servers": brokers, "log_level": 0})
        admin.create_topics([NewTopic("orders", 1, nodes)])["orders"].result()
        producer = Producer({"bootstrap.servers": brokers, "log_level": 0, "acks": "all"})
        errors: list[KafkaError | None] = []
        producer.produce("orders", b"book", on_delivery=lambda error, _: errors.append(error))
        producer.flush(60)
        if errors != [None]:
            sys.exit(f"the record was not acknowledged: {errors}")
        print(1000 * (time.perf_counter() - began))


if __name__ == "__main__":
    first_record(int(sys.argv[1]), *sys.argv[2:])
