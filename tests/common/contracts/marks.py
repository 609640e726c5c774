"""Gives our marks to the tests of a contract, which has none, because other projects don't know them."""

from collections.abc import Callable

import pytest


def mark(decorator: pytest.MarkDecorator, *beginnings: str) -> Callable[[type], type]:
    def decorate(contract: type) -> type:
        for beginning in beginnings:
            (name,) = [name for name in dir(contract) if name.startswith(f"test_{beginning}")]
            decorator(getattr(contract, name))
        return contract

    return decorate
