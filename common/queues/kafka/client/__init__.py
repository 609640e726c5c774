"""The clients of Kafka, and the settings of its topics."""
