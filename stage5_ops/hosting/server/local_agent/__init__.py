"""The agent on the server's own machine. A joined agent that reaches the API by a socket in the data directory."""
