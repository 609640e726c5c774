"""How a further server joins with a token, and gets the keys and the shared settings."""
