"""A start or a plain run costs more only if somebody has decided so."""

from pathlib import Path

import pytest

from benchmarks.counts.measuring import RENEW, exact, measure, read_committed


@pytest.mark.long
def test_modules_scripts_requests_and_bytecodes_have_not_risen(tmp_path: Path) -> None:
    committed, counts = read_committed(), exact(measure(tmp_path))
    assert {name: values.keys() for name, values in counts.items()} == {
        name: values.keys() for name, values in committed.items()
    }, f"other things are counted now; run `{RENEW}`"
    risen = [
        f"{name}: {count} {kind} instead of {committed[name][kind]}"
        for name, values in counts.items()
        for kind, count in values.items()
        if count > committed[name][kind]
    ]
    assert not risen, f"{'; '.join(risen)}. If everybody should pay for that, run `{RENEW}`, and commit the result"
