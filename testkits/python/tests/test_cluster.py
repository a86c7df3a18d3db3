"""Tests the installed wheel. testkits/test runs them."""

import multiprocessing
import os
import shutil
import signal
import subprocess
import sys
import time
from datetime import timedelta
from pathlib import Path
from urllib.request import urlopen

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

import gregor_kafka
from gregor_kafka import CLIENTS, GregorError, KafkaCluster


def write(cluster, settings=()):
    """Return the offset of a new record."""
    offsets = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, **dict(settings)})
    producer.produce("orders", b"book", partition=0, on_delivery=lambda _, record: offsets.append(record.offset()))
    producer.flush(60)
    return offsets[0]


def until(holds):
    deadline = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.05)


@pytest.fixture
def fake_program(tmp_path, monkeypatch):
    def install(script):
        program = tmp_path / "fake"
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
        monkeypatch.setenv("GREGOR_BINARY", str(program))

    return install


@pytest.mark.gregor(topics=["orders"])
def test_leaders_move(kafka_cluster):
    old = kafka_cluster.leader("orders", 0)
    kafka_cluster.stop(old)
    new = kafka_cluster.leader("orders", 0)
    assert new != old
    kafka_cluster.restart(old)
    kafka_cluster.wait_in_sync()
    kafka_cluster.cut(new)
    until(lambda: kafka_cluster.leader("orders", 0) != new)


def test_lost_answer_and_retention(kafka_broker):
    kafka_broker.create_topic("orders", configs={"retention.ms": 3_600_000, "cleanup.policy": ["delete"]})
    kafka_broker.lose_answer()
    assert write(kafka_broker) == 1
    kafka_broker.advance_clock(timedelta(hours=2))
    with Consumer({"bootstrap.servers": kafka_broker.bootstrap_servers, "group.id": "g"}) as consumer:
        until(lambda: consumer.get_watermark_offsets(TopicPartition("orders", 0)) == (2, 2))


@pytest.mark.gregor(listen="localhost:0")
def test_slow_registry(kafka_broker):
    assert kafka_broker.bootstrap_servers.startswith("localhost:")
    subjects = kafka_broker.schema_registry_url + "/subjects"
    kafka_broker.slow(1, timedelta(hours=1), CLIENTS)
    with pytest.raises(OSError, match="timed out"):
        urlopen(subjects, timeout=0.2)
    kafka_broker.heal()
    with urlopen(subjects) as answer:
        assert answer.read().strip() == b"[]"


@pytest.mark.gregor(topics={"orders": 2}, tls=True, users={"alice": 'a "b":c'})
def test_login(kafka_broker):
    login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": 'a "b":c'}
    assert write(kafka_broker, {"security.protocol": "SASL_SSL", "ssl.ca.location": kafka_broker.ca_file, **login}) == 0


def test_errors_name_their_cause(kafka_broker, monkeypatch):
    with pytest.raises(GregorError, match="no node 2"):
        kafka_broker.kill(2)
    with pytest.raises(GregorError, match="misspelled"):
        KafkaCluster(properties={"misspelled": 1})
    with pytest.raises(TypeError, match="no unit"):
        kafka_broker.slow(1, 100)
    with pytest.raises(TypeError, match="mappings"):
        KafkaCluster(users=["alice:secret"])
    monkeypatch.setenv("GREGOR_BINARY", os.devnull)
    with pytest.raises(GregorError, match="Permission denied"):
        KafkaCluster()
    monkeypatch.delenv("GREGOR_BINARY")
    with monkeypatch.context() as patch:
        patch.setattr(sys, "platform", "win32")
        with pytest.raises(GregorError, match="no program for win32"):
            KafkaCluster()


def test_a_crash_shows_the_end_of_a_long_log(fake_program):
    fake_program("""echo '{"bootstrapServers":"","schemaRegistryUrl":""}'; read -r _; seq 100000 >&2; exit 3""")
    cluster = KafkaCluster()
    for call in (cluster.heal, cluster.heal, cluster.close):
        with pytest.raises(GregorError, match=r"(?s)status 3.*100000"):
            call()


def test_an_interrupted_request_does_not_shift_the_answers(fake_program):
    fake_program("""echo '{"bootstrapServers":"","schemaRegistryUrl":""}'
        read -r _; kill -USR1 $PPID; read -r _; echo '{"node":1}'; echo '{"node":2}'; read -r _""")
    signal.signal(signal.SIGUSR1, signal.default_int_handler)
    with KafkaCluster() as cluster:
        with pytest.raises(KeyboardInterrupt):
            cluster.leader("first", 0)
        assert cluster.leader("second", 0) == 2


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_close_deletes_the_data_while_a_fork_lives(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with KafkaCluster() as cluster, multiprocessing.get_context("fork").Pool(1):
        assert list(tmp_path.iterdir())
        cluster.close()
        assert not list(tmp_path.iterdir())
    with pytest.raises(GregorError, match="closed"):
        cluster.heal()


def test_a_copy_without_modes_starts(tmp_path):
    """The copy has the layout of pip install --target."""
    shutil.copytree(Path(gregor_kafka.__file__).parent, tmp_path / "gregor_kafka")
    (tmp_path / "bin").mkdir()
    program = shutil.copyfile(shutil.which("gregor"), tmp_path / "bin/gregor")
    subprocess.run([sys.executable, "-c", "import gregor_kafka as g; g.KafkaCluster()"], cwd=tmp_path, check=True)
    assert os.access(program, os.X_OK)


def test_a_failed_test_shows_the_log(tmp_path):
    (tmp_path / "test_it.py").write_text("def test_it(kafka_broker):\n    assert kafka_broker.leader('nothing', 0)")
    run = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "level=INFO" in run.stdout.partition("End of gregor's log (kafka_broker)")[2]
