"""`dts restore --check` refuses the same files as `dts restore`, which refuses them before it writes."""

import io
import json
import tarfile
from dataclasses import asdict
from pathlib import Path

import pytest

from stage5_ops.hosting.backup.file import MANIFEST, OBJECTS, ROWS, STORE, ArchiveContents, Manifest, new_backup
from tests.stage5.hosting.backup.helpers import dts

CONTENTS = ArchiveContents(0, 0, 0, 0, [], "", "")
GOOD = asdict(Manifest("2026-01-01T00:00:00.000Z", "0.5.0", "", False, 1, 0, 0, 0, "id", CONTENTS))


def tar_with(name: str) -> bytes:
    with tarfile.open(fileobj=(out := io.BytesIO()), mode="w") as tar:
        header = tarfile.TarInfo(name)
        header.size = 2000
        tar.addfile(header, io.BytesIO(b"x" * 2000))
    return out.getvalue()


def write(file: Path, changed: dict[str, str | bytes | None]) -> Path:
    """Write a backup whose checksum is right."""
    members = {STORE: '["a","list",-1,["x"]]', MANIFEST: json.dumps(GOOD), ROWS: "", OBJECTS: tar_with("tasks/a")}
    with new_backup(file) as archive:
        for name, content in (members | changed).items():
            if content is not None:
                archive.writestr(name, content)
    return file


BAD: dict[str, dict[str, str | bytes | None]] = {
    "no keys": {STORE: None},
    "not JSON": {STORE: "hunter2"},
    "an unknown type": {STORE: '["a","graph",-1,["hunter2"]]'},
    "a field without a value": {STORE: '["a","hash",-1,["hunter2"]]'},
    "a score that is no number": {STORE: '["a","zset",-1,["hunter2","x"]]'},
    "two types": {STORE: '["a","list",-1,["x"]]\n["b","set",-1,["x"]]\n["a","set",-1,["x"]]'},
    "an index of another type": {STORE: '["tasks:PENDING","string",-1,["x"]]'},
    "a stream out of order": {STORE: '["a","stream",-1,[["2-0","a","b"],["1-0","a","b"]]]'},
    "a wrong manifest": {MANIFEST: json.dumps(GOOD | {"keys": "many"})},
    "a key file that is a folder": {"keys/a": "x", "keys/a/b": "x"},
    "a key file outside of its folder": {"keys/../a": "x"},
    "no rows": {ROWS: None},
    "an unknown row": {ROWS: '["hunter2"]'},
    "a row with a wrong id": {ROWS: '["audit","hunter2",{}]'},
    "a row with a huge number": {ROWS: f'["workflow","w",{2**63},1,{{}}]'},
    "a file outside of the archive": {OBJECTS: tar_with("../a")},
    "a file that is cut off": {OBJECTS: tar_with("tasks/a")[:1000]},
}


@pytest.mark.parametrize("fault", BAD)
def test_both_refuse_a_file_that_dts_did_not_write(file: Path, tmp_path: Path, fault: str) -> None:
    printed = dts("restore", write(file, BAD[fault]), "--check", code=1)
    assert ("another backup" in printed, "hunter2" in printed) == (True, False)
    assert dts("restore", file, "--data", tmp_path / "new", code=1) == printed
    assert not (tmp_path / "new").exists()


def test_only_the_parts_that_would_be_restored_are_checked(file: Path, tmp_path: Path) -> None:
    assert "is intact" in dts("restore", write(file, {}), "--check")
    assert "is intact" in dts("restore", write(tmp_path / "other", {ROWS: None}), "--check", "--without-archive")
