"""How schedulers see joined agents: by their leases alone, with wake-ups in place of control messages."""
