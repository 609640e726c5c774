"""Schemas of the OpenAPI document that have another name now. Generated clients name their classes after them."""

RENAMED_SCHEMAS = {
    "JobRevision": "ListedJobRevision",
    "Member": "WorkflowTaskSpec",
    "ScheduleDocument": "ScheduleListed",
}
"""The old name -> the new name. The document has both."""
