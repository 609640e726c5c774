"""One HTTP request, with a time limit that a busy machine does not reach."""

from functools import partial

import urllib3

from tests.support.patience import PATIENCE

http_request = partial(urllib3.request, timeout=PATIENCE)  # noqa: TID251
