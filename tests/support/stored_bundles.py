"""Bundles for tests that need no folder."""

import hashlib
from typing import NamedTuple

from common.service.store_service import StoreService
from common.store.tasks import TaskStore
from dts_client.bundle_format import Entry, bundle_id, pack
from stage5_ops.base.agent_api.artifact_protocol import PIECE
from stage5_ops.history.archive.handle import archive_of
from stage5_ops.history.bundles.operations import Bundles
from stage5_ops.history.bundles.store import BundleIndex, BundleObject


class Packed(NamedTuple):
    id: str
    data: bytes

    @property
    def sha256(self) -> str:
        return hashlib.sha256(self.data).hexdigest()

    def upload(self, service: StoreService) -> str:
        put, described = Bundles.on(service).put_bundle_piece, (self.id, self.sha256, len(self.data))
        progress = put(*described, 0, b"")
        while not progress["done"]:
            progress = put(*described, at := progress["offset"], self.data[at : at + PIECE])
        return self.id


def packed(files: dict[str, bytes]) -> Packed:
    entries = [Entry(path, len(data), hashlib.sha256(data).hexdigest(), False) for path, data in sorted(files.items())]
    return Packed(bundle_id(entries), pack(entries, lambda entry: files[entry.path]))


def pretend_stored(store: TaskStore, *bundle_ids: str) -> None:
    """Let the admission accept made-up ids, also in a store without an archive."""
    if not archive_of(store):
        store.redis.set(store.keys.archive_id, "pretended", nx=True)
    for made_up in bundle_ids:
        BundleIndex(store).add(BundleObject.new(made_up, "0" * 64, 1))
