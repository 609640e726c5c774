"""Bundles in backups."""

from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest

from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.hosting.backup.archive.saving import ArchiveBackup
from tests.stage5.history.artifacts.conftest import System
from tests.stage5.history.artifacts.test_archived import GONE, settle
from tests.stage5.history.bundles.conftest import NEW, OLD, bound, clean, failed_run, objects, put_job, script
from tests.stage5.hosting.backup.helpers import dts, dts_json
from tests.support.archives import local_variables, opened
from tests.support.servers import RedisProcess


@pytest.mark.long
def test_a_backup_beside_the_cleanup_restores_all_bundles_of_its_moment(
    source: RedisProcess, target: RedisProcess, file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def system_on(server: RedisProcess, name: str, *command: str | Path) -> System:
        for variable, value in (variables := local_variables(tmp_path / name)).items():
            monkeypatch.setenv(variable, value)
        if command:
            dts(*command, "--redis-url", server.url)
        return bound(System(server.client(), stack.enter_context(closing(opened(variables))), tmp_path, stack))

    def delete_the_job_first(*arguments: Any) -> Any:
        StoreJobs.on(old.service).delete_job("report", "test")
        clean(old, days=1)
        assert script(old, NEW.id) is None
        return write(*arguments)

    with ExitStack() as stack:
        old, write = system_on(source, "old"), ArchiveBackup.write
        failed_run(old, OLD.upload(old.service))
        put_job(old, NEW.upload(old.service))
        settle(old, GONE)
        monkeypatch.setattr(ArchiveBackup, "write", delete_the_job_first)
        dts("backup", file, "--redis-url", source.url)
        assert old.archive
        old.archive.objects.delete(objects(old))
        lacking = dts_json("backup", file.with_name("lacking"), "--allow-missing", "--redis-url", source.url)
        assert lacking["archive"]["missingOutput"] == ["a"]

        new = system_on(target, "new", "restore", file)
        dts("resume", "--redis-url", target.url)
        clean(new, days=2)
        assert (script(new, OLD.id), script(new, NEW.id)) == (b"echo old", b"echo new")
