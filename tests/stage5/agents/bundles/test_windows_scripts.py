"""Scripts in `files` that were saved on Windows run like clean ones, and data files keep their bytes."""

from hashlib import sha256
from io import BytesIO
from pathlib import Path
from subprocess import run

import pytest

from dts_client.bundle_format import Entry, bundle_id, pack
from stage5_ops.agents.bundles.copies import unpack

SCRIPT = '#!/bin/sh\nfolder=out\nmkdir "$folder"\necho "$folder" >> ../ledger\n'
WINDOWS = SCRIPT.replace("\n", "\r\n")


def unpacked(work_dir: Path, name: str, data: bytes, *, executable: bool = True) -> Path:
    entries = [Entry(name, len(data), sha256(data).hexdigest(), executable)]
    return Path(unpack(bundle_id(entries), BytesIO(pack(entries, lambda _: data)), work_dir), name)


@pytest.mark.parametrize(
    ("name", "data", "command"),
    [
        pytest.param("job.x", WINDOWS.encode(), "./job.x", id="CR LF"),
        pytest.param("job.x", SCRIPT.encode("utf-8-sig"), "./job.x", id="byte order mark"),
        pytest.param("job.x", WINDOWS.encode("utf-16"), "./job.x", id="PowerShell"),
        pytest.param("job.x", SCRIPT.replace("\n", "\r\r\n").encode(), "./job.x", id="converted twice"),
        pytest.param("job.x", WINDOWS.replace("\r", "", 1).encode(), "./job.x", id="first line added on Linux"),
        pytest.param("job.sh", WINDOWS.partition("\n")[2].encode(), ". ./job.sh", id="sourced"),
        pytest.param("job", WINDOWS.partition("\n")[2].encode(), "./job", id="executable without first line"),
        pytest.param("job.sh", (WINDOWS + "#\r\n" * 400_000).encode(), "sh job.sh", id="several pieces"),
    ],
)
def test_a_script_from_windows_does_the_same_as_a_clean_one(
    tmp_path: Path, name: str, data: bytes, command: str
) -> None:
    copy = unpacked(tmp_path, name, data).parent
    run(["/bin/sh", "-ec", command], cwd=copy, check=True)
    assert (tmp_path / "ledger").read_bytes() == b"out\n"
    assert {path.name for path in copy.iterdir()} == {name, "out"}


def test_a_script_in_another_encoding_changes_only_its_line_ends(tmp_path: Path) -> None:
    script = unpacked(tmp_path, "job.sh", "echo 任务\r\n".encode("gbk"))
    assert script.read_bytes() == "echo 任务\n".encode("gbk")


@pytest.mark.parametrize(
    ("name", "data", "executable"),
    [
        pytest.param("shops.csv", "a;b\r\n1;2\r\n".encode("utf-8-sig"), True, id="CSV on a Windows drive"),
        pytest.param("shops", "north\r\n".encode("utf-16"), False, id="list"),
        pytest.param("tool", b"\x7fELF\r\n\0\r\n", True, id="program"),
        pytest.param("setup.sh", b"#!/bin/sh\r\n" + b"#" * 5000 + b"\0\r\n", True, id="installer"),
        pytest.param("get.sh", b"#!/bin/sh\ncat <<END\nGET /\r\nEND\n", True, id="CR as data"),
        pytest.param("empty.sh", b"", True, id="empty"),
    ],
)
def test_other_files_keep_their_bytes(tmp_path: Path, name: str, data: bytes, executable: bool) -> None:
    assert unpacked(tmp_path, name, data, executable=executable).read_bytes() == data
