from pathlib import Path
from typing import Any

from kafka import KafkaConsumer, KafkaProducer  # type: ignore[import-untyped]

lines = Path("librdkafka.properties").read_text().splitlines()
file = dict(line.split("=", 1) for line in lines if line and not line.startswith("#"))
config: dict[str, Any] = {
    "bootstrap_servers": file["bootstrap.servers"].split(","),
    "security_protocol": file.get("security.protocol", "PLAINTEXT"),
    "ssl_cafile": file.get("ssl.ca.location"),
    "sasl_mechanism": file.get("sasl.mechanism"),
    "sasl_plain_username": file.get("sasl.username"),  # also for SCRAM
    "sasl_plain_password": file.get("sasl.password"),
}

producer = KafkaProducer(**config, acks="all", enable_idempotence=True)
producer.send("orders", key=b"ann", value=b"apples").get(timeout=60)
producer.close()

consumer = KafkaConsumer("orders", **config, group_id="billing", auto_offset_reset="earliest",
                         enable_auto_commit=False, isolation_level="read_committed")
try:
    record = next(consumer)
    print((record.key or b"").decode(), "ordered", (record.value or b"").decode())
    consumer.commit()
finally:
    consumer.close()
