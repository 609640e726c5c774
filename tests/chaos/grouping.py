"""Groups equal violations, so that hundreds of one kind don't hide a rare one."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator

EXAMPLES = 3
VARYING = re.compile(r"(?<= )[^\s\d]*\d\S*")
"""Words with digits are ids, times or counts. The first word stays, because it can name an invariant."""


def grouped(violations: Iterable[str]) -> Iterator[str]:
    """Yield the lines to print, the rarest kind first. The evidence below a first line is not compared."""
    groups = defaultdict(list)
    for violation in violations:
        first_line = violation.partition("\n")[0]
        groups[VARYING.sub("…", first_line)].append(violation)
    for pattern, equal in sorted(groups.items(), key=lambda group: len(group[1])):
        if len(equal) <= EXAMPLES:
            yield from equal
        else:
            yield f"{len(equal):,} times: {pattern}"
            yield from (f"  {violation}" for violation in equal[:EXAMPLES])
