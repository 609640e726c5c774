"""Records when this process imports its modules, to compare that with the times of their files."""

import sys
import time


class ImportTimes:
    """An entry of `sys.meta_path` that finds nothing. A module without a time may be as old as the process."""

    def __init__(self) -> None:
        self.times: dict[str, float] = {}
        # Tests may replace the clock later, but the times of files stay real.
        self._now = time.time
        names, importing, since = list(sys.modules), _importing(), 0.0
        # The modules are in the order of their imports, so a known time also holds for all later ones.
        for name in names:
            if name in importing:
                since = self._now()
            elif name == "logging" and not since:
                # A process is older than its Python if a script has used `exec`, perhaps after a deployment.
                import logging

                record = logging.LogRecord("", 0, "", 0, "", None, None)
                since = record.created - record.relativeCreated / 1000
            self.times[name] = since

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        self.times[name] = self._now()


def _importing() -> set[str]:
    """Return the modules whose import is under way. A script or notebook counts while it runs an `import` statement."""
    names, callee = set(), sys._getframe()  # noqa: SLF001
    while frame := callee.f_back:
        name, imports = frame.f_globals.get("__name__", ""), callee.f_code.co_filename.startswith("<frozen importlib")
        if frame.f_code.co_name == "<module>" and (imports or name not in ("__main__", "__mp_main__")):
            names.add(name)
        callee = frame
    return names


IMPORTS = ImportTimes()
sys.meta_path.insert(0, IMPORTS)
