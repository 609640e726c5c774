"""The start of an agent for step 3.1. It shows a consumer of kafka-python (https://kafka-python.readthedocs.io)."""

import json
import os

from kafka import KafkaConsumer, TopicPartition

agent_id = os.environ["DTS_AGENT"]
# Without further options, a consumer begins where the topic ends when it is read for the first time.
consumer = KafkaConsumer(bootstrap_servers=os.environ["DTS_KAFKA"])
consumer.assign([TopicPartition(f"task-dispatch-topic.{agent_id}", 0)])

while True:
    # Register here as in step 2.1, with your boot. The data of a node is bytes: zookeeper.create(path, data, ...).
    # `poll` returns after the timeout if there is no message.
    for records in consumer.poll(timeout_ms=200).values():
        for record in records:
            dispatch = json.loads(record.value)
            print("not run:", dispatch["tasks"])
