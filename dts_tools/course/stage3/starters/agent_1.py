"""The start of an agent for step 3.1. It shows a consumer of kafka-python (https://kafka-python.readthedocs.io)."""

import json
import os

from kafka import KafkaConsumer, TopicPartition

me = os.environ["DTS_AGENT"]
# Without further options, a consumer begins where the topic ends when it is read for the first time.
orders = KafkaConsumer(bootstrap_servers=os.environ["DTS_KAFKA"])
orders.assign([TopicPartition(f"task-dispatch-topic.{me}", 0)])

while True:
    # Register here as in step 2.1, with your boot. The data of a node is bytes: zookeeper.create(path, data, ...).
    # `poll` returns after the timeout if there is no message.
    for records in orders.poll(timeout_ms=200).values():
        for record in records:
            order = json.loads(record.value)
            print("not run:", order["tasks"])
