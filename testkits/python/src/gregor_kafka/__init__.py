"""A real Kafka cluster for tests. With pytest, use the fixtures ``kafka_broker`` and ``kafka_cluster``."""

from ._cluster import CLIENTS, KafkaCluster
from ._process import GregorError

__all__ = ["CLIENTS", "GregorError", "KafkaCluster"]
