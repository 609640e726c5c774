"""Join tokens, and the identities of the agents that have joined with them."""
