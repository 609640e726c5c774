"""Tasks with `onAgentLost: wait`, which keep running while their agent is unreachable."""
