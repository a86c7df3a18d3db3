"""The producers of librdkafka; tests/faults/processes/programs.go describes the arguments and the output."""

import faulthandler
import os
import random
import sys
import threading
import time
import traceback
from collections.abc import Callable
from functools import partial

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)

SEED, RATE, PARTITIONS = (int(argument) for argument in sys.argv[1:4])
SETTINGS = dict(argument.split("=", 1) for argument in sys.argv[6:])
TOPIC, TXN_TOPIC = "chaos", "chaos-txn"
FAILED, NO_OFFSET = -1, -2
# Timeouts in seconds, after which a call is repeated. An abort purges the queued records once, and waits for the others. If
# one of those then needs a retry, librdkafka neither sends nor purges it until the next call.
CALL_TIMEOUT, OFFSETS_TIMEOUT, ABORT_TIMEOUT = 30, 4, 1

ended = threading.Event()
printing = threading.Lock()


def micros() -> int:
    return time.time_ns() // 1000


def report(*fields: object) -> None:
    with printing:
        print(" ".join(map(str, fields)).replace("\n", " "), flush=True)


def log(producer_id: int, text: object) -> None:
    sys.stderr.write(f"{time.time():.3f} producer {producer_id}: {text}\n")


def payload(producer_id: int, n: int) -> str:
    return f"{producer_id}/{n}/{'x' * 80}"


def repeat(producer_id: int, call: Callable[[float], None], timeout: float = CALL_TIMEOUT) -> None:
    """Makes a call of the transactional API until it succeeds, or fails with an error that is not retriable."""
    while True:
        try:
            call(timeout)
            return
        except KafkaException as e:
            if not e.args[0].retriable():
                raise
            log(producer_id, f"repeating a call: {e}")


class KnownLimit(Exception):
    """The producer is given up for a reason that the manual names, and that no broker can prevent."""


class Idempotent:
    """Sends records at a fixed rate, without waiting for their answers."""

    def __init__(self, producer_id: int) -> None:
        self.id = producer_id
        self.n = 0
        self.unanswered: dict[int, int] = {}  # the time of each send

    def session(self) -> None:
        producer = Producer({**SETTINGS, "client.id": f"chaos-{self.id}", "enable.idempotence": True, "compression.type": "zstd"})
        try:
            while not ended.is_set():
                for _ in range(3):  # the pauses exceed linger.ms, so a partition has several batches in flight
                    self.send(producer)
                    time.sleep(0.007)
                self.serve(producer, 3 / RATE - 0.021)
            producer.flush()
        finally:
            for n in list(self.unanswered):
                self.answer(n, FAILED)

    def serve(self, producer: Producer, seconds: float) -> None:
        until = time.monotonic() + seconds
        producer.poll(0)
        while (left := until - time.monotonic()) > 0.001:
            producer.poll(left)

    def send(self, producer: Producer) -> None:
        self.n += 1
        n, now = self.n, micros()
        self.unanswered[n] = now
        producer.produce(TOPIC, payload(self.id, n), partition=self.partition(n), timestamp=now // 1000, on_delivery=partial(self.delivered, n))

    def partition(self, n: int) -> int:
        return (n - 1) // 3 % PARTITIONS

    def delivered(self, n: int, error: KafkaError | None, message: Message) -> None:
        offset = message.offset()
        if error:
            report("failed", self.id, f"record {n}: {error}")
            self.answer(n, FAILED)
        else:
            self.answer(n, NO_OFFSET if offset is None or offset < 0 else offset)

    def answer(self, n: int, offset: int) -> None:
        if n in self.unanswered:
            report("send", self.id, self.partition(n), n, self.unanswered.pop(n), micros(), offset)


class Transactional:
    """Runs one transaction after another, and aborts some of them while their records have no answer."""

    def __init__(self, producer_id: int) -> None:
        self.id = producer_id
        self.name = f"chaos-{producer_id}"
        self.random = random.Random(SEED + producer_id)
        self.n = 1  # of the next record
        self.unanswered = 0
        self.offset = -1  # that the current transaction has sent
        member = Consumer({"group.id": self.name, "log_level": 0})
        self.group = member.consumer_group_metadata()
        member.close()

    def session(self) -> None:
        producer = Producer({**SETTINGS, "client.id": self.name, "transactional.id": self.name})
        repeat(self.id, producer.init_transactions)
        while not ended.is_set():
            self.transaction(producer)
            if self.random.random() < 0.6:  # the other transactions follow at once
                time.sleep(self.random.uniform(0.1, 0.5))

    def transaction(self, producer: Producer) -> None:
        first, begin, outcome, open_writes = self.n, micros(), "aborted", 0
        self.unanswered, self.offset = 0, -1
        producer.begin_transaction()
        try:
            try:
                if self.work(producer):
                    outcome = "unknown"
                    repeat(self.id, producer.commit_transaction)
                    outcome = "committed"
                    return
            except KafkaException as e:
                log(self.id, f"the transaction of record {first}: {e}")
                # produce() reports only a wrong state if the transaction has failed. The abort tells whether that is fatal.
                if not e.args[0].txn_requires_abort() and e.args[0].code() != KafkaError._STATE:
                    raise
            producer.poll(0)
            open_writes = self.unanswered
            self.abort(producer)
            outcome = "aborted"
        finally:
            report("txn", self.id, first, self.n - first, begin, micros(), outcome, open_writes, self.offset)

    def work(self, producer: Producer) -> bool:
        """Sends the records and offsets of a transaction, and returns whether to commit it."""
        first = self.n
        for wave in range(self.random.choice([1, 1, 1, 2, 3])):
            time.sleep(0.007 if wave else 0)
            for partition in self.random.sample(range(PARTITIONS), self.random.randint(2, PARTITIONS)):
                self.n += 1
                producer.produce(TXN_TOPIC, payload(self.id, self.n - 1), partition=partition, on_delivery=self.delivered)
                self.unanswered += 1
        if self.random.random() < 0.2:
            self.offset = first
            repeat(self.id, partial(self.send_offsets, producer), OFFSETS_TIMEOUT)
        habit = self.random.random()
        if habit < 0.2:  # the application fails in the middle of its work
            time.sleep(self.random.uniform(0, 0.015))
            return False
        if habit < 0.4:  # the application leaves the waiting to the commit
            return True
        # The application has a deadline, so under a fault it aborts while batches wait for their retry.
        deadline = time.monotonic() + self.random.uniform(0.2, 1)
        while self.unanswered > 0 and (left := deadline - time.monotonic()) > 0:
            producer.poll(left)
        return self.unanswered == 0

    def send_offsets(self, producer: Producer, timeout: float) -> None:
        """Raises KnownLimit if the call ignores its timeout.

        librdkafka 2.16 may wait for a cached coordinator that it has dropped, because the broker was absent from the metadata.
        It also stops looking for a coordinator after three refusals. It goes on only when one of its connections changes.
        """
        errors: list[KafkaException] = []
        offsets = [TopicPartition(TOPIC, 0, self.offset)]

        def call() -> None:
            try:
                producer.send_offsets_to_transaction(offsets, self.group, timeout)
            except KafkaException as e:
                errors.append(e)

        thread = threading.Thread(target=call, daemon=True)
        thread.start()
        thread.join(timeout + 2)
        if thread.is_alive():
            raise KnownLimit
        if errors:
            raise errors[0]

    def delivered(self, error: KafkaError | None, _: Message) -> None:
        self.unanswered -= 1

    def abort(self, producer: Producer) -> None:
        while True:
            try:
                repeat(self.id, producer.abort_transaction, ABORT_TIMEOUT)
                return
            except KafkaException as e:
                log(self.id, f"abort: {e}")
                if e.args[0].code() == KafkaError.INVALID_TXN_STATE and e.args[0].fatal():  # the transaction never began
                    raise KnownLimit from e
                if not e.args[0].txn_requires_abort():
                    raise
                time.sleep(0.1)


def run(client: Idempotent | Transactional) -> None:
    """Runs a client, and replaces its producer after each error from which the producer cannot recover."""
    while not ended.is_set():
        try:
            client.session()
        except KnownLimit:
            report("replaced", client.id)
        except KafkaException as e:
            report("fatal", client.id, e)
            time.sleep(1)


def crash(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main() -> None:
    threading.excepthook = crash
    clients: list[Idempotent | Transactional] = [Idempotent(int(i)) for i in sys.argv[4].split(",")]
    clients += [Transactional(int(i)) for i in sys.argv[5].split(",")]
    threads = [threading.Thread(target=run, args=[client], daemon=True) for client in clients]
    for thread in threads:
        thread.start()
    sys.stdin.read()
    ended.set()
    faulthandler.dump_traceback_later(60)  # shows the call in which a producer hangs
    for thread in threads:
        thread.join()
    report("end")


main()
