"""Checks the terms that several candidates have recorded."""

from itertools import pairwise

from dts_tools.testing.contracts.observers import TermRecorder


def led_one_after_the_other(*everybody: TermRecorder) -> bool:
    """Return whether the epochs increased and no term was used after the next one began. All terms must have ended."""
    terms = sorted(
        (began, epoch, acted)
        for leading in everybody
        for began, epoch, acted in zip(leading.began, leading.epochs, leading.acted, strict=True)
    )
    return all(
        epoch < next_epoch and acted <= next_began for (_, epoch, acted), (next_began, next_epoch, _) in pairwise(terms)
    )
