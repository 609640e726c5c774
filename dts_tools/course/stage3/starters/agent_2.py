"""A function for the agent of step 3.2. It shows a producer of kafka-python (https://kafka-python.readthedocs.io)."""

import json
import os
from typing import Any

from kafka import KafkaProducer

producer = KafkaProducer(bootstrap_servers=os.environ["DTS_KAFKA"])


def send(topic: str, message: dict[str, Any]) -> None:
    """Send a message, and wait until Kafka has stored it. Raises KafkaError."""
    # Without key=b"...", the producer chooses any partition of the topic.
    producer.send(topic, json.dumps(message).encode()).get(timeout=10)
