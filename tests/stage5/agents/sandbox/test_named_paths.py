"""Which paths a task names."""

from typing import Any

import pytest

from common.domain.task import TaskSpec
from stage5_ops.agents.sandbox.named_paths import named_paths


@pytest.mark.parametrize(
    ("fields", "paths"),
    [
        ({"content": 'echo "no #1" >>/srv/a; cp ${HOME}/b ~ann/c'}, ["/srv/a", "${HOME}/b", "~ann/c"]),
        ({"content": ["tar", "--file=/srv/a"], "args": ["/srv/b"]}, ["/srv/a", "/srv/b"]),
        ({"content": "./dump", "env": {"TO": "/srv/a"}, "kwargs": {"more": ["/srv/b"]}}, ["/srv/b", "/srv/a"]),
        ({"content": "ls ${TO:-/srv/a}"}, ["/srv/a"]),
        ({"content": "#!/bin/sh\n# see /srv/a\ndate  # or ~/b"}, []),
        ({"content": "curl https://example.com/home?next=/srv $URL/srv"}, []),
        ({"content": 'ls "$TMPDIR"/var ${TMPDIR}/var $(pwd)/var ./var */var; sed s/home/x/'}, []),
        ({"content": "cd ~; ls ~/ ~/.cache $HOME/.npm $HOMEPAGE/a"}, []),
        ({"content": "export HOME=$TMPDIR; mkdir ~/scratch"}, []),
        ({"type": "CALL", "content": "shop:load", "args": ["/srv/a"], "env": {"TO": "/srv/b"}}, ["/srv/b"]),
        ({"http": {"url": "https://example.com"}, "env": {"PAGE": "/home"}}, []),
    ],
)
def test_only_words_that_are_paths_count(fields: dict[str, Any], paths: list[str]) -> None:
    assert list(named_paths(TaskSpec.model_construct(**fields))) == paths
