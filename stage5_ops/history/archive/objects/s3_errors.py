"""Translates the errors of obstore.

Their texts quote the server's answer, which can repeat the request's headers. So only its status and code are kept.
"""

import re

from common.domain.errors import Unready
from dts_client.tls import cert_file_problem
from stage5_ops.history.archive.objects.bucket import Bucket
from stage5_ops.history.archive.objects.errors import BUCKET_IN_ENDPOINT, MissingObject

_ADVICE = {
    "SecondLevelDomainForbidden|PathStyleDomainForbidden|VirtualHostDomainRequired|InvalidPathAccess": "needs the "
    "bucket in the host name ({answer}); set DTS_ARCHIVE_S3_ADDRESSING=virtual",
    "NoSuchKey": "treats the bucket's name as an object's ({answer}). " + BUCKET_IN_ENDPOINT,
    "NoSuchBucket": "has no bucket {bucket.name}; create it, or correct DTS_ARCHIVE_FILES",
    "^507|Quota|StorageFull": "is full ({answer}); free some space, or lower DTS_ARCHIVE_RETENTION",
    "RequestTimeTooSkewed": "refuses requests because its clock and this machine's differ; set the clocks",
    "^301|AuthorizationHeaderMalformed": "expects another region; check DTS_ARCHIVE_S3_REGION and _ENDPOINT",
    "^40[13]": "refuses the access key ({answer}); check DTS_ARCHIVE_S3_ACCESS_KEY and DTS_ARCHIVE_S3_SECRET_KEY, and "
    "that the key may read, write, list and delete in {bucket.url}",
    "^429|SlowDown": "is overloaded ({answer}); try again later",
    "^5": "answered {answer}; it may be full or starting, see its log",
    "": "answered {answer}; check that DTS_ARCHIVE_S3_ENDPOINT is the address of an S3 API",
}
"""Messages by a pattern for the answer, like "404 NoSuchBucket". The first that matches counts."""


def translate(error: Exception, bucket: Bucket, name: str, timeout: float) -> Unready:
    """Return the error to raise. `name` is the object that was read, or ''."""
    text, server = str(error), f"the archive's S3 server {bucket.request_endpoint}"
    status = status_of(error)
    code = _first(r"(?:<Code>|code: (?=[A-Z]))(\w{1,60})", text)
    if name and status == "404" and code != "NoSuchBucket":
        return MissingObject.named(name, str(bucket))
    if answer := f"{status} {code}".strip():
        advice = next(advice for pattern, advice in _ADVICE.items() if re.search(pattern, answer))
        return Unready(f"{server} {advice.format(bucket=bucket, answer=answer)}")
    if "invalid list response" in text:
        return Unready(f"{server} sends no list of objects. {BUCKET_IN_ENDPOINT}")
    if re.search("timed ?out", text, re.IGNORECASE):
        return Unready(f"{server} did not answer within {timeout:g} s; check that it runs, and its load")
    if "InvalidCertificate" in text:
        advice = cert_file_problem() or "check its name, or set SSL_CERT_FILE"
        return Unready(f"{server} has a certificate that is not trusted; {advice}")
    return Unready(f"can't reach {server}; check that it runs, and DTS_ARCHIVE_S3_ENDPOINT")


def status_of(error: Exception) -> str:
    """Return the HTTP status of the server's answer, or ''. obstore has it only in the text."""
    return "301" if "redirect without LOCATION" in str(error) else _first(r"status code: (\d{3})", str(error))


def _first(pattern: str, text: str) -> str:
    return found[1] if (found := re.search(pattern, text)) else ""
