"""Both halves of an archive work together. `.ci/lowest` runs this with the oldest libraries."""

import os
from collections.abc import Mapping
from contextlib import closing

import pytest

from stage5_ops.history.archive.objects import StoredOutput, pack_output, read_output, task_prefix
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedTask
from tests.support.archives import opened

pytestmark = pytest.mark.long


def test_another_process_reads_small_and_large_output(archive_settings: Mapping[str, str]) -> None:
    logs, outputs = {1: b"small\0\xff", 2: os.urandom(100_000)}, []
    with closing(opened(archive_settings)) as archive:
        for attempt, log in logs.items():
            stored, objects = pack_output(task_prefix("t1", 1000), attempt, log)
            archive.objects.put_many(objects)
            outputs.append(ArchivedOutput(attempt, stored.size, stored.name, stored.inline))
        archive.tables.store([ArchivedTask("t1", 1000, 2000, 1, {"taskId": "t1", "status": "SUCCESS"}, (), outputs)])
    with closing(opened(archive_settings)) as archive:
        found = archive.tables.newest(["t1"])["t1"].outputs
        read = {one.attempt: read_output(archive.objects, StoredOutput(one.size, one.key, one.data)) for one in found}
        assert read == logs
        assert len(list(archive.objects.list())) == 1
