"""A registry in a JSON file: dts up 3 --registry file_registry:FileRegistry"""

import fcntl
import json
from contextlib import contextmanager
from pathlib import Path

from common.registries.document import DocumentRegistry


class FileRegistry(DocumentRegistry):
    """The lock lets only one candidate win. The rename means that a killed process leaves no half-written file."""

    @contextmanager
    def transaction(self):
        file, draft = Path("registry.json"), Path("registry.new")
        with Path("registry.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            document = json.loads(file.read_text()) if file.exists() else {}
            yield document
            draft.write_text(json.dumps(document, indent=1))
            draft.replace(file)
