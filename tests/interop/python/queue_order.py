"""usage: queue_order.py BOOTSTRAP TOPIC

Does the same as QueueOrder.java and the command queueorder. docs/guide/queues.md begins with the function work.
"""

import os
import signal
import sys
import threading
import time

from confluent_kafka import AcknowledgeType, Message, ShareConsumer


def process(job: Message) -> bool:
    """Prints the job, and does what the end of its value says: see guideRun in queues_guide.go."""
    key, value = (job.key() or b"").decode(), (job.value() or b"").decode()
    sys.stdout.write(f"{key} {value} {time.time_ns() // 1_000_000}\n")
    sys.stdout.flush()
    while value.endswith("long") and not os.path.exists("open"):
        time.sleep(0.01)
    if value.endswith("bad"):
        return os.path.exists("open")
    return not value.endswith("once") or job.delivery_count() != 1


# guide: begin
def work(brokers: str, group: str, topic: str) -> None:
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    with ShareConsumer({"bootstrap.servers": brokers, "group.id": group,
                        "share.acknowledgement.mode": "explicit", "max.poll.records": 10}) as jobs:
        jobs.subscribe([topic])
        while not stop.is_set():
            for job in jobs.poll(1):
                if job.error():
                    sys.exit(str(job.error()))
                elif process(job):
                    jobs.acknowledge(job, AcknowledgeType.ACCEPT)
                else:
                    jobs.acknowledge(job, AcknowledgeType.RELEASE)  # it comes again; REJECT would give it up
# guide: end


if __name__ == "__main__":
    work(sys.argv[1], sys.argv[2], sys.argv[2])
