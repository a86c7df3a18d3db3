"""usage: transactions.py confluent|aiokafka BOOTSTRAP TOPIC COUNT

Runs COUNT transactions of 3 records and aborts every third. The committed values are the numbers from 0 on.
"""
import asyncio
import sys

flavour, bootstrap, topic, count = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
numbers = iter(range(3 * count))


def values(commit):
    return [b"%d" % next(numbers) if commit else b"aborted" for _ in range(3)]


def confluent():
    from confluent_kafka import Producer
    p = Producer({"bootstrap.servers": bootstrap, "transactional.id": topic, "linger.ms": 0})
    p.init_transactions(120)
    for i in range(count):
        commit = i % 3 != 1
        p.begin_transaction()
        for v in values(commit):
            p.produce(topic, v)
        (p.commit_transaction if commit else p.abort_transaction)(120)


async def aiokafka():
    from aiokafka import AIOKafkaProducer
    async with AIOKafkaProducer(bootstrap_servers=bootstrap, transactional_id=topic) as p:
        for i in range(count):
            commit = i % 3 != 1
            await p.begin_transaction()
            for v in values(commit):
                await p.send_and_wait(topic, v)
            await (p.commit_transaction if commit else p.abort_transaction)()


confluent() if flavour == "confluent" else asyncio.run(aiokafka())
