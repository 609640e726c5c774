"""The server's side of the agent protocol: leases, long polls, the start gate and reports over HTTP."""
