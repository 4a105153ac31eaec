"""One call of `polarisd.map`, with the keys of its run, which belongs to a name, or to one function with its parameters and rows."""

from __future__ import annotations

import copy
import os
import uuid
from typing import Any, Mapping, Sequence

from .._rerun.call import Call, derived_id
from .._upgrade import text_keys
from ..code._prepared import Prepared
from ..errors import PolarisError

OBJECTS_LABEL = "map-objects"


class ScriptCall(Call):
    def __init__(
        self,
        code: Prepared,
        items: Sequence[str],
        fields: dict[str, Any],
        again: bool,
        reuse: bool,
        amend: bool,
        run_name: str | None,
        machines: dict[str, Any],
        *,
        is_local: bool,
    ) -> None:
        if code.objects is not None:
            fields = {**fields, "labels": {**fields["labels"], OBJECTS_LABEL: code.objects}}
        super().__init__(code.archive, items, fields, again, reuse, amend, run_name)
        self.code, self.machines = code, machines
        self._local_entry = os.path.relpath(code.paths["entry"]) if is_local else None
        self.title: str = fields["title"] or code.title
        self.is_temporary = code.dump is not None and fields["title"] is None and run_name is None
        if self.is_temporary and (reuse or amend):
            raise PolarisError("BAD_OPTION", f"{code.title} is sent by cloudpickle, so its earlier call is only found by a name= or run_name=")
        self.has_binary_keys = is_local and run_name is None and self.has_long_rows and not self._has_run_with_text_keys()

    @property
    def run_id(self) -> str:
        """The node derives the id of a named run itself, so that it is the same as for `polaris run`."""
        return str(uuid.UUID(self.rows_key)) if self.run_name is None else derived_id(f"name {self.run_name}")

    def without_name(self) -> ScriptCall:
        other = super().without_name()
        other.has_binary_keys = self._local_entry is not None and self.has_long_rows and not other._has_run_with_text_keys()
        return other

    def _has_run_with_text_keys(self) -> bool:
        """Whether a run has this call's keys in their old form (_upgrade/text_keys.py). A copy of the call computes them, since keys are cached."""
        other = copy.copy(self)
        return not self.is_temporary and any(text_keys.has_keys(run, other.run_id, other.work_key) for run in text_keys.unmarked_runs())

    def _key_with(self, metadata: Mapping[str, Any], delivery: str | None) -> str:
        key = super()._key_with(metadata, delivery)
        # Equal code in two folders may have different models beside it.
        return key if self._local_entry is None else derived_id(ascii([key, self._local_entry]))

    def _unnamed_rows_key(self) -> str:
        if self.is_temporary:
            return uuid.uuid4().hex
        return derived_id(f"{self.key} {super()._unnamed_rows_key()}").replace("-", "")
