"""A fleet of direct agents, on Redis, ZooKeeper and Kafka."""
