"""An object store in an S3 bucket, through obstore. Only this module needs the extra `s3`."""

import os
import re
import tempfile
import threading
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import timedelta
from itertools import chain, islice
from typing import IO

import obstore.store
from obstore.exceptions import BaseError

from common.domain.errors import Unready
from stage5_ops.history.archive.objects.bucket import Bucket
from stage5_ops.history.archive.objects.errors import MissingObject
from stage5_ops.history.archive.objects.names import checked_name, checked_prefix, is_name
from stage5_ops.history.archive.objects.probe import probe
from stage5_ops.history.archive.objects.s3_errors import status_of, translate
from stage5_ops.history.archive.objects.store import CHUNK, ObjectInfo

TIMEOUT = 15.0
"""The time limit of one request, in seconds. No request carries more than PART bytes."""
PART = 5 * CHUNK
"""The smallest part of an upload that S3 accepts."""
WRITERS = 16
"""How many objects `put_many` sends at once."""
PAGE = 1000
"""How many objects S3 lists or deletes in one request."""
_ENVIRONMENT = threading.Lock()


class S3Store:
    """See ObjectStore. It connects on first use, and only to the bucket's endpoint."""

    def __init__(self, bucket: Bucket, timeout: float = TIMEOUT) -> None:
        self.place = str(bucket)
        self._bucket, self._timeout = bucket, timeout
        with _without_ambient_settings(bucket):
            self._client = obstore.store.S3Store(
                bucket.name,
                prefix=bucket.prefix or None,
                endpoint=bucket.request_endpoint,
                virtual_hosted_style_request=bucket.virtual,
                region=bucket.region,
                access_key_id=bucket.access_key,
                secret_access_key=bucket.secret_key,
                client_options={
                    "allow_http": bucket.endpoint.startswith("http:"),
                    # Without it, Alibaba's OSS answers a range beyond the end with the whole object. Other servers
                    # ignore it. A host name does not show whether it is OSS, because a bucket can have its own.
                    "default_headers": {"x-oss-range-behavior": "standard"},
                    "timeout": timedelta(seconds=timeout),
                    "connect_timeout": timedelta(seconds=min(timeout, 5)),
                },
                # Quick failures are repeated twice; a request that has used up its time is not.
                retry_config={
                    "max_retries": 2,
                    "retry_timeout": timedelta(seconds=timeout / 3),
                    "backoff": {
                        "init_backoff": timedelta(seconds=0.1),
                        "max_backoff": timedelta(seconds=0.5),
                        "base": 2,
                    },
                },
            )

    def put(self, name: str, data: bytes) -> None:
        self._put(checked_name(name), data, len(data))

    def put_many(self, objects: Mapping[str, bytes]) -> None:
        # After the first error, `map` cancels those that have not started, so each doesn't wait for its time limit.
        with ThreadPoolExecutor(WRITERS, "archive-put") as pool:
            for _ in pool.map(self.put, objects, objects.values()):
                pass

    def put_stream(self, name: str, chunks: Iterable[bytes]) -> int:
        checked_name(name)
        # obstore would ask for the chunks inside its event loop, where reading them from S3 crashes it.
        with tempfile.SpooledTemporaryFile(PART) as spool:
            for chunk in chunks:
                try:
                    spool.write(chunk)
                    spool.flush()
                except OSError as error:
                    raise Unready(
                        f"can't buffer an upload to S3 in {tempfile.gettempdir()}: {error.strerror}; set TMPDIR"
                    ) from error
            size = spool.tell()
            spool.seek(0)
            self._put(name, spool, size)
        return size

    def get(self, name: str, start: int = 0, end: int | None = None) -> bytes:
        return b"".join(self._parts(checked_name(name), start, end))

    def stream(self, name: str) -> Iterator[bytes]:
        parts = self._parts(checked_name(name), 0, None)
        started = chain([next(parts, b"")], parts)
        return (part[start : start + CHUNK] for part in started for start in range(0, len(part), CHUNK))

    def size(self, name: str) -> int:
        try:
            with self._errors(name):
                return self._client.head(checked_name(name))["size"]
        except MissingObject:
            # An answer to HEAD has no body, so only a GET shows whether the whole bucket is missing.
            self.get(name, 0, 1)
            raise

    def delete(self, names: Iterable[str]) -> None:
        left = iter([checked_name(name) for name in names])
        while batch := [*islice(left, PAGE)]:
            with self._errors():
                self._client.delete(batch)

    def delete_prefix(self, prefix: str) -> None:
        checked_name(checked_prefix(prefix)[:-1])
        self.delete(found.name for found in self.list(prefix))

    def list(self, prefix: str = "") -> Iterator[ObjectInfo]:
        checked_prefix(prefix)
        last, count = None, PAGE
        # SeaweedFS can end a list after its first page. So after a full one, ask again for what follows.
        while count >= PAGE:
            count = 0
            with self._errors():
                for found in chain.from_iterable(self._client.list(prefix or None, offset=last, chunk_size=PAGE)):
                    last, count = found["path"], count + 1
                    if is_name(last):
                        yield ObjectInfo(last, found["size"], found["last_modified"].timestamp())

    def check(self) -> None:
        probe(self)

    def close(self) -> None:
        """Obstore closes its connections when this object is deleted."""

    def _put(self, name: str, data: bytes | IO[bytes], size: int) -> None:
        with self._errors():
            self._client.put(name, data, use_multipart=size > PART, chunk_size=PART, max_concurrency=2)

    def _parts(self, name: str, start: int, end: int | None) -> Iterator[bytes]:
        """Yield a range, with a request for each PART. So a slow reader or a large object needs no longer limit."""
        if end is not None and end <= start:
            self.size(name)
            return
        versions: set[object] = set()
        while end is None or start < end:
            stop = start + PART if end is None else min(start + PART, end)
            with self._errors(name):
                try:
                    answer = self._client.get(name, options={"range": (start, stop)})
                except BaseError as error:
                    # S3 refuses a range that starts at or after the end, also in an empty object.
                    if status_of(error) == "416" and not versions:
                        return
                    raise
                meta, part = answer.meta, bytes(answer.bytes())
            # SeaweedFS gives all objects with the same number of parts the same ETag.
            versions.add((meta["e_tag"], meta["size"], meta["last_modified"]))
            if len(versions) > 1:
                raise Unready(f"{name} in {self.place} was replaced while it was read; try again")
            yield part
            start, end = stop, meta["size"] if end is None else min(end, meta["size"])

    @contextmanager
    def _errors(self, name: str = "") -> Iterator[None]:
        try:
            yield
        except (BaseError, OSError) as error:
            raise translate(error, self._bucket, name, self._timeout) from None


@contextmanager
def _without_ambient_settings(bucket: Bucket) -> Iterator[None]:
    """Hide AWS_* variables while a client is created, and proxies if the server is on this machine.

    obstore always reads them, and has no option against it. They could add a token or name another endpoint.
    """
    pattern = r"AWS_.*|(https?|all)_proxy" if bucket.is_local else r"AWS_.*"
    with _ENVIRONMENT:
        hidden = {name: os.environ.pop(name) for name in [*os.environ] if re.fullmatch(pattern, name, re.IGNORECASE)}
        try:
            yield
        finally:
            os.environ.update(hidden)
