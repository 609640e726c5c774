"""The functions of dts_client/outcomes.py that the programs in this folder use.

The Python of a task may have no dts, so there start.py loads that file in place of this one.
"""

from dts_client.outcomes import Refused, arguments, brief, raised, returned, returned_json, to_json, trim_traceback

__all__ = ["Refused", "arguments", "brief", "raised", "returned", "returned_json", "to_json", "trim_traceback"]
