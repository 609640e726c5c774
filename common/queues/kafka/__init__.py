"""The queue on a Kafka topic, the bus on such topics, and its traffic seen from outside."""
