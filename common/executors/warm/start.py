"""Starts program.py or worker.py as a module, so that Python loads its cached bytecode.

Python would compile a file that is run as a script. That leaves freed memory in the heap, which slows each fork.
"""

import os
import sys

if __name__ == "__main__":
    folder = os.path.dirname(__file__)
    # Tasks must not find the files in this folder by their short names, so they are loaded as a package.
    sys.path[:] = [path for path in sys.path if path not in ("", folder)]
    # With this, decorators of dts_client don't read the application's files.
    vars(sys)["_dts_agent"] = True
    # Without this, the text of a RetryAfter warns that it is ignored.
    vars(sys)["_dts_retry_after"] = True
    package = sys.modules["_dts_warm"] = type(sys)("_dts_warm")
    # outcomes.py is in dts_client. A copy of this folder for another user has its own.
    package.__path__ = [folder, os.path.join(folder, "..", "..", "..", "dts_client")]
    sys.modules["_dts_warm.values"] = __import__("_dts_warm.outcomes").outcomes
    short = "worker" if sys.argv[1] == "worker" else "program"
    program = getattr(__import__(f"_dts_warm.{short}"), short)
    for name in [name for name in sys.modules if name.startswith("_dts_warm")]:
        del sys.modules[name]
    program.main()
