"""Commands and variables that a shell would not treat as written, and similar ones that are right."""

from typing import Any

import pytest

from common.domain.task import Submission
from common.features.admission.checks import mistakes_of_task


def found(content: Any = "true", **fields: Any) -> list[str]:
    task = Submission.of(content=content, **fields)
    return [mistake.written for mistake in mistakes_of_task(task)]


def test_arguments_get_a_warning_if_the_command_does_not_read_them() -> None:
    for content in ("./clean.sh", 'cd "$HOME"\n./clean.sh', "find . -delete"):
        assert found(content, args=["-n"]) == ["args"], content
    for content in (". ./clean.sh", 'eval "$CMD"', "awk '{print $1}' f", "#!/bin/bash\n./clean.sh"):
        assert found(content, args=["-n"]) == ["args"], content
    for right in ('./a "$@"', """echo "it's ${1}" """, "for f; do rm $f; done", "#!/usr/bin/perl\nprint", ["./a"]):
        assert found(right, args=["-n"]) == [], right


@pytest.mark.parametrize(
    ("content", "written"),
    [
        ("sh -c 'sleep 3; touch done' &> /dev/null", "&>"),
        (["/bin/sh", "-c", "a &>> log"], "&>"),
        ("#!/bin/sh -e\nif [[ -f a ]]; then b; fi", "[["),
        ('[ "$a" == b ] || c', "=="),
        ("cd /srv; source env; a", "source"),
        ("sleep $((RANDOM % 60))", "RANDOM"),
        ("bash -c 'sleep $((RANDOM % 60))'", ""),
        ("backup >& log", ">& FILE"),
        ("mkdir d/{a,b}", "{a,b}"),
        ("for i in {1..3}; do a; done", "{1..9}"),
        ("#!/bin/bash\nnohup a &", "&"),
        ("#!/usr/bin/env bash\na &> log", ""),
        ("bash -c 'a &> log' # or &>", ""),
        ("cat <<END\na &> b & c\nEND", ""),
        ('echo $((1 & 2)) "$(curl "x?a&b")" >&2', ""),
        ("curl http://shop/?a=1&b=2; echo done", "&"),
        ("./wait-for-db; kill -0 1; a &\n", "&"),
        ("a & pid=$!; ./finish $pid", ""),
        ("server & run-tests; kill $!", ""),
        ("cp source target; tr -d [[:space:]]", ""),
    ],
)
def test_a_command_gets_a_warning_for_what_its_shell_does_differently(content: Any, written: str) -> None:
    assert found(content) == ([written] if written else [])


def test_a_variable_gets_a_warning_if_it_seems_to_be_written_for_a_shell() -> None:
    wrong = ["~/bin", "/opt/bin:$PATH", "${HOME}/x", "$(date +%F)"]
    right = ["pa$SWORD", "$2b$12$ABC", "^a.*$", "5 $", "~1.2", "http://a/~ann/", "$ORIGIN/lib", "$.items"]
    assert [value for value in wrong + right if found(env={"A": value})] == wrong


@pytest.mark.parametrize(
    ("content", "written"),
    [
        ("docker run --rm etl", "docker"),
        (["/usr/bin/docker", "run", "etl"], "docker"),
        ('sudo docker -H "$HOST" \\\n  container run etl', "docker"),
        ("docker compose -f a.yaml run etl", "docker"),
        ("docker start -a etl", "docker"),
        ("docker start web", ""),
        ("docker-compose up", "docker-compose"),
        ("id=$(docker run -d etl); docker wait $id; docker rm $id", "docker"),
        ("podman --remote run etl", "podman"),
        ("trap 'rm x' TERM; docker run etl & wait", "docker"),
        ("trap 'docker kill a' TERM; docker run --name a etl", "docker"),
        ("trap 'docker kill a' EXIT; docker run --name a etl & wait", "docker"),
        ("#!/bin/bash\ntrap 'docker kill a' EXIT; docker run --name a etl", ""),
        ("stop() { docker stop a; }; trap stop INT TERM; docker run --name a etl & wait", ""),
        ("docker run -d --restart always web; docker compose up -d", ""),
        ("podman run --rm etl sh -c x", ""),
        ("docker build -t run .; echo docker run # docker run", ""),
        ("cat <<END\ndocker run etl\nEND", ""),
    ],
)
def test_a_container_of_a_daemon_gets_a_warning_unless_it_is_stopped(content: Any, written: str) -> None:
    assert found(content) == ([written] if written else [])
