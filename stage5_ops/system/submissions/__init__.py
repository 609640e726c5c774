"""Group commit: single submissions that wait together share one RPC call, script and sync."""
