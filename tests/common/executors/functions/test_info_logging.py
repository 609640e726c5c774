"""`log.info` reaches the task's log, unless the application has set up logging."""

from pathlib import Path

import pytest

from tests.common.executors.conftest import Attempt, Start
from tests.common.executors.functions.conftest import django_task

pytestmark = pytest.mark.long

LOGGER = "import logging; log = logging.getLogger(__name__)"
LINES = "log.debug('d'); log.info('i'); log.warning('w')"
DICT = {"version": 1, "handlers": {"h": {"class": "logging.StreamHandler"}}, "loggers": {"app": {"handlers": ["h"]}}}
SETUPS = {
    "logging.basicConfig()": "WARNING:app:w",
    "logging.basicConfig(level='DEBUG', format='<%(message)s>')": "<d> <i> <w>",
    "logging.root.setLevel('WARNING')": "w",
    "logging.disable(logging.INFO)": "w",
    "log.setLevel('WARNING')": "w",
    "log.setLevel('INFO')": "i w",
    "log.setLevel('INFO'); log.addHandler(logging.StreamHandler())": "i w",
    f"from logging import config; config.dictConfig({DICT})": "w",
    "from logging import config; config.dictConfig({'version': 1})": "",
    "import pickle; pickle.loads(pickle.dumps([logging.basicConfig, logging.root.setLevel]))": "i w",
}


def logged(attempt: Attempt) -> list[str]:
    assert attempt.result().exit_code == 0, attempt.log
    return attempt.log.splitlines()


def test_each_call_logs_its_lines_once(call: Start) -> None:
    for _ in range(3):
        assert logged(call(f"def run(): {LOGGER}; {LINES}")) == ["i", "w"]


def test_the_functions_of_the_module_are_no_setup(call: Start) -> None:
    code = f"{LOGGER}\ndef run(): logging.info('r'); {LINES}"
    assert logged(call(code)) == ["INFO:root:r", "INFO:app:i", "WARNING:app:w"]


@pytest.mark.parametrize("setup", SETUPS)
def test_a_setup_at_the_import_applies(call: Start, setup: str) -> None:
    assert logged(call(f"{LOGGER}; {setup}\ndef run(): {LINES}")) == SETUPS[setup].split()


def test_a_setup_inside_the_function_applies_from_then_on(call: Start) -> None:
    code = f"{LOGGER}\ndef run(): {LINES}; logging.basicConfig(); {LINES}"
    assert logged(call(code)) == ["i", "w", "WARNING:app:w"]


def test_an_installed_package_logs_info_only_if_it_has_the_function(call: Start, tmp_path: Path) -> None:
    (tmp_path / "site-packages/web.py").write_text(f"{LOGGER}\ndef get(): {LINES}; log.setLevel('INFO'); {LINES}")
    assert logged(call("import web\ndef run(): web.get()")) == ["w", "w"]
    assert logged(call("", "web:get")) == ["i", "w", "i", "w"]


def test_a_call_without_logging_does_not_load_it(call: Start) -> None:
    assert logged(call("import sys\ndef run(): print('logging' in sys.modules)")) == ["False"]


def test_flask_logs_in_its_own_format(call: Start) -> None:
    lines = logged(call(f"import flask; log = flask.Flask(__name__).logger\ndef run(): {LINES}"))
    assert [line.partition("] ")[2] for line in lines] == ["INFO in app: i", "WARNING in app: w"]


def test_an_installed_django_application_logs_with_the_default_settings(call: Start, tmp_path: Path) -> None:
    code = f"{LOGGER}\nfrom dts_client.django import base\n@base.task\ndef run(): {LINES}"
    (tmp_path / "site-packages/shop.py").write_text(code)
    assert logged(call("", **django_task("shop.run"))) == ["i", "w"]


def test_a_library_may_wrap_the_call_of_handlers_as_sentry_2_does(call: Start, tmp_path: Path) -> None:
    wrap = "old = logging.Logger.callHandlers; logging.Logger.callHandlers = lambda *given: old(*given)"
    (tmp_path / "site-packages/web.py").write_text(f"{LOGGER}; {wrap}\ndef get(): log.setLevel('INFO'); {LINES}")
    assert logged(call(f"import web; {LOGGER}\ndef run(): {LINES}; web.get()")) == ["i", "w", "w"]


def test_structlog_logs_for_its_caller(call: Start, tmp_path: Path) -> None:
    logger = "import structlog; log = structlog.get_logger()"
    setup = "structlog.configure([lambda *given: given[2]['event']], logger_factory=structlog.stdlib.LoggerFactory())"
    (tmp_path / "site-packages/web.py").write_text(f"{logger}\ndef get(): {LINES}")
    code = f"import web; {logger}; {setup}\nasync def run(): {LINES}; await log.ainfo('a'); web.get()"
    assert logged(call(code)) == ["i", "w", "a", "w"]
