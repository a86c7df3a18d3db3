from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import TYPE_CHECKING, Final

from ._process import Process

if TYPE_CHECKING:
    from typing import Self

CLIENTS: Final = 0
"""The peer that stands for all clients in ``cut`` and ``slow``."""


class KafkaCluster:
    """A running cluster with temporary data on free ports. Use it in a ``with`` statement, or call ``close``.

    Nodes are numbered from 1. Threads may share a cluster. All methods raise ``GregorError``.

    Args:
        nodes: The number of nodes. Topics have up to three replicas.
        topics: The names of topics to create, or a mapping from names to numbers of partitions.
        users: Names and passwords for SCRAM-SHA-256 and SCRAM-SHA-512. All clients must then log in.
        tls: Whether the brokers and the schema registry use TLS.
        properties: Kafka's server properties, for all nodes.
        listen: A fixed address for node 1, such as ``localhost:9092``. The others get the next ports.
    """

    bootstrap_servers: str
    """The brokers as ``host:port``, with commas, in the order of the nodes."""
    schema_registry_url: str
    """The schema registry, which a healthy node serves."""
    ca_file: str | None
    """With TLS, the PEM file that clients must trust."""

    def __init__(
        self,
        nodes: int = 1,
        *,
        topics: Mapping[str, int] | Iterable[str] = (),
        users: Mapping[str, str] | None = None,
        tls: bool = False,
        properties: Mapping[str, object] | None = None,
        listen: str = "",
    ) -> None:
        if isinstance(topics, str):
            topics = [topics]
        elif isinstance(topics, Mapping):
            topics = [f"{name}:{partitions}" for name, partitions in topics.items()]
        flags = [f"--nodes={nodes}", f"--tls={tls}", f"--listen={listen}", "--log-level=info"]
        flags += [f"--topic={topic}" for topic in topics]
        flags += [f"--user={name}:{password}" for name, password in _strings(users).items()]
        flags += [f"--override={key}={value}" for key, value in _strings(properties).items()]
        self._process = Process(flags)
        self.bootstrap_servers = self._process.addresses["bootstrapServers"]
        self.schema_registry_url = self._process.addresses["schemaRegistryUrl"]
        self.ca_file = self._process.addresses.get("caFile")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<KafkaCluster at {self.bootstrap_servers}>"

    def close(self) -> None:
        """End the cluster and delete its data. The first call raises if the process had failed."""
        self._process.close()

    @property
    def log(self) -> str:
        """The last lines of the nodes' log."""
        return self._process.log

    def create_topic(
        self,
        topic: str,
        partitions: int | None = None,
        *,
        replicas: int | None = None,
        configs: Mapping[str, object] | None = None,
    ) -> None:
        """Create a topic, and wait until all running nodes know its leaders."""
        self._process.request(
            "createTopic", topic=topic, partitions=partitions, replicas=replicas, configs=_strings(configs)
        )

    def leader(self, topic: str, partition: int) -> int:
        """Return the node that leads a partition. After ``kill``, wait for the election."""
        return int(self._process.request("leader", topic=topic, partition=partition)["node"])

    def stop(self, node: int) -> None:
        """Shut a node down cleanly."""
        self._process.request("stop", node=node)

    def kill(self, node: int) -> None:
        """Crash a node, as SIGKILL does."""
        self._process.request("kill", node=node)

    def restart(self, node: int) -> None:
        """Start a node with its data and address. A running node is stopped first."""
        self._process.request("restart", node=node)

    def cut(self, node: int, peer: int | None = None) -> None:
        """Silently stop the traffic between a node and another node, ``CLIENTS``, or by default all of them."""
        self._process.request("cut", node=node, peer=peer)

    def slow(self, node: int, delay: timedelta, peer: int | None = None) -> None:
        """Delay each direction of the links that ``cut`` would stop."""
        self._process.request("slow", node=node, ms=_milliseconds(delay), peer=peer)

    def lose_answer(self) -> None:
        """Carry out the next write, but close its connection instead of answering. This does not work with TLS."""
        self._process.request("loseAnswer")

    def heal(self) -> None:
        """Undo ``cut``, ``slow`` and ``lose_answer``."""
        self._process.request("heal")

    def wait_in_sync(self) -> None:
        """Wait up to a minute until all replicas on running nodes are in sync."""
        self._process.request("waitInSync")

    def advance_clock(self, by: timedelta) -> None:
        """Move the nodes' clock for retention and expiry forward."""
        self._process.request("advanceClock", ms=_milliseconds(by))


def _milliseconds(time: timedelta) -> int:
    if not isinstance(time, timedelta):
        raise TypeError(f"{time!r} has no unit: write timedelta(milliseconds=...) or timedelta(seconds=...)")
    return round(time / timedelta(milliseconds=1))


def _strings(settings: Mapping[str, object] | None) -> dict[str, str]:
    if settings is not None and not isinstance(settings, Mapping):
        raise TypeError("users, properties and configs must be mappings, such as {'alice': 'secret'}")
    return {key: _string(value) for key, value in (settings or {}).items()}


def _string(value: object) -> str:
    if isinstance(value, (list, tuple, set)):
        return ",".join(map(_string, value))
    return str(value).lower() if isinstance(value, bool) else str(value)
