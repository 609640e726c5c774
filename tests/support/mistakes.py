"""Stores definitions with mistakes that are refused today, to test that they still open and run."""

from contextlib import AbstractContextManager
from unittest.mock import patch


def by_older_release() -> AbstractContextManager[object]:
    """Within this block, services in this process take each mistake for advice, and so store it."""
    return patch("common.features.admission.refusal.Advice", object)
