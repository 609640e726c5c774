"""Each example of the manual that starts a script brings it along."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.stage5.agents.joined.servers import Site
from tests.support.doc_pages import ROOT, yaml_blocks


def tasks_in(part: Any, files: list[str]) -> Iterator[tuple[str, list[str]]]:
    if isinstance(part, dict):
        files = part.get("files", files)
        if str(part.get("content")).startswith("./"):
            yield part["content"], files
        for inner in part.values():
            yield from tasks_in(inner, files)


def examples() -> Iterator[tuple[str, list[str]]]:
    """Yield each command with its files."""
    for text in map(Path.read_text, sorted([*ROOT.glob("docs/*.md"), *ROOT.glob("examples/*.md")])):
        for block in yaml_blocks(text):
            for definition in yaml.safe_load_all(block) if "./" in block else ():
                yield from tasks_in(definition, [])
        for options, command in re.findall(r"dts (?:submit|schedule add)([^`\n]*?) (\./[\w.-]+)", text):
            yield command, re.findall(r"--include (\S+)", options)


@pytest.mark.long
def test_the_scripts_of_the_manual_reach_the_agent(site: Site, tmp_path: Path) -> None:
    found = list(examples())
    assert len(found) >= 10
    with site.client() as client:
        for command, files in found:
            assert files, f"{command} has no files"
            # A workflow names the scripts of all its steps.
            for name in {other.split()[0].removeprefix("./") for other, _ in found}.intersection(files):
                (tmp_path / name).touch()
            script = tmp_path / command.split()[0]
            script.write_text(f"#!/bin/sh\necho {script.name}\n")
            script.chmod(0o755)
            task = client.submit(command, files={"root": str(tmp_path), "include": files})
            result = client.wait(task.task_id, 60).result
            assert result
            assert result.output == f"{script.name}\n"
