"""Failing jobs: what each receiver knows about them, and when it gets another message. Begin with rule.py."""
