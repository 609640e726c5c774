"""Queues and the message bus: on Redis lists, on Kafka topics, or in memory."""
