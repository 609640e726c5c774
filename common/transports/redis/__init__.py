"""The clients of Redis, also with Sentinels and replicas."""
