"""What the server stores about joined agents that are alive."""
