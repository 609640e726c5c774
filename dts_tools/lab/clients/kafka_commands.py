"""Command lines for Kafka's console tools, as dts prints them."""

BROKERS = "$DTS_KAFKA"
QUIET_MS = 30_000
"""A consumer ends when no message arrives for this long.

The time includes joining its group, which can take more than 15 seconds on a busy machine.
"""


def consume(topic: str, brokers: str = BROKERS) -> str:
    """Return a command that prints the messages of a topic and ends. Without --group, it commits no offset."""
    source = f"--bootstrap-server {brokers} --topic {topic}"
    return f"kafka-console-consumer.sh {source} --from-beginning --timeout-ms {QUIET_MS}"


def consume_next(topic: str, brokers: str = BROKERS) -> str:
    """Return a command that prints the next three messages of a topic that has one partition and is never quiet.

    A consumer that is given its partition does not have to join a group first.
    """
    source = f"--bootstrap-server {brokers} --topic {topic} --partition 0"
    return f"kafka-console-consumer.sh {source} --max-messages 3 --timeout-ms {2 * QUIET_MS}"


def produce(topic: str, brokers: str = BROKERS) -> str:
    """Return a command that sends each line of its input to a topic."""
    return f"kafka-console-producer.sh --bootstrap-server {brokers} --topic {topic}"
