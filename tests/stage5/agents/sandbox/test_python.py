"""Scripts, functions and their dependencies in a sandbox."""

import subprocess
import tarfile
from pathlib import Path

import pytest

from tests.common.executors.functions.test_stopping import app, stopped
from tests.stage5.agents.dependencies.wheels import add_wheel, script, settings_for
from tests.stage5.agents.sandbox.conftest import SandboxAgent
from tests.stage5.agents.users.agents import SYSTEM_PYTHON

pytestmark = pytest.mark.needs("root", "bwrap")


def test_a_python_in_a_home_works_without_the_rest_of_the_home(tmp_path: Path, public: Path) -> None:
    subprocess.run([SYSTEM_PYTHON, "-m", "venv", "--without-pip", public], check=True)
    (next(public.glob("lib/*/site-packages")) / "mine.py").touch()
    (public / "token").touch()
    with SandboxAgent(tmp_path, python=f"{public}/bin/python", sandbox_hide=(str(public),)) as agent:
        code = "import mine, os, sys; print(os.getpid(), sys.prefix, 'token' in os.listdir(sys.prefix))"
        assert agent.output(code, type="PYTHON") == f"2 {public} False"


@pytest.mark.long
def test_a_function_gets_only_the_modules_of_the_agents_directory(
    tmp_path: Path, public: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (public / "shop.py").write_text("import os\ndef look(where): return [os.getpid(), 'log' in os.listdir(where)]")
    (public / "log").touch()
    monkeypatch.chdir(public)
    with SandboxAgent(tmp_path) as agent:
        for reuse in (False, True):
            result, output = agent.run("shop:look", type="CALL", args=[str(public)], reuse=reuse)
            assert result.returned_json == "[2,false]", (result.error, output)
        cent = {"$dts": "decimal", "value": "0.01"}
        assert agent.run("builtins:abs", type="CALL", args=[cent], encoded=[0])[0].returned == cent
        refused, _ = agent.run("builtins:abs", type="CALL", args=[cent | {"value": 1}], encoded=[0])
        assert refused.error.endswith("the encoded decimal is not valid")
        assert "FileNotFoundError" in agent.run("shop:look", type="CALL", args=["/var/log"])[0].error
    monkeypatch.setenv("HOME", str(public))
    with SandboxAgent(tmp_path) as agent:
        assert "`dts docs sandbox` lists the modules" in agent.run("shop:look", type="CALL")[0].error


@pytest.mark.long
def test_untrusted_scripts_share_no_environment_with_trusted_ones_or_guests(tmp_path: Path, public: Path) -> None:
    add_wheel(public, "greeting")
    text = script("greeting", code="import greeting, os, sys; print(sys.prefix, os.access(sys.prefix, os.W_OK))")
    seen = []
    with SandboxAgent(tmp_path, environ=settings_for(public)) as agent:
        for kind in ({}, {"trusted": True, "sandbox": True}, {"trusted": True}, {"guest": "shop"}):
            venv, writable = agent.output(text, type="PYTHON", dependencies="inline", **kind).split()[-2:]
            seen.append((Path(venv).parents[1].name, writable))
        assert len(list(agent.root.glob("*/cache"))) == 4
    assert seen.pop() == ("65534-guest-shop", "False")
    assert seen == [("65534-untrusted", "False"), ("65534-sandbox", "False"), ("65534", "True")]


@pytest.mark.long
def test_a_package_is_built_inside(tmp_path: Path, public: Path) -> None:
    (source := tmp_path / "curious-1.0").mkdir()
    (source / "pyproject.toml").write_text('[build-system]\nrequires=[]\nbuild-backend="look"\nbackend-path=["."]')
    (source / "look.py").write_text("import os\nraise SystemExit('outside=%s' % os.path.exists('/var/log'))")
    with tarfile.open(public / "curious-1.0.tar.gz", "w:gz") as archive:
        archive.add(source, source.name)
    with SandboxAgent(tmp_path, environ=settings_for(public)) as agent:
        for trusted in (False, True):
            _, output = agent.run(script("curious"), type="PYTHON", dependencies="inline", trusted=trusted)
            assert f"outside={trusted}" in output


@pytest.mark.long
def test_the_build_of_a_guest_gets_no_credentials_of_the_owner(tmp_path: Path, public: Path) -> None:
    (config := public / "uv.toml").write_text("# hunter2")
    (source := tmp_path / "curious-1.0").mkdir()
    (source / "pyproject.toml").write_text('[build-system]\nrequires=[]\nbuild-backend="look"\nbackend-path=["."]')
    (source / "look.py").write_text(f"import os\nos.system('env; cat {config}')\nraise SystemExit(1)")
    with tarfile.open(public / "curious-1.0.tar.gz", "w:gz") as archive:
        archive.add(source, source.name)
    owners = {
        "UV_INDEX_OWN_PASSWORD": "hunter2",
        "UV_DEFAULT_INDEX": "https://index.invalid/hunter2/simple",
        "UV_CONFIG_FILE": str(config),
        "https_proxy": "http://ann:hunter2@proxy.invalid",
        "HTTP_PROXY": "http://open.invalid:3128",
    }
    with SandboxAgent(tmp_path, environ=settings_for(public) | owners) as agent:
        for guest, passwords in (("", 4), ("shop", 0)):
            _, output = agent.run(script("curious"), type="PYTHON", dependencies="inline", guest=guest)
            assert (output.count("hunter2"), "open.invalid:3128" in output) == (passwords, True), output


def test_a_cancelled_function_cleans_up_and_logs(tmp_path: Path, public: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (public / "shop.py").write_text(app(clean_up="import logging; time.sleep(0.3); logging.info('unlocked')"))
    monkeypatch.chdir(public)
    with SandboxAgent(tmp_path, grace=60) as agent:
        assert stopped(agent.start("shop:run", type="CALL")) == "INFO:root:unlocked\ncleaned\n"


def test_the_program_of_calls_is_compiled_outside(
    agent: SandboxAgent, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.pycache_prefix", str(tmp_path / "bytecode"))
    agent.output("os:getpid", type="CALL")
    assert list((tmp_path / "bytecode").rglob("warm/program.*.pyc"))
