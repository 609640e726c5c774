"""A task-manager of stage 5 to fork from. Its crash point is in the file `failpoint` of its working directory."""

import importlib
import os

from common.process import failpoints

os.environ[failpoints.VARIABLE] = "@failpoint"
importlib.reload(failpoints)

for name in ("stage5_ops.__main__", "stage5_ops.archive.services", "stage5_ops.archive.sql.database", "psycopg"):
    importlib.import_module(name)
