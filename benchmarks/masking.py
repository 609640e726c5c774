"""How fast an agent masks secrets in output, and what masking costs a task that prints little.

All figures are by processor time.

python -m benchmarks.masking [--megabytes 200] [--secrets 20]
"""

import argparse
import random
import string
import time
from base64 import b64encode

import click

from stage5_ops.access.secrets.forms import printed_forms
from stage5_ops.agents.secrets.output import MaskedOutput

WRITE = 65_536
"""What an agent reads from a busy task at once."""
SAMPLE = 64 * WRITE


class Discard:
    def write(self, data: bytes) -> None:
        pass


def make_secrets(chance: random.Random, count: int) -> list[str]:
    """Return passwords, tokens and URLs, and one private key."""

    def word(alphabet: str, length: int) -> str:
        return "".join(chance.choices(alphabet, k=length))

    plain = string.ascii_letters + string.digits
    kinds = [
        lambda: word(plain + string.punctuation, 16),
        lambda: f"ghp_{word(plain, 36)}",
        lambda: f"postgres://reports:{word(plain, 20)}@db.example.com/sales",
    ]
    lines = [b64encode(chance.randbytes(48)).decode() for _ in range(26)]
    key = "\n".join(["-----BEGIN PRIVATE KEY-----", *lines, "-----END PRIVATE KEY-----", ""])
    return [key, *(kinds[number % len(kinds)]() for number in range(count - 1))]


def make_log(chance: random.Random, leaked: list[str]) -> bytes:
    """Return lines of a log. One in a hundred has one of the `leaked` values."""
    lines, size = [], 0
    while size < SAMPLE:
        end = chance.choice(leaked) if leaked and len(lines) % 100 == 0 else chance.randbytes(8).hex()
        lines.append(f"2027-01-03T02:30:{size % 60:02}Z INFO copied {size} rows from postgres://db/sales id={end}\n")
        size += len(lines[-1])
    return "".join(lines).encode()[:SAMPLE]


def megabytes_per_second(secrets: list[str], sample: bytes, megabytes: int) -> float:
    writes = [sample[at : at + WRITE] for at in range(0, SAMPLE, WRITE)] * max(1, megabytes * 10**6 // SAMPLE)
    begun = time.process_time()
    output = MaskedOutput(Discard(), printed_forms(secrets))
    for data in writes:
        output.write(data)
    output.flush()
    return len(writes) * WRITE / 1e6 / (time.process_time() - begun)


def milliseconds_per_task(secrets: list[str], tasks: int = 50) -> float:
    begun = time.process_time()
    for _ in range(tasks):
        output = MaskedOutput(Discard(), printed_forms(secrets))
        output.write(b"done\n")
        output.flush()
    return 1000 * (time.process_time() - begun) / tasks


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=200)
    parser.add_argument("--secrets", type=int, default=20)
    options, chance = parser.parse_args(), random.Random(1)
    secrets = make_secrets(chance, options.secrets)
    samples = {
        "text log": make_log(chance, []),
        "text log, a secret in 1 % of lines": make_log(chance, secrets[1:]),
        "random bytes": chance.randbytes(SAMPLE),
    }
    for name, sample in samples.items():
        click.echo(f"{name:40}{megabytes_per_second(secrets, sample, options.megabytes):8.0f} MB/s")
    wordy = megabytes_per_second([*secrets, "postgres-Xk3!pw27"], samples["text log"], options.megabytes)
    click.echo(f"{'text log, a word of a secret in each line':42}{wordy:6.0f} MB/s")
    for some in (secrets[-1:], secrets):
        click.echo(f"{f'a task with one line, secrets: {len(some)}':40}{milliseconds_per_task(some):8.2f} ms")


if __name__ == "__main__":
    main()
