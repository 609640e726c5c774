"""The floor for tasks that are programs: os.posix_spawn in a loop, one loop for each core.

`python -m dts_tools.bench.spawn_baseline COUNT PROGRAM [ARGUMENT]...` is one loop. It prints "ready", waits for a
line on standard input, starts the programs, and prints "done".
"""

import os
import subprocess
import sys
import time
from collections.abc import Sequence


def spawn_rate(argv: Sequence[str], count: int) -> float:
    """Start a program about `count` times in the fastest way, and return how many ended per second."""
    loops = len(os.sched_getaffinity(0))
    each = -(-count // loops)
    command = [sys.executable, "-P", "-m", "dts_tools.bench.spawn_baseline", str(each), *argv]
    children = [
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) for _ in range(loops)
    ]
    try:
        for child in children:
            _expect(child, "ready")
        begun = time.perf_counter()
        for child in children:
            _start(child)
        for child in children:
            _expect(child, "done")
        return loops * each / (time.perf_counter() - begun)
    finally:
        for child in children:
            child.kill()
            child.communicate()


def _expect(child: subprocess.Popen[str], word: str) -> None:
    printed = child.stdout.readline().strip() if child.stdout else ""
    if printed != word:
        raise RuntimeError(f"a loop printed {printed!r} instead of {word!r}")


def _start(child: subprocess.Popen[str]) -> None:
    if child.stdin:
        child.stdin.write("go\n")
        child.stdin.flush()


def main(count: int, argv: Sequence[str]) -> None:
    """Run one loop. `spawn_rate` starts this."""
    sys.stdout.write("ready\n")
    sys.stdout.flush()
    sys.stdin.readline()
    for _ in range(count):
        os.waitpid(os.posix_spawnp(argv[0], list(argv), os.environ), 0)
    sys.stdout.write("done\n")
    sys.stdout.flush()


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2:])
