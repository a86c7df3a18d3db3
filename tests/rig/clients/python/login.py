"""usage: login.py aiokafka|confluent BOOTSTRAP TOPIC MECHANISM USER PASSWORD CA
CA is a file with the certificate of the authority, or empty for a connection without TLS. With OAUTHBEARER the password is the token. Logs in and produces one record. Prints "ok", or "refused" if the broker refuses the login."""
import asyncio
import ssl
import sys
import time

client, bootstrap, topic, mechanism, user, password, ca = sys.argv[1:]
protocol = "SASL_SSL" if ca else "SASL_PLAINTEXT"


async def aiokafka():
    from aiokafka import AIOKafkaProducer
    from aiokafka.abc import AbstractTokenProvider
    from aiokafka.errors import AuthenticationFailedError, KafkaConnectionError

    class Token(AbstractTokenProvider):
        async def token(self):
            return password

    oauth = mechanism == "OAUTHBEARER"
    producer = AIOKafkaProducer(bootstrap_servers=bootstrap, security_protocol=protocol, ssl_context=ssl.create_default_context(cafile=ca) if ca else None, sasl_mechanism=mechanism,
                                sasl_plain_username=None if oauth else user, sasl_plain_password=None if oauth else password,
                                sasl_oauth_token_provider=Token() if oauth else None)
    try:
        await producer.start()
        await producer.send_and_wait(topic, b"x")
        return "ok"
    except (AuthenticationFailedError, KafkaConnectionError):
        return "refused"
    finally:
        await producer.stop()


def confluent():
    from confluent_kafka import KafkaError, Producer

    errors, delivered = [], []
    producer = Producer({"bootstrap.servers": bootstrap, "security.protocol": protocol, **({"ssl.ca.location": ca} if ca else {}), "sasl.mechanism": mechanism,
                         **({"oauth_cb": lambda _: (password, time.time() + 600)} if mechanism == "OAUTHBEARER"
                            else {"sasl.username": user, "sasl.password": password}), "error_cb": errors.append})
    producer.produce(topic, b"x", on_delivery=lambda err, _: delivered.append(err))
    for _ in range(1800):
        producer.poll(0.1)
        if delivered or any(e.code() == KafkaError._AUTHENTICATION for e in errors):
            break
    producer.purge()
    return "ok" if delivered == [None] else "refused"


print(asyncio.run(aiokafka()) if client == "aiokafka" else confluent())
