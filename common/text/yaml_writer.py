"""Writes YAML in which each line of a script is a line of the file, and no character of it changes."""

import re

import yaml
from yaml.emitter import ScalarAnalysis

_NEEDS_QUOTES = re.compile(r"[\x85\u2028\u2029]|^[^\S \t\n]|^[\u2018\u201c]")
"""Line breaks that only YAML knows, and first characters that the reader treats as mistakes."""
_UNPRINTABLE = r"\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff\ufeff\ufffe\uffff"
"""The characters that YAML refuses or changes unless they are escaped. The carriage return is one of them."""
_ESCAPED = rf'[{_UNPRINTABLE}\t\n"\\\xa0]'


class ScriptDumper(yaml.SafeDumper):
    """Writes a text of several lines as a block, or line by line in quotes if a block can't hold its characters."""

    def represent_text(self, text: str) -> yaml.ScalarNode:
        """Ask for a block if the text has a line break."""
        style = None
        if _NEEDS_QUOTES.search(text):
            style = '"'
        elif "\n" in text:
            style = "|"
        return self.represent_scalar("tag:yaml.org,2002:str", text, style)

    def analyze_scalar(self, scalar: str) -> ScalarAnalysis:
        """Allow tabs and trailing spaces in a block. YAML keeps them there, but PyYAML would choose quotes."""
        analysis: ScalarAnalysis = super().analyze_scalar(scalar)
        analysis.allow_block = bool(scalar) and not re.search(f"[{_UNPRINTABLE}]", scalar)
        return analysis

    def determine_block_hints(self, text: str) -> str:
        """State the indentation of a block that begins with a tab, because a parser can't detect it."""
        hints: str = super().determine_block_hints(text)
        return f"{self.best_indent}{hints}" if text.startswith("\t") else hints

    def write_literal(self, text: str) -> None:
        """Write a block without `...` after it, so that people can add a field at the end of the file."""
        super().write_literal(text)
        self.open_ended = False

    def write_double_quoted(self, text: str, split: bool = True) -> None:
        """Write a text in quotes. If `split` allows it, each line of the text gets its own line."""
        lines = [re.sub(_ESCAPED, self._escape, line) for line in re.findall(r".*\n|.+", text)]
        if not split or len(lines) < 2:
            self.write_indicator(f'"{"".join(lines)}"', need_whitespace=True)
            return
        # A backslash at the end of a line hides the file's line break, and the indentation after it.
        self.write_indicator('"', need_whitespace=True)
        for line in lines:
            self.write_indicator("\\", need_whitespace=False)
            self.write_indent()
            self.write_indicator(f"\\{line}" if line.startswith(" ") else line, need_whitespace=False)
        self.write_indicator('"', need_whitespace=False)

    def _escape(self, found: re.Match[str]) -> str:
        character = found[0]
        return "\\" + self.ESCAPE_REPLACEMENTS.get(character, f"u{ord(character):04X}")


ScriptDumper.add_representer(str, ScriptDumper.represent_text)
