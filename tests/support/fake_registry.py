"""A simple registry in this process, whose members and leaders the test sets."""

import threading
from collections.abc import Callable, Mapping
from itertools import count

from common.contracts import MemberInfo, Registration
from common.domain.term import Term


class FakeCandidacy:
    def __init__(self, registry: FakeRegistry, candidate: str, lead: Callable[[Term], None]) -> None:
        self.registry, self.candidate, self.lead = registry, candidate, lead
        self.term: Term | None = None
        self.closed = threading.Event()
        self.thread = threading.Thread(target=self.stand, daemon=True)
        self.thread.start()

    def stand(self) -> None:
        while not self.closed.is_set():
            if self.registry.leadership.acquire(timeout=0.01):
                try:
                    self.term = self.registry.term = Term(self.candidate, next(self.registry.epochs))
                    if not self.closed.is_set():
                        self.lead(self.term)
                finally:
                    self.registry.leadership.release()

    def close(self) -> None:
        self.closed.set()
        if self.term:
            self.term.lost.set()
        self.thread.join()


class FakeWatch:
    def __init__(self, registry: FakeRegistry, changed: Callable[[Mapping[str, MemberInfo]], None]) -> None:
        self.registry, self.changed = registry, changed
        registry.watches.append(self)
        changed(dict(registry.present))

    def close(self) -> None:
        self.registry.watches.remove(self)


class FakeRegistry:
    def __init__(self, first_epoch: int = 1) -> None:
        self.present: dict[str, MemberInfo] = {}
        self.watches: list[FakeWatch] = []
        self.leadership = threading.Lock()
        self.epochs = count(first_epoch)
        self.term: Term | None = None

    def put(self, member: str, info: MemberInfo | None, *, tell: bool = True) -> None:
        """Add or remove a member."""
        if info is None:
            self.present.pop(member, None)
        else:
            self.present[member] = info
        for watch in list(self.watches) if tell else []:
            watch.changed(dict(self.present))

    def members(self, group: str) -> Mapping[str, MemberInfo]:
        return dict(self.present)

    def watch(self, group: str, changed: Callable[[Mapping[str, MemberInfo]], None]) -> FakeWatch:
        return FakeWatch(self, changed)

    def campaign(self, office: str, candidate: str, lead: Callable[[Term], None]) -> FakeCandidacy:
        return FakeCandidacy(self, candidate, lead)

    def leader(self, office: str) -> tuple[str, int] | None:
        return None

    def register(self, group: str, member: str, info: MemberInfo) -> Registration:
        raise NotImplementedError

    def close(self) -> None: ...
