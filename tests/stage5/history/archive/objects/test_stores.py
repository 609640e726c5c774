"""The folder and S3 behave the same."""

import os
import time
from collections.abc import Callable, Iterator

import pytest

from stage5_ops.history.archive.objects import MissingObject, ObjectStore, task_prefix
from stage5_ops.history.archive.objects.store import CHUNK

pytestmark = pytest.mark.long

LARGE = os.urandom(11 * CHUNK + 7)
"""Three parts of an upload to S3."""


def names(objects: ObjectStore, prefix: str = "") -> list[str]:
    return sorted(found.name for found in objects.list(prefix))


@pytest.mark.parametrize("data", [b"", b"\0\xffabcdef"])
def test_every_range_is_like_a_slice(objects: ObjectStore, data: bytes) -> None:
    objects.put("a/b", data)
    for start in (0, 1, 7, 8, 99):
        for end in (None, 0, 1, 4, 8, 2**40):
            assert objects.get("a/b", start, end) == data[start:end]
    assert (objects.size("a/b"), b"".join(objects.stream("a/b"))) == (len(data), data)


def test_a_second_put_replaces_the_object(objects: ObjectStore) -> None:
    objects.put("a", b"the first")
    assert objects.put_stream("a", [b"n", b"", b"ew"]) == 3
    (found,) = objects.list()
    assert (found.name, found.size, objects.get("a")) == ("a", 3, b"new")
    assert found.modified == pytest.approx(time.time(), abs=600)


def test_a_large_object_goes_in_and_out_in_pieces(objects: ObjectStore) -> None:
    assert objects.put_stream("big", (LARGE[at : at + 300_000] for at in range(0, len(LARGE), 300_000))) == len(LARGE)
    pieces = list(objects.stream("big"))
    assert max(map(len, pieces)) <= CHUNK
    assert b"".join(pieces) == LARGE
    assert objects.put_stream("copy", objects.stream("big")) == objects.size("copy") == len(LARGE)
    objects.put("whole", LARGE)
    assert objects.get("whole", 5, len(LARGE) - 5) == LARGE[5:-5]


@pytest.mark.parametrize("sent", [10, len(LARGE)])
def test_a_broken_upload_raises_its_own_error_and_keeps_the_old_object(objects: ObjectStore, sent: int) -> None:
    def chunks() -> Iterator[bytes]:
        yield LARGE[:sent]
        assert objects.get("a") == b"old"
        raise ConnectionResetError("the agent is gone")

    objects.put("a", b"old")
    with pytest.raises(ConnectionResetError, match="the agent is gone"):
        objects.put_stream("a", chunks())
    assert (names(objects), objects.get("a")) == (["a"], b"old")


def test_a_missing_object_is_named_with_its_place(objects: ObjectStore) -> None:
    reads: list[Callable[[str], object]] = [objects.get, objects.stream, objects.size, lambda x: objects.get(x, 3, 3)]
    for read in reads:
        with pytest.raises(MissingObject, match="no file a/b") as raised:
            read("a/b")
        assert objects.place in str(raised.value)
    assert names(objects) == names(objects, "a/") == []


def test_deleting_a_task_leaves_the_others_and_can_be_repeated(objects: ObjectStore) -> None:
    objects.put_many(dict.fromkeys(["t/1/a", "t/1/deep/b", "t/10/a", "t/2/a", "t/2/b"], b"x"))
    assert names(objects, "t/1/") == ["t/1/a", "t/1/deep/b"]
    for _ in range(2):
        objects.delete_prefix("t/1/")
        objects.delete(["t/2/a", "never"])
        objects.delete([])
        objects.check()
    assert names(objects) == ["t/10/a", "t/2/b"]


def test_more_objects_than_one_page_are_listed_and_deleted(objects: ObjectStore) -> None:
    objects.put_many({f"t/{number}": b"" for number in range(1005)})
    assert len(names(objects, "t/")) == 1005
    objects.delete_prefix("t/")
    assert names(objects) == []


def test_only_names_that_dts_makes_are_accepted(objects: ObjectStore) -> None:
    objects.put("kept", b"x")
    calls: list[Callable[[str], object]] = [
        *(objects.get, objects.stream, objects.size, objects.delete_prefix),
        *(lambda name: objects.put(name, b""), lambda name: objects.delete(["kept", name])),
        lambda name: objects.delete_prefix(f"{name}/"),
    ]
    for name in (
        "",
        "../x",
        "a/../../x",
        "/x",
        "a//b",
        ".incoming/x",
        "<script>",
        "a\n",
        "a\0",
        "a?b",
        "中",
        "a" * 300,
    ):
        for call in calls:
            with pytest.raises(ValueError, match="not a valid"):
                call(name)
    with pytest.raises(ValueError, match="must end with a slash"):
        objects.delete_prefix("kept")
    assert names(objects) == ["kept"]


def test_any_task_id_gives_a_prefix_of_its_own(objects: ObjectStore) -> None:
    keys = [(task, created) for task in ("../x", "<script>", "中\udcff", "A", "a") for created in (1, 2)]
    objects.put_many({f"{task_prefix(*key)}output": b"" for key in keys})
    assert len(names(objects)) == len(keys)


def test_the_prefix_of_a_task_never_changes() -> None:
    assert task_prefix("t1", 1700000000000) == "tasks/9b3/ef98b51f74bd1b5cbec7017ebef1d/"
