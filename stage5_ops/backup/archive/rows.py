"""The archive's records as lines of JSON. Internal.

They have what Redis had, and no derived column or index, so later schemas can restore them, too. A line is one of:

    ["workflow", id, created, revision, hash]
    ["task", id, created, ended, revision, hash, history, [[attempt, size, object, Base64 of inline output], ...]]
    ["audit", id, fields]
"""

import json
from base64 import b64decode, b64encode

from stage5_ops.archive.sql.records import ArchivedOutput, ArchivedTask, ArchivedWorkflow, AuditRecord
from stage5_ops.backup.errors import BadBackup

Row = ArchivedWorkflow | ArchivedTask | AuditRecord


def line_of(row: Row) -> bytes:
    """Return a record as a line of the backup."""
    values: list[object]
    if isinstance(row, ArchivedTask):
        outputs = [[one.attempt, one.size, one.key, b64encode(one.data).decode()] for one in row.outputs]
        values = ["task", row.task_id, row.created_ms, row.ended_ms, row.revision, row.fields, row.history, outputs]
    elif isinstance(row, ArchivedWorkflow):
        values = ["workflow", row.workflow_id, row.created_ms, row.revision, row.fields]
    else:
        values = ["audit", *row]
    return json.dumps(values, separators=(",", ":")).encode() + b"\n"


def parse_line(line: bytes) -> Row:
    """Read a line of the backup. Raises BadBackup."""
    match json.loads(line):
        case ["task", task_id, created, ended, revision, fields, history, outputs]:
            stored = [ArchivedOutput(attempt, size, key, b64decode(data)) for attempt, size, key, data in outputs]
            return ArchivedTask(task_id, created, ended, revision, fields, history, stored)
        case ["workflow", workflow_id, created, revision, fields]:
            return ArchivedWorkflow(workflow_id, created, fields, revision)
        case ["audit", entry_id, fields]:
            return AuditRecord(entry_id, fields)
    raise BadBackup("the backup's archive has a line that dts did not write. Use another backup")
