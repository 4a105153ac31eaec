"""One call of `map`, and the labels by which its jobs are found.

Invariant: the labels of a call never change between releases, since they find the jobs of earlier ones. Only a local call
with long rows hashes their buffers instead of their text, if no run has the other keys (_map/text_keys.py).
"""

from __future__ import annotations

import copy
import hashlib
import json
import unicodedata
import uuid
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Mapping, Sequence, TypeVar

from .._item_text import Packed, as_text
from ..code._fingerprint import has_code
from ..code.archive import Archive
from ..errors import PolarisError

ROWS_LABEL = "map"
"""This label is equal for calls that differ only in their code."""
CALL_LABEL = "map-call"
"""This label is equal for calls that differ only in their rows and the version of their code."""
WORK_LABEL = "map-work"
"""This label is equal for calls of one function over the same rows and with the same title, whatever their options are."""
PREVIOUS_LABEL = "map-previous"
"""The id of the previous job of the call, if this one has started over because its rows differ."""
ADOPTER_LABEL = "map-adopted-by"
"""The name of the run that has adopted this unnamed job."""
NAME_LABEL = "polaris-run-name"
RUN_NAME_CHARACTERS_MAX = 128
"""Maximum length of a run's name, which must fit into the value of a label."""
MAP_IDS_MAX = 1000
"""Maximum job ids that a call tries. The same call in another namespace uses one up."""
HASHED_PARTS = 4
"""Number of parts in which long rows are hashed in parallel. Changing it changes their keys."""
Self = TypeVar("Self", bound="Call")


@dataclass
class Call:
    archive: Archive
    items: Sequence[str]
    fields: Mapping[str, Any]
    """These are arguments of `submit`."""
    again: bool
    reuse: bool
    amend: bool
    run_name: str | None
    has_binary_keys: bool = False

    def __post_init__(self) -> None:
        if self.run_name is not None and not _is_name(self.run_name):
            rule = f"one line of 1 to {RUN_NAME_CHARACTERS_MAX} characters, without a space at either end"
            raise PolarisError("BAD_OPTION", f"run_name must be {rule}, not {self.run_name!r:.80}")

    @property
    def delivery(self) -> str | None:
        return self.fields["options"].get("delivery")

    @property
    def has_effects(self) -> bool:
        return self.delivery not in (None, "at-least-once")

    @property
    def dataset(self) -> str:
        return f"map-{self.rows_key}-{self.archive.version[:16]}"

    @cached_property
    def key(self) -> str:
        return self._key_with(self.fields["metadata"], self.delivery)

    @cached_property
    def has_long_rows(self) -> bool:
        return Packed in map(type, self.items)

    @cached_property
    def rows_key(self) -> str:
        """Under a name, this key depends on the rows alone."""
        return self._unnamed_rows_key() if self.run_name is None else self._digests[0]

    @property
    def work_key(self) -> str:
        return self._digests[1]

    def without_name(self: Self) -> Self:
        other = copy.copy(self)
        other.run_name = None
        for cached in ("rows_key", "_digests"):
            vars(other).pop(cached, None)
        return other

    def is_call_of(self, job: Mapping[str, Any]) -> bool:
        """Whether the call would have the job's key if it used the job's chunk size and delivery. The delivery may have been left unstated."""
        metadata = dict(self.fields["metadata"])
        if "chunk" in metadata:
            metadata["chunk"] = (job["metadata"] or {}).get("chunk")
        return any(job["labels"].get(CALL_LABEL) == self._key_with(metadata, delivery) for delivery in (None, job["options"]["delivery"]))

    def has_code_of(self, job: Mapping[str, Any]) -> bool:
        return any(has_code(job, version, self.archive.fingerprint) for version in (self.archive.version, self.archive.former_version))

    def has_rows_of(self, job: Mapping[str, Any]) -> bool:
        if "named" in job:
            return self.rows_key == job["named"]["rows"]
        return self.rows_key == job["labels"].get(ROWS_LABEL) or self.work_key == job["labels"].get(WORK_LABEL)

    def _key_with(self, metadata: Mapping[str, Any], delivery: str | None) -> str:
        settings = hashlib.sha256(_settings(metadata, delivery)).hexdigest()
        return hashlib.sha256(json.dumps([settings, self.archive.name, self.fields.get("title")]).encode()).hexdigest()[:32]

    def _unnamed_rows_key(self) -> str:
        return self._digests[0]

    @cached_property
    def _digests(self) -> list[str]:
        """The digests of the rows for `rows_key` and for `work_key`, from one pass."""
        settings = _settings(self.fields["metadata"], self.delivery) if self.run_name is None else b""
        digests = [hashlib.sha256(settings), hashlib.sha256(self._key_with({}, None).encode())]
        pieces = [_binary_digest(self.items)] if self.has_binary_keys else (f"\n{as_text(item)}".encode() for item in self.items)
        for piece in pieces:
            for digest in digests:
                digest.update(piece)
        return [digest.hexdigest()[:32] for digest in digests]


def _binary_digest(items: Sequence[str]) -> bytes:
    """Hashes the items with one thread per part, since no row runs before the digest is known. `hashlib` releases the GIL."""
    from concurrent.futures import ThreadPoolExecutor

    size = -(-len(items) // HASHED_PARTS)
    with ThreadPoolExecutor(HASHED_PARTS) as threads:
        return b"binary" + b"".join(threads.map(_digest_of_part, (items[at : at + size] for at in range(0, len(items), size))))


def _digest_of_part(items: Sequence[str]) -> bytes:
    """Hashes the items and their buffers. The text of an item has the sizes of its buffers, so no two lists of items give the same bytes."""
    # SHA-256 takes twice as long on a processor without instructions for it.
    digest = hashlib.blake2b()
    for item in items:
        digest.update(f"{item}\n".encode())
        for part in item.buffers.parts if type(item) is Packed else ():
            digest.update(part)
    return digest.digest()


def derived_id(text: str) -> str:
    return str(uuid.UUID(bytes=hashlib.sha256(text.encode()).digest()[:16], version=4))


def _settings(metadata: Mapping[str, Any], delivery: str | None) -> bytes:
    return json.dumps([metadata, delivery], sort_keys=True).encode()


def _is_name(name: object) -> bool:
    if not isinstance(name, str) or not 0 < len(name) <= RUN_NAME_CHARACTERS_MAX:
        return False
    return name == name.strip() and all(unicodedata.category(one) not in ("Cc", "Cs", "Zl", "Zp") for one in name)
