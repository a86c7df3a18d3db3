"""usage: share_consumer.py BOOTSTRAP TOPIC GROUP COUNT

Reads COUNT records as a member of a share group. It releases every fifth record once, rejects every seventh, and
accepts the others. It prints the numbers of accepted, released and rejected records.
"""
import sys
import time

from confluent_kafka import AcknowledgeType, ShareConsumer

bootstrap, topic, group, count = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
accepted, released, rejected = set(), set(), set()
end = time.monotonic() + 80
with ShareConsumer({"bootstrap.servers": bootstrap, "group.id": group, "share.acknowledgement.mode": "explicit"}) as consumer:
    consumer.subscribe([topic])
    while len(accepted) + len(rejected) < count and time.monotonic() < end:
        for message in consumer.poll(1):
            if message.error():
                sys.exit(str(message.error()))
            offset = message.offset()
            if offset in accepted or offset in rejected:
                sys.exit(f"offset {offset} was delivered again after its last acknowledgement")
            if offset % 5 == 0 and offset not in released:
                kind, done = AcknowledgeType.RELEASE, released
            elif offset % 7 == 0:
                kind, done = AcknowledgeType.REJECT, rejected
            else:
                kind, done = AcknowledgeType.ACCEPT, accepted
            consumer.acknowledge(message, kind)
            done.add(offset)
        for partition, error in consumer.commit_sync(30).items():
            if error:
                sys.exit(f"{partition}: {error}")
print(f"accepted={len(accepted)} released={len(released)} rejected={len(rejected)}")
