"""The errors of backups. Each message says what to do next."""

from common.domain.errors import DtsError


class BackupError(DtsError):
    """A backup can't be made or restored."""


class BadBackup(BackupError):
    """The file is damaged, cut off, too new, or not a backup."""


class TargetInUse(BackupError):
    """The file or store that would be written has data already."""
