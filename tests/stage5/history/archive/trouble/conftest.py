from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from tests.stage5.history.archive.trouble.system import System, running
from tests.support.servers import SharedDatabase


@pytest.fixture
def system(redis_at: SharedDatabase, archive_settings: Mapping[str, str], tmp_path: Path) -> Iterator[System]:
    """An empty Redis with an archive, once with each pair of servers."""
    with running(redis_at.url, archive_settings, tmp_path) as found:
        yield found
