"""Reads the problems that the task-managers of stage 5 find, for the claims of a scenario."""

import json
from collections.abc import Sequence
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.request import Request

from dts_tools.demo.engine.api_endpoint import ApiEndpoint
from dts_tools.lab.http import open_url

WITHIN = 10.0


def read_problems(api: ApiEndpoint) -> Sequence[str] | None:
    """Return the kinds of the problems that `dts status` lists now; None if the API gives no list."""
    if not api.url:
        return None
    request = Request(f"{api.url}/api/v1/problems", headers={"Authorization": f"Bearer {api.token}"})  # noqa: S310
    try:
        with open_url(request, timeout=WITHIN) as answer:
            return [problem["kind"] for problem in json.load(answer)["problems"]]
    except HTTPError as refusal:
        refusal.close()
        return None
    except OSError, HTTPException:
        return None
