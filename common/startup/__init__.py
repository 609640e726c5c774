"""Starts a process: reads its command line, opens its connections, and registers it."""
