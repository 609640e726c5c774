"""Connections to Redis and Kafka, with TLS. Each adapter translates the errors of its library."""
