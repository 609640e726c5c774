"""`make reference`: rewrites the generated tables in all Markdown files from the code."""

import click

from tests.reference.blocks import PAGES, regenerated
from tests.reference.tables import GENERATORS
from tests.support.doc_pages import ROOT


def main() -> None:
    for page in PAGES:
        before = page.read_text(encoding="utf-8")
        try:
            after = regenerated(before, GENERATORS)
        except ValueError as error:
            raise SystemExit(f"{page.relative_to(ROOT)}: {error}") from error
        if after != before:
            page.write_text(after, encoding="utf-8")
            click.echo(f"updated {page.relative_to(ROOT)}")


if __name__ == "__main__":
    main()
