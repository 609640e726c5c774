# ruff: noqa: INP001
"""The functions of count-primes.yaml. Each also gets the parameters of the job."""

from math import isqrt

BLOCK = 100


def count(item: str, **_job: object) -> int:
    """Count the primes in one block. The item is a line of the listing: "1" stands for the numbers 0 to 99."""
    end = int(item) * BLOCK
    numbers = range(max(2, end - BLOCK), end)
    return sum(all(number % divisor for divisor in range(2, isqrt(number) + 1)) for number in numbers)


def total(counts: list[int], blocks: int) -> dict[str, int]:
    """Add up the results of all blocks."""
    return {"below": blocks * BLOCK, "primes": sum(counts)}
