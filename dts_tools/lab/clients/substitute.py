"""The command line of a substitute: a small replacement for a program that pip can't install."""

from argparse import ArgumentParser
from typing import NoReturn


class SubstituteParser(ArgumentParser):
    """Its help and its errors say that this is not the original, and which package has that."""

    def __init__(self, name: str, package: str) -> None:
        notice = (
            f"This is dts's substitute for {name}, with only the options that the lessons use. "
            f"For the original, install the package {package}."
        )
        super().__init__(name, description=notice, add_help=False, allow_abbrev=False)
        self.add_argument("--help", "--version", action="help")

    def error(self, message: str) -> NoReturn:
        super().error(f"{message}\n{self.description}")
