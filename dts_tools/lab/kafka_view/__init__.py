"""Reads the offsets and the last messages of the topics in Kafka, and changes nothing there."""
