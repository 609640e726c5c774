"""The implementations of Registry: ZooKeeper, leases in Redis, and memory. factory.py chooses one."""
