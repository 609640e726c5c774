"""Untrusted tasks: an agent refuses them, or runs them in a sandbox of bubblewrap (docs/sandbox.md)."""
