"""All routes and pages of an application, for tests that try each of them."""

import re
from dataclasses import dataclass

from tests.stage5.system.runners.world import Seen, Visitor, World

LIVE = {"X-Live": "1", "X-Live-Since": "0"}
_PARAMETER = re.compile(r"<(?:\w+:)?([a-z]+)\w*>")


@dataclass(frozen=True)
class Endpoint:
    """A route of the API, or a page. `path` has its parameters in angle brackets."""

    method: str
    path: str
    is_page: bool

    def __str__(self) -> str:
        return f"{self.method} {self.path}"

    def paths(self, ids: dict[str, list[str]]) -> list[tuple[str, str]]:
        """Return its path for each of the objects that fit, and the object's id."""
        found = _PARAMETER.search(self.path)
        return [(self.path_of(one), one) for one in ids.get(found[1], ())] if found else []

    def path_of(self, object_id: str) -> str:
        path = self.path.replace("/runs/<number>", "/runs/1").replace("<day>", "2027-03-01")
        return _PARAMETER.sub(object_id, path)

    def ask(self, visitor: Visitor, path: str) -> Seen:
        if path.endswith(":search"):
            path += "?grep=output"
        if not self.is_page:
            return visitor.call(path, self.method, {} if path.endswith("/runs") and self.method == "POST" else None)
        seen = visitor.page(path, self.method)
        if path == "/logout":
            visitor.log_in()
        return seen


def endpoints(world: World) -> list[Endpoint]:
    """Return those of the application; reading comes first."""
    found = [
        Endpoint(method, rule.rule, rule.endpoint.startswith("console."))
        for rule in world.app.url_map.iter_rules()
        for method in (rule.methods or set()) - {"HEAD"}
    ]
    return sorted(found, key=lambda one: (one.method != "GET", one.method == "DELETE", str(one)))
