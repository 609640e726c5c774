"""docs/reference/fields.md lists every field of a task and every reason."""

import json
import re
from typing import Any

from common.domain.result import Reason
from common.domain.task import Submission
from tests.support.doc_pages import ROOT, between

PAGE = ROOT / "docs" / "reference" / "fields.md"


def test_the_table_of_fields_matches_the_code() -> None:
    rows = re.findall(r"^\| `(\w+)` \| `?(.*?)`? \| ", between(PAGE, "task"), flags=re.MULTILINE)
    usual = json.loads(Submission(content="x").model_dump_json(by_alias=True)) | {"content": None}
    defaults = {name: json.dumps(value) if name != "content" else "" for name, value in _whole(usual).items()}
    assert dict(rows) == defaults, "add a row with the field and its default to the table in docs/reference/fields.md"


def test_every_reason_is_explained() -> None:
    explained = re.findall(r"^\| `([A-Z_]+)` \|", between(PAGE, "reasons"), flags=re.MULTILINE)
    assert explained == [reason.value for reason in Reason]


def _whole(values: dict[str, Any]) -> dict[str, Any]:
    """Format numbers like the documentation does."""
    return {name: int(value) if isinstance(value, float) else value for name, value in values.items()}
