"""The connection to Redis, which the store, the queues and the registry share; also with Sentinels and replicas."""
