"""An application that calls a bank's API. The test sends it as `files`."""

from contextlib import closing
from http.client import HTTPConnection

from dts_client import RetryAfter, submittable


@submittable(files=["bank_client.py"], rates={"bank": "20/s"}, retries=20, reuse=True)
def balance(account: int, port: int) -> int:
    with closing(HTTPConnection("127.0.0.1", port)) as connection:
        connection.request("GET", f"/{account}")
        response = connection.getresponse()
        if response.status == 429:
            raise RetryAfter(response.headers["Retry-After"])
        return int(response.read())
