#!/bin/sh -e
echo ann:apples | kcat -F librdkafka.properties -P -t orders -K : -X enable.idempotence=true -X partitioner=murmur2_random
kcat -F librdkafka.properties -X auto.offset.reset=earliest -e -f '%k ordered %s\n' -G billing orders
