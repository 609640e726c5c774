"""Which files `files` selects, refuses and warns of."""

import os
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from dts_client import bundle_files
from dts_client.bundle_files import select
from dts_client.bundle_format import InvalidBundle


def write(folder: Path, *names: str, text: str = "") -> None:
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(text.encode())


def git(folder: Path, *words: str) -> None:
    subprocess.run(["git", *words], cwd=folder, check=True, capture_output=True)


def paths(selection: object, folder: Path | None) -> list[str]:
    return [entry.path for entry in select(selection, folder).entries]


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    top = tmp_path / "shop"
    write(top, "src/a.py", "src/.env", "jobs/a.yaml")
    write(top, ".gitignore", text=".env\n*.log\n!keep.log\nbuild/\n.venv\n")
    git(top, "init")
    return top


@pytest.mark.long
@pytest.mark.parametrize(
    ("selection", "expected"),
    [
        (["./a.py", Path("a.py")], ["a.py"]),
        (["*.py"], ["[a].py", "a.py"]),
        (["[a].py"], ["[a].py"]),
        (["**/?.py"], ["a.py", "sql/deep/b.py"]),
        (["*/*.sql"], ["sql/报 表.sql"]),
        *(([name], ["sql/deep/b.py", "sql/报 表.sql"]) for name in ("sql/", "sql/**", "s*")),
        ({"root": "sql", "include": ["deep"]}, ["deep/b.py"]),
    ],
)
def test_files_folders_and_patterns_are_selected(tmp_path: Path, selection: object, expected: list[str]) -> None:
    write(tmp_path, "a.py", "[a].py", "sql/报 表.sql", "sql/deep/b.py")
    assert paths(selection, tmp_path) == expected


@pytest.mark.long
@pytest.mark.parametrize(
    ("selection", "message"),
    [
        *((wrong, "write a list of paths") for wrong in ("a.py", (), {"root": "."})),
        ({"include": ["a.py"], "exclude": []}, "unknown field 'exclude'"),
        *(([wrong], "is not a path") for wrong in (1.1, "", "a\0")),
        (["a.py", "*.sql"], r"'\*.sql' matches no file"),
        (["a.py/b"], "'a.py/b' matches no file"),
        *(([wrong], "must be a relative path") for wrong in ("../a.py", "/a.py")),
        ({"root": "none", "include": ["."]}, "'none' must be a folder"),
        ({"root": "..", "include": ["."]}, "in no git work tree"),
    ],
)
def test_an_invalid_selection_is_refused(tmp_path: Path, selection: object, message: str) -> None:
    write(tmp_path, "a.py")
    with pytest.raises(InvalidBundle, match=message):
        select(selection, tmp_path)


@pytest.mark.parametrize("name", [".", "link", "l*"])
@pytest.mark.parametrize(
    ("target", "message"),
    [("../outside", "leaves"), ("..", "leaves"), ("none", "broken"), ("link", "circular"), (".", "circular")],
)
def test_a_bad_link_is_refused(tmp_path: Path, name: str, target: str, message: str) -> None:
    write(tmp_path, "outside", "root/a")
    (tmp_path / "root/link").symlink_to(target)
    with pytest.raises(InvalidBundle, match=f"'link' is a .*{message}"):
        select([name], tmp_path / "root")


@pytest.mark.long
@pytest.mark.parametrize("name", [".", "pipe"])
def test_a_special_file_is_refused(tmp_path: Path, name: str) -> None:
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(InvalidBundle, match="'pipe' is a special file"):
        select([name], tmp_path)


@pytest.mark.long
def test_too_many_bytes_or_files_are_refused_before_reading(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(tmp_path, "data/a", "data/huge")
    os.truncate(tmp_path / "data/huge", 2**39)
    with pytest.raises(InvalidBundle, match="256 MiB; the largest is data/huge"):
        select(["data"], tmp_path)
    monkeypatch.setattr(bundle_files, "MAX_FILES", 1)
    with pytest.raises(InvalidBundle, match="'data': a bundle has at most"):
        select(["data"], tmp_path)
    (tmp_path / "data/huge").unlink()


@pytest.mark.long
def test_the_id_follows_the_executable_bit_but_no_other_metadata(tmp_path: Path) -> None:
    write(tmp_path, "a")
    before = select(["a"], tmp_path).bundle_id
    os.utime(tmp_path / "a", (0, 0))
    (tmp_path / "a").chmod(0o600)
    assert select(["."], tmp_path).bundle_id == before
    (tmp_path / "a").chmod(0o700)
    assert select(["."], tmp_path).bundle_id != before


@pytest.mark.long
def test_a_file_that_changes_after_its_selection_is_not_packed(tmp_path: Path) -> None:
    write(tmp_path, "a")
    selected = select(["a"], tmp_path)
    write(tmp_path, "a", text="new")
    with pytest.raises(InvalidBundle, match="a changed"):
        selected.pack()
    (tmp_path / "a").unlink()
    with pytest.raises(InvalidBundle, match="a can't be read"):
        selected.pack()


@pytest.mark.long
def test_outside_a_repository_hidden_files_and_packages_are_left_out(tmp_path: Path) -> None:
    write(tmp_path, "a.py", ".env", ".venv/x", "env/pyvenv.cfg", "__pycache__/a.pyc")
    assert paths(["."], tmp_path) == ["a.py"]
    left_out, named = select([".", ".env"], tmp_path).warnings
    assert left_out.startswith(".venv, env: left out")
    assert named.startswith(".env: sent because it is named")


@pytest.mark.needs("git")
@pytest.mark.parametrize("trouble", ["no git", "another owner", "a copied submodule"])
def test_a_deployed_checkout_sends_folders(repository: Path, trouble: str, monkeypatch: pytest.MonkeyPatch) -> None:
    write(repository, "src/a.log", "src/keep.log", "src/build/a", "src/.token")
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")
    if trouble == "no git":
        monkeypatch.setenv("PATH", str(repository))
    elif trouble == "another owner":
        os.chown(repository, 1, 1)
    else:
        (repository / ".git").rename(repository.parent / "elsewhere")
        write(repository, ".git", text="gitdir: ../.git/modules/shop\n")
    assert paths(["src"], repository) == ["src/a.py", "src/keep.log"]
    assert [text.split(":")[0] for text in select(["src"], repository).warnings] == ["src/.token", "src/build"]


@pytest.mark.needs("git")
@pytest.mark.long
def test_the_same_files_are_ignored_with_and_without_git(repository: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    names = ("a", "b.csv", "B.CSV", "#c", "!d", "e ", "f1", "报表", "x/a", "x/y/b.csv", "y/x")
    write(repository, *(f"data/{folder}{name}" for name in names for folder in ("", "z/")))
    write(repository, ".git/info/exclude", text="f1\n")
    rules = ["a", "/a", "x/", "x/a", "**/x/a", "z/**", "z/**/b.csv", "*/a", "*.csv\r\n!/b.csv\r\n", "x\n!x/a", "a  "]
    rules += ["#c", r"\#c", r"\!d", "e\\ ", "!f[0-9]", "[^a]", "\ufeff报*", "*\n!*/\n!a", "z/*\n!z/x/", "/", "**/y/"]
    for rule in rules:
        write(repository, "data/.gitignore", text=f"{rule}\n.gitignore")
        expected = paths(["data"], repository)
        with monkeypatch.context() as patch:
            patch.setenv("PATH", str(repository))
            assert paths(["data"], repository) == expected, rule


@pytest.mark.needs("git")
def test_ignored_data_and_empty_folders_get_a_warning(repository: Path) -> None:
    write(repository, "src/prices.csv", "src/old/__pycache__/a.pyc", "src/a.egg-info/x", "src/deep/er/a", "build/x")
    write(repository, "src/.gitignore", text="*.csv\n__pycache__\n*.egg-info")
    (repository / "src/out").mkdir()
    empty, ignored = select(["src/"], repository).warnings
    assert empty.startswith("src/out: left out, because the folder has no file")
    assert ignored.startswith("src/prices.csv: left out, because git ignores it")
    assert ignored not in select(["src/", "src/prices.csv"], repository).warnings
    assert select(["**/*.py"], repository).warnings == []


def test_the_files_of_git_are_never_sent(tmp_path: Path) -> None:
    write(tmp_path, ".git/HEAD")
    with pytest.raises(InvalidBundle, match="never sent"):
        select([".git/HEAD"], tmp_path)


@pytest.mark.needs("git")
@pytest.mark.long
def test_folders_leave_out_what_git_ignores(repository: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(repository, "keep.log", ":日 志.log", "build/new", "build/tracked", "inner/a.log", "inner/private")
    (repository / ".venv").symlink_to("..")
    git(repository, "add", "--force", "build/tracked")
    git(repository / "inner", "init")
    git(repository, "update-index", "--add", "--cacheinfo", f"160000,{'1' * 40},inner")
    write(repository, "inner/.git/info/exclude", text="private")
    monkeypatch.setenv("GIT_DIR", str(repository / ".git"))
    expected = [".gitignore", "build/tracked", "inner/a.log", "jobs/a.yaml", "keep.log", "src/a.py"]
    assert paths(["."], repository) == paths(["**/*"], repository) == expected


@pytest.mark.needs("git")
@pytest.mark.long
def test_an_ignored_file_is_sent_only_by_its_name(repository: Path) -> None:
    write(repository, "build/a")
    for name in ("src/.e*", "build"):
        with pytest.raises(InvalidBundle, match="leave out ignored files"):
            select([name], repository)
    selected = select(["src", "src/.env", "build/a"], repository)
    assert len(selected.entries) == 3
    assert selected.warnings[0].startswith("build/a, src/.env: sent because it is named, although git ignores it")


@pytest.mark.needs("git")
@pytest.mark.long
def test_links_become_copies_but_bring_no_ignored_file(repository: Path) -> None:
    (repository / "jobs/code").symlink_to("../src")
    (repository / "jobs/settings").symlink_to("../src/.env")
    assert paths(["jobs"], repository) == ["jobs/a.yaml", "jobs/code/a.py"]
    assert select(["jobs"], repository).warnings[0].startswith("jobs/settings: left out")


@pytest.mark.needs("git")
@pytest.mark.long
def test_the_root_of_a_file_stays_in_its_work_tree(repository: Path) -> None:
    assert paths({"root": "../src", "include": ["."]}, repository / "jobs") == ["a.py"]
    assert paths({"root": repository / "src", "include": ["."]}, None) == ["a.py"]
    with pytest.raises(InvalidBundle, match="leaves the git work tree"):
        select({"root": "../..", "include": ["."]}, repository / "jobs")


@pytest.mark.needs("git")
@pytest.mark.long
def test_a_folder_is_refused_if_git_fails(repository: Path) -> None:
    write(repository, ".git/config", text="[")
    with pytest.raises(InvalidBundle, match=r"git failed with .*config"):
        select(["src"], repository)


@pytest.mark.long
def test_a_gitignore_also_counts_outside_a_repository(tmp_path: Path) -> None:
    write(tmp_path, "src/a.py", "src/key.pem")
    write(tmp_path, ".gitignore", text="*.pem")
    assert paths({"root": "src", "include": ["."]}, tmp_path) == ["a.py"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("exclusion", "left_out", "warning"),
    [
        *((name, "tests/t.py", "") for name in ("!tests/", "!tests", "!tests/**", "!*/t.py", "!**/tests/")),
        ("!**/*.md", "a.md [a].md src/b.md", ""),
        ("![a].md", "[a].md", ""),
        ("!./*.md", "a.md [a].md", ""),
        ("!*.md", "a.md [a].md", "write '!**/*.md' for all"),
        ("!./*/", "src/b.md tests/t.py", ""),
        ("!test/", "", "!test/: excludes nothing"),
    ],
)
def test_an_exclusion_leaves_files_out(tmp_path: Path, exclusion: str, left_out: str, warning: str) -> None:
    write(tmp_path, *(names := {"a.md", "[a].md", "src/b.md", "tests/t.py"}))
    assert set(paths([exclusion, "."], tmp_path)) == names - set(left_out.split())
    assert [warning in text for text in select([".", exclusion], tmp_path).warnings] == ([True] if warning else [])


@pytest.mark.long
@pytest.mark.parametrize(
    ("selection", "message"),
    [
        (["!tests/"], "only exclusions"),
        (["tests/t.py", "!tests/"], "'!tests/' excludes it"),
        (["tests/", "!**/*.py"], "matches no file"),
        *(([".", name], "after the `!`") for name in ("!", "!/tests", "!../a")),
    ],
)
def test_exclusions_that_make_no_sense_are_refused(tmp_path: Path, selection: list[str], message: str) -> None:
    write(tmp_path, "tests/t.py")
    with pytest.raises(InvalidBundle, match=message):
        select(selection, tmp_path)


@pytest.mark.long
def test_a_file_whose_name_begins_with_the_mark_is_still_sent(tmp_path: Path) -> None:
    write(tmp_path, "!a.txt", "a.txt", "!old/b.py")
    assert paths(["!a.txt"], tmp_path) == paths(["!*.txt"], tmp_path) == ["!a.txt"]
    assert paths(["!old/*.py", "a.txt"], tmp_path) == paths([".", "!!a.txt"], tmp_path) == ["!old/b.py", "a.txt"]


@pytest.mark.long
def test_links_neither_bring_excluded_files_back_nor_fail_in_an_excluded_folder(tmp_path: Path) -> None:
    write(tmp_path, "a.py", "private/key")
    (tmp_path / "key").symlink_to("private/key")
    (tmp_path / "private/broken").symlink_to("nothing")
    assert paths([".", "!private/"], tmp_path) == ["a.py"]


@pytest.mark.long
def test_an_sqlite_database_is_refused_unless_it_is_only_read(tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "seen.db")) as database:
        database.execute("create table seen (url)")
    write(tmp_path, "job.py", "other.db", text="sqlite3.connect('seen.db')")
    for selection in (["."], ["seen.db"]):
        with pytest.raises(InvalidBundle, match=r"'seen\.db' is an SQLite database"):
            select(selection, tmp_path)

    write(tmp_path, "job.py", text="sqlite3.connect('file:seen.db?mode=ro', uri=True)")
    assert select(["."], tmp_path).warnings == []
    (tmp_path / "seen.db").chmod(0o444)
    assert select(["seen.db"], tmp_path).warnings == []


@pytest.mark.long
def test_a_dotenv_file_is_refused_until_it_is_named_excluded_or_ignored(repository: Path) -> None:
    def sent(*names: str) -> set[str]:
        return {entry.path for entry in select(names, repository).entries}

    assert "src/.env" not in sent("src")
    write(repository, ".gitignore", "src/.env.example", "src/.env.local.sample", "src/env.py")
    with pytest.raises(InvalidBundle, match=r"'src/\.env' usually has passwords.* '!src/\.env'"):
        sent("src")
    assert sent("src", "!src/.env") == {"src/a.py", "src/env.py", "src/.env.example", "src/.env.local.sample"}
    assert "src/.env" in sent("src", "src/.env")


@pytest.mark.long
@pytest.mark.parametrize(
    "name",
    [
        *(".env.production", ".env-local", ".envrc", "deep/prod.env", ".env~", ".flaskenv"),
        *(".env/production", ".envs/.production/.postgres", ".pgpass", ".netrc", "id_rsa", "keys/id_ed25519"),
    ],
)
def test_other_files_of_variables_and_links_to_them_are_refused_too(repository: Path, name: str) -> None:
    write(repository, ".gitignore", text="/src/.env")
    write(repository, name)
    (repository / "jobs/settings").symlink_to(f"../{name}")
    for selection in (["."], ["**/*"], ["jobs"]):
        with pytest.raises(InvalidBundle, match="usually has passwords"):
            select(selection, repository)


@pytest.mark.long
def test_a_virtual_environment_named_env_and_a_public_key_are_sent(repository: Path) -> None:
    harmless = [".env/bin/activate", ".env/pyvenv.cfg", ".envs/.gitkeep", ".envs/postgres.example", "id_rsa.pub"]
    write(repository, ".gitignore", text="/src/.env")
    write(repository, *harmless)
    assert set(paths(["."], repository)) >= set(harmless)


@pytest.mark.long
def test_the_advice_for_a_dotenv_file_that_git_tracks_works(repository: Path) -> None:
    git(repository, "add", "--force", "src/.env")
    with pytest.raises(InvalidBundle, match=r"only after `git rm --cached src/\.env`"):
        select(["."], repository)
    git(repository, "rm", "--cached", "src/.env")
    assert "src/.env" not in paths(["."], repository)


@pytest.mark.parametrize(("root", "message"), [("..", "leaves"), ("inner/.git", "must be a folder outside")])
def test_a_root_above_its_file_or_in_the_files_of_git_is_refused(tmp_path: Path, root: str, message: str) -> None:
    write(tmp_path, "private", "jobs/inner/.git/HEAD")
    with pytest.raises(InvalidBundle, match=message):
        select({"root": root, "include": ["."]}, tmp_path / "jobs")
