"""A server as a member of a cluster: its replicated Valkey, and its Sentinel."""
