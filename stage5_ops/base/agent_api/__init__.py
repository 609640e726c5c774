"""The messages that agents and the server exchange over HTTP; see docs/reference/agent-protocol.md."""
