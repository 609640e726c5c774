"""Follows the manual's pages for Python programs, and the cookbook, with agents that have none of the code."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from dts_tools.lab.ports import free_ports
from tests.stage5.agents.dependencies.wheels import add_installed, settings_for
from tests.stage5.agents.joined.servers import Site
from tests.stage5.processes import open_shell
from tests.support.doc_pages import ROOT
from tests.support.doc_shell import Shell, commands_in
from tests.support.quiet_schedules import distant_cron, postponed

pytestmark = pytest.mark.long

FLASK = (ROOT / "docs/application.md").read_text()
DJANGO = (ROOT / "docs/django.md").read_text().split("\n## Workflows with `submittable`\n")[1]
BLOCK = re.compile(r"`([\w/.]+)`:\n\n```python\n(.*?)^```|^```console\n.*?^```", re.MULTILINE | re.DOTALL)
"""Code for the file that the sentence before it names, or commands with their output."""


@pytest.fixture
def shell(own_site: Site, tmp_path: Path) -> Iterator[Shell]:
    (tmp_path / "shop").mkdir()
    with open_shell(tmp_path, own_site.server.env) as shell:
        shell.run("cd shop")
        yield shell
        shell.run("kill $(jobs -p); wait")


def index_with(folder: Path, *packages: str) -> dict[str, str]:
    for name in packages:
        add_installed(folder, name)
    return settings_for(folder)


def follow(page: str, shell: Shell) -> None:
    for block in BLOCK.finditer(page):
        if block[1]:
            shell.run(f"cat >> {block[1]} <<'EOF'\n{block[2]}EOF")
        for typed in commands_in(block[0]):
            printed = shell.run(typed.command, within=180)
            assert typed.fits(printed), f"$ {typed.command}\n{printed}"


def on_the_server(site: Site, command: str, given: str = "") -> str:
    (line,) = re.findall(rf"^server\$ dts ({command}[^#\n]*)", FLASK, re.MULTILINE)
    done = site.server.run(*line.split(), given=given)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


@pytest.mark.needs("curl")
def test_a_flask_application_grows_from_an_empty_folder(own_site: Site, shell: Shell, tmp_path: Path) -> None:
    of_flask = ("blinker", "click", "itsdangerous", "jinja2", "markupsafe", "werkzeug")
    index = index_with(tmp_path, "flask", *of_flask)
    first, port = own_site.join("first", env=index), next(free_ports())
    shell.run(f"export FLASK_RUN_PORT={port}")
    follow(postponed(FLASK).replace(":5000", f":{port}").replace("http://127.0.0.1:8080", own_site.url), shell)

    first.stop()
    own_site.join("second", env=index)
    with own_site.client() as client:
        nightly = client.run_schedule("newsletter")
        assert client.result_of(f"{nightly}.count", timeout=120) == 3

    on_the_server(own_site, "secret add", given="very-secret")
    (option,) = re.findall(r"`(secrets=.*?)`", FLASK)
    app = tmp_path / "shop/app.py"
    app.write_text(app.read_text().replace("env=", f"{option}, env=").replace("config.ORG", "config.DB_PASSWORD"))
    greet = """python -c 'from app import *; print(greet.submit("Ada").get())'"""
    assert shell.run(greet) == "Hello Ada, from ***\n"

    shell.run(f"export DTS_API_TOKEN={on_the_server(own_site, 'token add')}")
    assert "runner" in shell.run(greet).splitlines()[-1]
    run = """python -c 'from app import *; print(Client().wait_for_run(Client().run_job("news")).status)'"""
    assert shell.run(run, within=180) == "SUCCESS\n"


def test_a_django_project_and_the_first_function_run_on_an_agent(own_site: Site, shell: Shell, tmp_path: Path) -> None:
    own_site.join("first", env=index_with(tmp_path, "django", "asgiref", "sqlparse"))
    follow(DJANGO, shell)
    section = (ROOT / "docs/functions.md").read_text().split("\n## ")[0]
    follow(section, shell)
    assert shell.run(re.findall(r"`(python -c .*?)`", section)[0]) == "4\n[2, 1]\n"


@pytest.mark.needs("curl")
def test_the_recipes_of_the_cookbook_and_the_apis_first_example_work(
    own_site: Site, shell: Shell, tmp_path: Path
) -> None:
    own_site.join("first", env=index_with(tmp_path, "sqlalchemy", "greenlet", "typing_extensions"))
    shell.run(f"export DTS_API_URL={own_site.url} DTS_API_TOKEN={own_site.server.token}")
    recipes = (ROOT / "examples/cookbook.md").read_text().replace("cron='30 2 * * *'", f"cron='{distant_cron()}'")
    follow(recipes.replace('cron="@hourly"', 'cron="@hourly", paused=True'), shell)
    (example,) = re.findall(r"```sh\n(.*?)```", (ROOT / "docs/rest-api.md").read_text(), re.DOTALL)
    assert re.search(r'"result":"hello.*event: end', shell.run(f"({example})", within=180), re.DOTALL)
