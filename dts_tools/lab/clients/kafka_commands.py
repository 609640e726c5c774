"""Command lines for Kafka's console tools, as dts prints them."""

BROKERS = "$DTS_KAFKA"
QUIET_MS = 5000
"""A consumer ends when no message arrives for this long. The time includes joining its group."""


def consume(topic: str, brokers: str = BROKERS) -> str:
    """Return a command that prints the messages of a topic and ends. Without --group, it commits no offset."""
    source = f"--bootstrap-server {brokers} --topic {topic}"
    return f"kafka-console-consumer.sh {source} --from-beginning --timeout-ms {QUIET_MS}"


def consume_next(topic: str, brokers: str = BROKERS) -> str:
    """Like `consume`, for a topic that is never quiet: the command prints the next three messages."""
    source = f"--bootstrap-server {brokers} --topic {topic}"
    return f"kafka-console-consumer.sh {source} --max-messages 3 --timeout-ms {3 * QUIET_MS}"


def produce(topic: str, brokers: str = BROKERS) -> str:
    """Return a command that sends each line of its input to a topic."""
    return f"kafka-console-producer.sh --bootstrap-server {brokers} --topic {topic}"
