"""The messages that agents and the server exchange over HTTP; see docs/agent-protocol.md. Internal."""
