"""The archive's records as lines of JSON.

They have what Redis had, and no derived column or index, so later schemas can restore them, too. A line is one of:

    ["workflow", id, created, revision, hash]
    ["task", id, created, ended, revision, hash, history, [[attempt, size, object, Base64 of inline output], ...]]
    ["audit", id, fields]
"""

import json
import re
from base64 import b64decode, b64encode
from collections.abc import Iterable

from stage5_ops.history.archive.objects.names import checked_name
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedTask, ArchivedWorkflow, AuditRecord
from stage5_ops.hosting.backup.errors import BadBackup

Row = ArchivedWorkflow | ArchivedTask | AuditRecord


def line_of(row: Row) -> bytes:
    """Return a record as a line of the backup."""
    values: list[object]
    if isinstance(row, ArchivedTask):
        outputs = [[output.attempt, output.size, output.key, b64encode(output.data).decode()] for output in row.outputs]
        values = ["task", row.task_id, row.created_ms, row.ended_ms, row.revision, row.fields, row.history, outputs]
    elif isinstance(row, ArchivedWorkflow):
        values = ["workflow", row.workflow_id, row.created_ms, row.revision, row.fields]
    else:
        values = ["audit", *row]
    return json.dumps(values, separators=(",", ":")).encode() + b"\n"


def parse_line(line: bytes) -> Row:
    """Read a line of the backup. Raises BadBackup."""
    match json.loads(line):
        case ["task", str(task_id), int(created), int(ended), int(revision), dict(fields), list(history), outputs]:
            stored = [
                ArchivedOutput(int(attempt), int(size), key and checked_name(key), b64decode(data))
                for attempt, size, key, data in outputs
            ]
            return ArchivedTask(task_id, created, ended, revision, fields, history, stored)
        case ["workflow", str(workflow_id), int(created), int(revision), dict(fields)]:
            return ArchivedWorkflow(workflow_id, created, fields, revision)
        case ["audit", str(entry_id), dict(fields)] if re.fullmatch(r"[0-9]{1,18}-[0-9]{1,18}", entry_id):
            return AuditRecord(entry_id, fields)
    raise BadBackup("the backup's archive has a line that dts did not write. Use another backup")


def check_rows(lines: Iterable[bytes]) -> None:
    """Read all lines. Raises BadBackup, ValueError and TypeError."""
    for row in map(parse_line, lines):
        if not all(isinstance(value, str) for value in row.fields.values()):
            raise TypeError("a field is not text")
        numbers = [] if isinstance(row, AuditRecord) else [row.created_ms, row.revision, getattr(row, "ended_ms", 0)]
        if any(number.bit_length() > 63 for number in numbers):
            raise ValueError("a number is too large for the database")
