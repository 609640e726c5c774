"""The implementations of Queue and Bus: Redis lists, Kafka topics, and memory. factory.py chooses one."""
