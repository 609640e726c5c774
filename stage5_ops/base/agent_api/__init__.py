"""The messages that agents and the server exchange over HTTP; see stage5_ops/agents/gateway/README.md."""
