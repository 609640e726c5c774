"""`make docs`: builds the documentation of a checkout into a site, with Zensical.

The pages are copied to build/docs/source under the paths that they have in the repository, so the same links work in
both places. The indexes give the navigation, and docs/site.yml all other settings. The copies also get what
only a site can show: source code, and recordings of the demos.
"""

import base64
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Collection, Sequence
from pathlib import Path

import click
import yaml

from dts_tools import manual
from dts_tools.demo.engine.texts import load
from dts_tools.learning_path.reading import reading_guide
from dts_tools.manual.chinese import join_lines
from dts_tools.manual.links import broken_links
from dts_tools.manual.listings import with_code, with_excerpts
from dts_tools.manual.recordings import STAGES, record_demos
from dts_tools.manual.source_links import with_source_pages
from dts_tools.tiny.versions import VERSIONS

ROOT = Path(__file__).parents[2]
BUILD = ROOT / "build" / "docs"
SOURCE = BUILD / "source"
FILES = (
    "README*.md",
    "CHANGELOG.md",
    "LICENSE",
    "docs/*.md",
    "docs/reference/*.md",
    "docs/images/*",
    "stage*_*/README*.md",
    "common/README*.md",
    "dts_client/README.md",
)
"""What the site has. A link to any other Markdown file, like one for contributors, becomes plain text."""
DEMO_HEADING = re.compile(r"^## .*(demo|演示)\n", re.MULTILINE)

MERMAID_VERSION = "12.4.0"
MERMAID_SHA512 = "cII7fR5OzFkskAY3AYYOR7q0Hk3ZFEZS4Gu3h5tSxgHnOpoyhpzYScPUifyOx2voCuIGpjkQKPJ2NxjTiozXKQ=="
"""As printed by `npm view @mermaid-js/tiny@VERSION dist.integrity`."""


def main() -> None:
    """Build the site. Exits with an error if a link or an anchor is broken."""
    copy_pages()
    shutil.copytree(ROOT / "docs" / "theme", BUILD / "theme", dirs_exist_ok=True)
    recordings = record_demos(ROOT, BUILD / "recordings")
    for file in recordings.values():
        shutil.copy(file, SOURCE)
    extend_pages(SOURCE, recordings)
    if shutil.which("npm"):
        add_mermaid()
    else:
        click.echo("npm is not installed, so browsers will load Mermaid for the diagrams from unpkg.com.", err=True)
    config = BUILD / "mkdocs.yml"
    settings = (ROOT / "docs" / "site.yml").read_text(encoding="utf-8")
    config.write_text(settings + yaml.safe_dump({"nav": navigation()}), encoding="utf-8")
    command = [sys.executable, "-m", "zensical", "build", "--clean", "--config-file", str(config)]
    if subprocess.run(command, check=False).returncode:
        sys.exit("Zensical can't build the site. Correct the repository's files, not their copies in build/docs.")
    if broken := broken_links(BUILD / "site"):
        advice = "Correct these links in the Markdown files."
        sys.exit("\n".join([*broken, advice]))
    click.echo("To read it, run: python3 -m http.server --bind 127.0.0.1 --directory build/docs/site")


def copy_pages() -> None:
    """Replace the content of SOURCE by the pages and their pictures."""
    shutil.rmtree(SOURCE, ignore_errors=True)
    for file in (file for pattern in FILES for file in ROOT.glob(pattern)):
        copy = SOURCE / file.relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, copy)


def extend_pages(source: Path, recorded: Collection[int]) -> None:
    """Give the pages in `source` their code, their language, and links to the `recorded` demos."""
    for page in sorted(source.rglob("*.md")):
        text, name = page.read_text(encoding="utf-8"), page.relative_to(source).as_posix()
        language = "zh-CN" if name.endswith(".zh-CN.md") else "en"
        stage = int(found[1]) if (found := re.match(r"stage(\d)_", name)) else 0
        if stage in VERSIONS:
            text = with_code(ROOT, stage, text, load("dts_tools.manual", language))
        if stage:
            text = with_excerpts(text, reading_guide(stage, language))
        text = with_source_pages(ROOT, source, name, text)
        if stage or name.startswith(("README.", "docs/teaching.", "docs/index.")):
            links = _demo_links([stage] if stage else STAGES, recorded, language, os.path.relpath(source, page.parent))
            heading = DEMO_HEADING.search(text) if stage else None
            end = heading.end() if heading else text.find("\n## ")
            text = f"{text[:end]}\n{links}\n{text[end:]}"
        if language != "en":
            text = f"---\nlang: {language}\n---\n{join_lines(text)}"
        page.write_text(text, encoding="utf-8")


def _demo_links(stages: Sequence[int], recorded: Collection[int], language: str, top: str) -> str:
    texts = load("dts_tools.manual", language)
    buttons = " ".join(
        f'<a class="md-button md-button--primary" '
        f'href="{top}/demo-{stage}.html?lang={language}">{texts("demo", stage=stage)}</a>'
        for stage in stages
        if stage in recorded
    )
    missing = [texts("missing", stage=stage) for stage in stages if stage not in recorded]
    return "\n\n".join([f"{texts('watch')}<br>{buttons}", *missing] if buttons else missing)


def navigation() -> list[dict[str, object]]:
    """Return Zensical's `nav`: a tab for each group of the index."""
    groups = {heading: _links(pages) for heading, pages in manual.groups().items()}
    chinese = groups.pop("Chinese")
    tabs: list[dict[str, object]] = [{heading: links} for heading, links in groups.items()]
    return [
        {"Home": [{"dts": "README.md"}, {"Where to begin": "docs/index.md"}]},
        *tabs,
        {"中文": [{"中文文档": "docs/index.zh-CN.md"}, *chinese]},
    ]


def _links(pages: Sequence[manual.Page]) -> list[dict[str, str]]:
    return [{page.title: os.path.normpath(f"docs/{page.path}")} for page in pages]


def add_mermaid() -> None:
    """Put Mermaid into the site, and load it on the pages with a diagram. The theme then doesn't ask a CDN for it."""
    script = SOURCE / "mermaid.js"
    with tarfile.open(download_mermaid()) as package:
        for name, target in (("dist/mermaid.tiny.js", script), ("LICENSE", SOURCE / "mermaid.LICENSE.txt")):
            content = package.extractfile(f"package/{name}")
            assert content  # noqa: S101 (the checksum has proved that it is a file)
            target.write_bytes(content.read())
    for page in SOURCE.rglob("*.md"):
        text = page.read_text(encoding="utf-8")
        if "\n```mermaid\n" in text:
            tag = f'<script src="{os.path.relpath(script, page.parent)}"></script>'
            page.write_text(f"{text}\n{tag}\n", encoding="utf-8")


def download_mermaid() -> Path:
    """Return the npm package of Mermaid, which is downloaded once. Exits if that fails or the checksum is wrong."""
    archive = BUILD / f"mermaid-js-tiny-{MERMAID_VERSION}.tgz"
    command = ["npm", "pack", "--loglevel=error", f"@mermaid-js/tiny@{MERMAID_VERSION}"]
    if not archive.exists() and subprocess.run(command, cwd=BUILD, stdout=subprocess.DEVNULL, check=False).returncode:
        sys.exit("npm can't download Mermaid. Check the network and `npm config get registry`, then try again.")
    if base64.b64encode(hashlib.sha512(archive.read_bytes()).digest()).decode() != MERMAID_SHA512:
        sys.exit(f"{archive} has a wrong checksum. Delete it and try again.")
    return archive


if __name__ == "__main__":
    main()
