"""usage: queue_order.py BOOTSTRAP TOPIC

Does the same as QueueOrder.java. docs/guide/queues.md begins with the function work.
"""

import sys
import time

from confluent_kafka import AcknowledgeType, Message, ShareConsumer


def process(job: Message) -> bool:
    key, value = (job.key() or b"").decode(), (job.value() or b"").decode()
    done = value != "2" or job.delivery_count() != 1
    sys.stdout.write(f"{key} {value} {'ACCEPT' if done else 'RELEASE'} {time.time_ns() // 1_000_000}\n")
    sys.stdout.flush()
    return done


# guide: begin
def work(brokers: str, group: str, topic: str) -> None:
    jobs = ShareConsumer({"bootstrap.servers": brokers, "group.id": group,
                          "share.acknowledgement.mode": "explicit", "max.poll.records": 10})
    jobs.subscribe([topic])
    while True:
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
