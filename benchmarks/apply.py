"""How long `dts apply` takes for many jobs, one file each, with a real `dts server`.

python -m benchmarks.apply [--jobs 2000]
"""

import argparse
import tempfile
import time
from pathlib import Path

import click

from tests.stage5.agents.joined.servers import Site

JOB = """jobId: report-{number}
params:
  day: {{type: date, default: yesterday}}
task:
  content: ./report --day "$PARAM_DAY" --number {number}
schedule: {{cron: "{minute} 2 1 1 *", timezone: Europe/Berlin}}
"""


def main() -> None:
    """Print the seconds of each step."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=2000)
    count = parser.parse_args().jobs
    with tempfile.TemporaryDirectory() as home, Site(Path(home)) as site:
        site.start()
        folder = Path(home, "jobs")
        folder.mkdir()
        files = [folder / f"{number}.yaml" for number in range(count)]

        def measure(what: str) -> None:
            start = time.monotonic()
            done = site.dts("apply", folder, "--prune")
            if done.returncode:
                raise SystemExit(done.stderr)
            click.echo(f"{what:<16}{time.monotonic() - start:6.1f} s")

        for number, file in enumerate(files):
            file.write_text(JOB.format(number=number, minute=number % 60))
        measure("create all")
        measure("no change")
        files[0].write_text(JOB.format(number=0, minute=1))
        measure("change one")
        for file in files[1:]:
            file.unlink()
        measure("prune the rest")


if __name__ == "__main__":
    main()
