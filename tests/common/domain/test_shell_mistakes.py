"""Commands and variables that a shell would not treat as written, and similar ones that are right."""

import re
import shlex
from typing import Any

import pytest

from common.domain.task import Submission
from common.features.admission.checks import mistakes_of_task
from common.text.syntax.ignores import Kind
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.automation.jobs.model import Job
from tests.support.doc_pages import ROOT


def found(content: Any = "true", **fields: Any) -> list[str]:
    task = Submission.of(content=content, **fields)
    return [mistake.written for mistake in mistakes_of_task(task)]


def test_arguments_get_a_warning_if_the_command_does_not_read_them() -> None:
    for content in ("./clean.sh", 'cd "$HOME"\n./clean.sh', "find . -delete"):
        assert found(content, args=["-n"]) == ["args"], content
    for content in ("awk '{print $1}' f", "#!/bin/bash\n./clean.sh"):
        assert found(content, args=["-n"]) == ["args"], content
    for right in ('./a "$@"', """echo "it's ${1}" """, "for f; do rm $f; done", "#!/usr/bin/perl\nprint", ["./a"]):
        assert found(right, args=["-n"]) == [], right
    for may_read in (". ./clean.sh", 'eval "$CMD"'):
        assert found(may_read, args=["-n"]) == [], may_read


@pytest.mark.parametrize(
    ("content", "written"),
    [
        ("if [[ -f a ]]; then source a; sleep $((RANDOM % 60)) &> log; fi", ""),
        ("#!/bin/bash\nnohup a &", "&"),
        ("bash -c 'a &> log' # or &>", ""),
        ("cat <<END\na &> b & c\nEND", ""),
        ('echo $((1 & 2)) "$(curl "x?a&b")" >&2', ""),
        ("curl http://shop/?a=1&b=2; echo done", "&"),
        ("./wait-for-db; kill -0 1; a &\n", "&"),
        ("a & pid=$!; ./finish $pid", ""),
        ("server & run-tests; kill $!", ""),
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
        ("#!/bin/sh\ntrap 'docker kill a' EXIT; docker run --name a etl & wait", "docker"),
        ("trap 'docker kill a' EXIT; docker run --name a etl", ""),
        ("stop() { docker stop a; }; trap stop INT TERM; docker run --name a etl & wait", ""),
        ("docker run -d --restart always web; docker compose up -d", ""),
        ("podman run --rm etl sh -c x", ""),
        ("docker build -t run .; echo docker run # docker run", ""),
        ("cat <<END\ndocker run etl\nEND", ""),
    ],
)
def test_a_container_of_a_daemon_gets_a_warning_unless_it_is_stopped(content: Any, written: str) -> None:
    assert found(content) == ([written] if written else [])


@pytest.mark.parametrize(
    "content",
    [
        'bash -c "docker run etl"',
        "flock /run/etl -c 'cd /srv && docker compose run etl'",
        ["bash", "-euo", "pipefail", "-c", "docker run etl"],
        ["sudo", "-u", "etl", "sh", "-ec", "docker run etl"],
    ],
)
def test_a_container_is_also_found_in_an_inner_shell(content: Any) -> None:
    assert found(content) == ["docker"]


@pytest.mark.parametrize(
    "commands",
    [
        ["./build.sh", "./deploy.sh"],
        ["./configure", "make", "make install"],
        ["npm ci", "npm test"],
        ["ci/test.sh", "echo done"],
        ["./extract.py", "./load.py"],
        ["./build.sh --fast"],
    ],
)
def test_a_list_of_commands_is_told_to_become_a_script(commands: list[str]) -> None:
    assert found(commands) == ["content"]
    assert found(" && ".join(commands)) == []


def test_a_script_can_get_other_scripts_as_arguments() -> None:
    assert found(["./sign.sh"], args=["./deploy.sh"]) == []


@pytest.mark.parametrize(
    ("line", "written"),
    [
        ("pytest --junitxml=$TASK_ARTIFACTS/j.xml", "$TASK_ARTIFACTS"),
        ("echo 'hello ${USER}'", "${USER}"),
        ("jq . $HOME/a.json", "$HOME"),
        ("tar cf '$(date +%F).tar' .", "$("),
        ("./backup ~/data", "~"),
        ("rm -f /srv/*.log", "/srv/*.log"),
        ("make && make install", "&&"),
        ("npm test | tee log", "|"),
        ("grep error log > errors", ">"),
        ("du -s | sort", "|"),
        ("./sync >/dev/null", ">/dev/null"),
        ("cd /srv", "cd"),
    ],
)
def test_an_item_that_only_a_shell_would_understand_gets_a_warning(line: str, written: str) -> None:
    words = shlex.split(line)
    assert found(words) == found(words[:1], args=words[1:]) == [written]
    assert found(" ".join(words)) == found(shlex.join(words)) == []


@pytest.mark.parametrize(
    "line",
    [
        "'/opt/My App/run' -v",
        "bash ./deploy.sh",
        "./retry.sh ./deploy.sh",
        "./build.sh ./src",
        "find . -name *.log -exec rm {} ; -print",
        "awk '{print $NF}' log",
        "cut -d | -f1 log",
        "grep -c > genes.fasta",
        "ssh app1 cd ~/app && echo $HOME",
        "rsync -a --exclude *.tmp app1:/srv/* .",
        "python3 -c 'print(\"$HOME\", 1)'",
        "psql -c 'select $1' --password=pa$SWORD",
        "java Outer$INNER",
        "pip install requests>=2",
        "sh -c 'ls $HOME \"$@\"' sh a",
        "bash -c -- 'ls $HOME'",
    ],
)
def test_an_item_that_its_program_understands_gets_no_warning(line: str) -> None:
    assert found(shlex.split(line)) == []


def test_a_list_gets_the_checks_of_a_text() -> None:
    assert found(["ls", "\u2013l"]) == ["\u2013"]
    assert found(["sh", "-ec", "curl x?a&b=2"]) == found(["sh", "-c"], args=["curl x?a&b=2"]) == ["&"]
    assert found(["sh", "-c", "./clean.sh", "sh"], args=["-n"]) == ["args"]
    assert found(["sh", "-c", './clean.sh "$@"'], args=["-n"]) == ["args"]
    assert found(["sh", "-c", './clean.sh "$@"', "sh"], args=["-n"]) == []
    assert found(["sh", "-c", "./build.sh", "./deploy.sh"]) == ["content"]


@pytest.mark.parametrize(
    "task",
    [
        {"content": "ssh app1 docker run -d web"},
        {"content": ["docker", "run", "web"]},
        {"content": "curl x?a=1&b=2"},
        {"content": "rm \u201cmy file\u201d"},
        {"content": "echo $PARAM_OTHER"},
        {"content": "echo $RD_JOB_ID"},
        {"content": "render '{{ day }}'"},
        {"content": "./clean.sh", "args": ["-n"]},
        {"content": "print(1)", "type": "PYTHON", "env": {"TEMPLATE": "${NAME}"}},
    ],
)
def test_the_comment_that_a_warning_names_turns_it_off(task: dict[str, Any]) -> None:
    def warnings(content: Any) -> list[str]:
        job = Job.of({"task": task | {"content": content}, "params": {"day": {"default": "1"}}})
        return [mistake.why for mistake in mistakes_in(job)]

    (warning,) = warnings(task["content"])
    (comment,) = re.findall(r"`(# dts: .*?)`", warning)
    script = task["content"] if isinstance(task["content"], str) else shlex.join(task["content"])
    assert warnings(f"{comment}\n{script}") == warnings(f"{script} {comment}") == []
    assert len(warnings(f"# dts: ignore[timeout]\n{script}")) == 1


def test_the_manual_lists_each_kind() -> None:
    page = (ROOT / "docs/tasks.md").read_text()
    section = page.partition("## Mistakes that dts refuses")[2].partition("\n## ")[0]
    assert re.findall(r"^\| `(.+?)`", section, re.MULTILINE) == list(Kind)
