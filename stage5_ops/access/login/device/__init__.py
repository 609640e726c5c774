"""The device flow (RFC 8628), by which `dts login` gets a session without a browser of its own."""
