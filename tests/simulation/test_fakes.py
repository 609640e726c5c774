"""The simulation replaces classes of the agent by fakes, which no type checker compares with them."""

import inspect

from dts_simulation import fakes


def test_each_method_of_a_fake_has_the_name_that_dts_calls() -> None:
    """If this fails: you have renamed a method. Rename it in dts_simulation/fakes.py too."""
    replaced = fakes.replacements(lambda: None).items()
    pairs = [(real, fake) for real, fake in replaced if inspect.isclass(fake) and fake.__module__ == fakes.__name__]
    assert pairs
    for real, fake in pairs:
        for name in dict(inspect.getmembers(fake, inspect.isfunction)).keys() - {"__annotate__", "__annotate_func__"}:
            # An old name still leads to the method, but that has another name.
            assert getattr(real, name).__name__ == name
