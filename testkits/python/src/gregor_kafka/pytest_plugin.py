"""The fixtures. pytest loads this module by its entry point."""

from collections.abc import Generator, Iterator
from typing import Any

import pytest

from ._cluster import KafkaCluster


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "gregor(**options): KafkaCluster's arguments for kafka_broker and kafka_cluster")


def _start(request: pytest.FixtureRequest, nodes: int) -> KafkaCluster:
    options: dict[str, Any] = {"nodes": nodes}
    for marker in reversed(list(request.node.iter_markers("gregor"))):  # the closest marker wins
        if marker.args:
            raise TypeError("name the arguments of the marker, as in @pytest.mark.gregor(nodes=3)")
        options.update(marker.kwargs)
    return KafkaCluster(**options)


@pytest.fixture
def kafka_broker(request: pytest.FixtureRequest) -> Iterator[KafkaCluster]:
    """A new Kafka cluster of one node. ``@pytest.mark.gregor(...)`` sets its options."""
    with _start(request, nodes=1) as cluster:
        yield cluster


@pytest.fixture
def kafka_cluster(request: pytest.FixtureRequest) -> Iterator[KafkaCluster]:
    """A new Kafka cluster of three nodes. ``@pytest.mark.gregor(...)`` sets its options."""
    with _start(request, nodes=3) as cluster:
        yield cluster


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any]:
    """Add the log of each cluster among its fixtures to the report of a failed test."""
    report = (yield).get_result()
    if report.failed:
        for name, value in (getattr(item, "funcargs", None) or {}).items():
            if isinstance(value, KafkaCluster):
                report.sections.append((f"End of gregor's log ({name})", value.log))
