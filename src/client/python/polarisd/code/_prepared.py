"""The code of `polarisd.map`. A function travels as its file, or else as an excerpt of its script, or else by cloudpickle.

Invariant: the version changes with the files that the function imports and the values that it reads, and with no other file. A local
worker finds any further module beside the original, and records it as an opened file.
"""

from __future__ import annotations

import ast
import hashlib
import importlib
import json
import linecache
import os
import pickle
import re
import sys
import threading
from contextlib import suppress
from types import FrameType, ModuleType, SimpleNamespace
from typing import IO, Any, Callable, NamedTuple

from ..callee import _settings
from ..callee._data_files import RUN_VARIABLE
from ..callee._differences import PlainValue, plain_values
from ..errors import PolarisError, bad_code
from ..source_check import is_never_true
from ..values import has
from ._clients import is_client
from ._computed_names import computed_names
from ._configured import configured_fields, sendable_fields
from ._excerpt import NoExcerpt, excerpt
from ._fingerprint import fingerprint_of
from ._masker import MASK, Masker
from ._named_values import NamedValues, data_outputs, named_values
from ._normalized import Normalized, normalize
from ._reach import Cache, Reach, environment_of, kind_of
from ._reads import reads_of
from ._touched import touched
from .archive import _ENTRY, Archive, Path, _function_parts, _write
from .files import File
from .functions import _home_of, _require_guard, _require_unchanged, _script_of
from .script_globals import _texts

PICKLE = "function.pickle"
"""This file of the run may have a model of gigabytes, so it is no part of the archive. The node deletes it when it stops."""
_UNPICKLER = f"""import linecache, os, pickle, sys
if sys.version_info[:2] != {sys.version_info[:2]}:
    raise ImportError("cloudpickle needs the Python {sys.version_info[0]}.{sys.version_info[1]} of the script, and this is " + sys.version.split()[0])
from polarisd.callee import _settings
with open(os.path.join(os.environ["{RUN_VARIABLE}"], "{PICKLE}"), "rb") as file:
    linecache.cache.update(pickle.load(file))
    function, setters = pickle.load(file)
_settings.apply(setters)
"""
_IMPORTS_ANY = frozenset({"importlib", "__import__", "pkgutil", "runpy", "exec", "pickle", "cloudpickle", "dill", "joblib", "torch"})
"""Code with one of these words may import a module that it does not name."""


class NormalizedCode(NamedTuple):
    digests: list[str]
    """The digests of the normalized code, its credentials, their account, and its assigned values."""
    assigned: list[str]
    credential_files: dict[str, str]
    folder: str | None
    """The working directory, if a value has it. It is one of the assigned values, since it may move."""
    variables: list[str]
    """The variables that have the other assigned values."""
    former_digests: list[str]
    """The `digests` with the masks of _upgrade/former_masks.py."""
    whole: str
    """A digest of all but the credentials and the folder, so it covers the unread fields and the ids."""


class Prepared(NamedTuple):
    archive: Archive
    title: str
    root: str
    paths: dict[str, str]
    """These are the `CodePaths` of the command line."""
    names: list[str]
    """The globals and environment variables whose values are part of the version."""
    texts: set[str]
    """The function's string constants, which may name files."""
    plain: list[PlainValue]
    """The values that the plain globals have in this process."""
    dump: Callable[[IO[bytes]], None] | None = None
    """Writes the function, if it is sent by cloudpickle."""
    objects: str | None = None
    """A digest of those objects of a pickled function that the version does not cover."""
    variables: tuple[str, ...] = ()
    """The environment variables that a pickled function names, which other machines therefore need."""
    normalized: NormalizedCode | None = None
    """None if all that the version covers counts."""
    computed: str | None = None
    """A digest of the environment variables with computed names. The version omits them, so that stored jobs without this digest continue."""
    values: NamedValues = NamedValues()


class _NeedsPickle(Exception):
    """The argument says why the function cannot be imported, and what would change that."""


def prepare(function: Callable[..., Any] | str, folder: Path | None, *, is_local: bool, is_named: bool, has_own_python: bool) -> Prepared:
    """Archives the function for its workers. @raises PolarisError BAD_CODE, CODE_TOO_LARGE"""
    cache: Cache = {}
    try:
        home = _importable(function) if callable(function) else None
        reach = Reach(home and function, is_pickled=False, cache=cache)
        entry, source = (function, None) if home is None else _entry_of(*home, reach, is_local, may_pickle=is_local and folder is None)
    except _NeedsPickle as error:
        if not is_local or folder is not None:
            raise bad_code(str(error)) from None
        if not has("cloudpickle"):
            raise bad_code(f"{error}. Or install cloudpickle, which sends any function to the processes of this machine") from None
        return _pickled(function, is_named)
    found = _ENTRY.fullmatch(entry) if isinstance(entry, str) else None
    if found is None:
        raise TypeError(f"map() needs a function or FILE.py:NAME as its first argument, not {entry!r:.80}")
    reach.require_as_imported()
    # A command such as `uv run` needs the files of the project.
    only_imported = is_local and folder is None and not has_own_python
    root, manifest, files, empty_folders, modules = _function_parts(found[1], found[2], folder, False, only_imported=only_imported)
    main = str(manifest["entry"]).rpartition(":")[0]
    if folder is None and (has_own_python or not is_local):
        files = _without_strangers(files, modules)
    if source is not None:
        files[main] = File(source)
    sources = [file.content for path, file in files.items() if path.endswith(".py")]
    texts = {*reach.texts, *(text for one in sources for text in _imported_texts(one))}
    variables = environment_of(texts) if is_local else {}
    archive = _write(manifest, {**files, **_values_file(reach, variables, is_local)}, empty_folders, modules)
    paths = {"entry": os.path.abspath(found[0]), **({} if folder is None else {"folder": root})}

    def describe(values: Normalized) -> list[Any]:
        covered = {name for module, name in values._read if module == "__main__"}
        bare = {} if home is None or source is None else {main: File(excerpt(*home, _line_of_script(), {}, covered))}
        masked = {path: _masked(file, values.masker) for path, file in {**files, **bare}.items()}
        return [fingerprint_of(manifest, masked, modules), empty_folders, is_local and sys.prefix]

    plain = plain_values(function, reach, root, reach.assigned)
    prepared = Prepared(archive, found[2], root, paths, [*reach.names, *variables], reach.texts, plain, computed=_computed_digest(reach) if is_local else None)
    # This enters further objects, which may raise. Only the version counts then.
    with suppress(Exception):
        reads = reads_of([home and function], (), cache, is_pickled=False)
        values = normalize(home and function, reads, cache, lambda _: False, is_pickled=False, folder=os.getcwd() if is_local else None)
        prepared = prepared._replace(normalized=_normalized(values, variables, describe))
        texts |= _computed_names(reach).intersection(os.environ)
        named = named_values(reach, cache, describe(values)[0], values.masker.credentials, texts if is_local else None, is_pickled=False)
        return prepared._replace(values=named)
    return prepared


def _computed_names(reach: Reach) -> set[str]:
    values = [*reach._read.values(), *(value for _, value in [*reach.enclosed, *reach._seen.values()])]
    return computed_names(reach.texts, values) - reach.texts


def _computed_digest(reach: Reach) -> str | None:
    """Returns None unless the function may compute the name of an environment variable."""
    names = _computed_names(reach)
    # A longer digest would help to guess a password.
    return hashlib.sha256(json.dumps(Masker(is_former=True).mask_json(environment_of(names))).encode()).hexdigest()[:8] if names else None


def _normalized(values: Normalized, variables: dict[str, str], describe: Callable[[Normalized], Any]) -> NormalizedCode | None:
    """@param describe returns what counts beside the values and the environment variables"""
    masker, masked = values.masker, _masked_variables(values, variables)
    if not (values.reads.fields or values.reads.stores or masker.credentials or masker.assigned or masker.folder):
        return None
    code, outputs = [values.digest, masked, describe(values)], data_outputs(values)
    digests = former_digests = _digests_of(values, [*code, *outputs])
    if masker.assigned or outputs:
        former = values.former()
        former_digests = _digests_of(former, [former.digest, _masked_variables(former, variables), describe(former)])
    fields = values.with_all_fields() if values.reads.fields else values
    whole = hashlib.sha256(json.dumps([fields.digest, digests[0], sorted(masker.assigned.values())]).encode()).hexdigest()[:16]
    files = account.credential_files() if (account := values.account()) else {}
    return NormalizedCode(digests, _assigned_values(masker), files, masker.folder, list(masker.assigned), former_digests, whole)


def _masked_variables(values: Normalized, variables: dict[str, str]) -> Any:
    masked = values.masker.mask_json(variables)
    # These add the credentials that the source has, or reads from the environment.
    for text in sorted(values.texts):
        values.masker.mask(os.environ.get(text, text))
    return masked


def _digests_of(values: Normalized, code: list[Any]) -> list[str]:
    account = values.account()
    # The code salts each digest, so that a reader of the label cannot look a password up.
    parts = [None, sorted(values.masker.credentials), account and account.digest(), _assigned_values(values.masker)]
    return [hashlib.sha256(json.dumps([code, part]).encode()).hexdigest()[:16] for part in parts]


def _assigned_values(masker: Masker) -> list[str]:
    return sorted(filter(None, [*masker.assigned.values(), masker.folder]))


def _masked(file: File, masker: Masker) -> File:
    for credential in sorted(masker.credentials, key=len, reverse=True):
        file = file._replace(content=file.content.replace(os.fsencode(credential), MASK.encode()))
    return file


def _importable(function: Callable[..., Any]) -> tuple[ModuleType, str]:
    try:
        return _home_of(function)
    except PolarisError as error:
        raise _NeedsPickle(error.detail) from None


def _entry_of(module: ModuleType, name: str, reach: Reach, is_local: bool, *, may_pickle: bool = False) -> tuple[str, bytes | None]:
    """Returns `FILE.py:NAME`, and the excerpt that replaces the file. @raises _NeedsPickle, PolarisError BAD_CODE"""
    entry, script = f"{os.path.abspath(str(module.__file__))}:{name}", _script_of(module)
    is_script = module.__name__ == "__main__"
    if is_script and _is_edited():
        raise _NeedsPickle(f"the file of {name} was edited after the script had started: start it again")
    # The values that a script has taken from its command line can be sent, but the command line itself is not.
    if script is not None and script._reads_arguments(name, at_import=not is_script):
        raise bad_code(f"{name} reads the command line, which a worker does not have: pass the values that it needs as params={{…}}")
    is_touched = _is_touched(name if is_script else None, reach)
    if not is_script or script is None:
        _require_guard(vars(module), str(module.__file__))
        _require_unchanged(module, name, has_environment=is_local)
        return entry, None
    _require_unchanged(module, name, has_environment=is_local, has_globals=True)
    line = _line_of_script()
    if not is_touched and script._is_importable(name, line) and not script._reads_arguments(name, at_import=True):
        with suppress(PolarisError):
            _require_unchanged(module, name, has_environment=is_local)
            reach.require_as_imported(also_script=True)
            return entry, None
    fields = sendable_fields(configured_fields(script, reach, line), getattr(module, name), may_pickle=may_pickle)
    try:
        return entry, excerpt(module, name, line, fields)
    except NoExcerpt as error:
        advice = f'give {error} its value at the top level, and move the rest of the script below `if __name__ == "__main__":`'
        raise _NeedsPickle(f"{name} needs {error}, which a worker cannot get without running the script: {advice}") from None


def _is_touched(name: str | None, reach: Reach) -> bool:
    """Whether the script may have changed an object of its own. @param name of a function of the script. @raises PolarisError for other objects"""
    script, line = _script_of(sys.modules["__main__"]), _line_of_script()
    if script is None:
        return False
    nodes = [*script._guarded, *script._only_of_script([name] if name else [])]
    if name is None or not script._is_importable(name, line):
        nodes += script._statements
    lines = {id(value): at for value, at in touched(nodes, script, reach) if at <= line}
    for (module, variable), value in reach._read.items():
        if module != "__main__" and id(value) in lines:
            advice = f"make that call in {module}, or pass the values as params={{…}}"
            raise bad_code(f"line {lines[id(value)]} of the script may change {module}.{variable}, and a worker would not see that: {advice}")
    return bool(lines)


def _line_of_script() -> int:
    return getattr(_frame_of_script(), "f_lineno", sys.maxsize)


def _is_edited() -> bool:
    """Whether the file of the script has other code than this process runs."""
    if (frame := _frame_of_script()) is None:
        return False
    with suppress(OSError, SyntaxError, ValueError), open(frame.f_globals["__file__"], "rb") as file:
        return compile(file.read(), frame.f_code.co_filename, "exec", dont_inherit=True) != frame.f_code
    return True


def _frame_of_script() -> FrameType | None:
    """Returns the script's top-level frame, if any. The call may come from another thread, even after the script has ended."""
    frame = sys._current_frames().get(threading.main_thread().ident or 0)
    while frame is not None and not (frame.f_globals is vars(sys.modules["__main__"]) and frame.f_code.co_name == "<module>"):
        frame = frame.f_back
    return frame


def _without_strangers(files: dict[str, File], imported: list[str]) -> dict[str, File]:
    """Leaves out the Python files whose names occur in no file that may be imported."""
    kept = list(imported)
    for path in kept:
        words = set(re.findall(r"\w+", files.get(path, File()).content.decode(errors="replace")))
        if not words.isdisjoint(_IMPORTS_ANY) or any(file.link is not None for file in files.values()):
            return files
        kept += [one for one in files if one.endswith(".py") and one.replace("/__init__", "")[:-3].rpartition("/")[2] in words and one not in kept]
    return {path: file for path, file in files.items() if path in kept or not path.endswith(".py")}


def _imported_texts(source: bytes) -> set[str]:
    """Returns the texts of a file that reads the environment, without those below its guard."""
    if b"environ" not in source and b"getenv" not in source:
        return set()
    with suppress(SyntaxError, ValueError):
        return _texts(one for node in ast.parse(source).body if not (isinstance(node, ast.If) and is_never_true(node.test)) for one in ast.walk(node))
    return set()


def _values_file(reach: Reach, variables: dict[str, str], is_local: bool) -> dict[str, File]:
    """Returns a file that makes the version depend on the values read. Locally it also covers the virtual environment, which decides the packages."""
    return {".polaris-values": File(hashlib.sha256(json.dumps([reach.digest, variables, is_local and sys.prefix]).encode()).hexdigest().encode())}


def _dump(value: Any, file: Any, masker: Masker | None = None) -> None:
    """Pickles a value, but not the global random generators.

    `from random import random` imports a method of a hidden generator. Each process must draw from its own, and not from a copy.
    """
    homes = [(sys.modules[module], name) for module, name in (("random", "_inst"), ("numpy.random.mtrand", "_rand")) if module in sys.modules]
    hidden = {id(getattr(*home)): (getattr, home) for home in homes if hasattr(*home)}
    base: Any = importlib.import_module("cloudpickle").CloudPickler

    class Pickler(base):  # type: ignore[misc]
        def reducer_override(self, one: Any) -> Any:
            return hidden.get(id(one)) or super().reducer_override(one)

    class MaskingPickler(Pickler):
        def persistent_id(self, one: Any) -> bytes | None:
            return ascii(masker.mask(one)).encode() if masker and type(one) is str else None

    (Pickler if masker is None else MaskingPickler)(file).dump(value)


def _normalized_pickle(parts: list[Any], variables: dict[str, str], cache: Cache) -> tuple[NormalizedCode | None, set[str]]:
    """Also returns the credentials. @param parts the function and the settings of libraries"""
    digests: dict[int, str] = {}

    def digest_of(value: Any, masker: Masker | None = None) -> str:
        with suppress(Exception):
            if masker or id(value) not in digests:
                digest = hashlib.sha256()
                _dump(value, SimpleNamespace(write=digest.update), masker)
                digests[id(value)] = digest.hexdigest()
        return digests.get(id(value), "")

    values = normalize(parts, reads_of(parts, (), cache, is_pickled=True), cache, lambda one: digest_of(one) != "", is_pickled=True, folder=os.getcwd())
    objects = [*values.objects, *values.connections]

    def describe(found: Normalized) -> list[Any]:
        for client in filter(is_client, objects):
            digest_of(client, found.masker)
        return [list(map(digest_of, objects)), sys.prefix, _UNPICKLER]

    # The clients may have the only credentials.
    describe(values)
    return _normalized(values, variables, describe), values.masker.credentials


def _pickled(function: Any, is_named: bool) -> Prepared:
    title = getattr(getattr(function, "func", function), "__name__", type(function).__name__)
    setters = list(_settings.of_process())
    # A notebook changes how it shows tables at any time, which must not cost the answers.
    parts = [function, [repr(one) for one in setters if "'display." not in repr(one)]]
    cache: Cache = {}
    reach = Reach(parts, is_pickled=is_named, cache=cache)
    reach.require_as_imported()
    for variable, value in [*reach.enclosed, *((name, value) for (module, name), value in reach._read.items() if module == "__main__")]:
        if kind_of(value) in ("numpy.Generator", "numpy.RandomState", "random.Random"):
            raise bad_code(f"each process would draw the same numbers from its copy of {variable}: create it inside {title}, with a seed from the row")

    def dump(file: IO[bytes]) -> None:
        # Tracebacks need the lines of the cells, which are in no file.
        pickle.dump({path: (0, None, linecache.getlines(path), path) for path in reach.files if not os.path.exists(path)}, file)
        try:
            _dump((function, setters), file)
        except (pickle.PicklingError, TypeError, AttributeError, ValueError, RuntimeError) as error:
            raise bad_code(f"cloudpickle cannot send {title} ({error}): create connections, locks and open files inside the function") from error

    objects = hashlib.sha256()
    for one in reach.objects if is_named else ():
        # The objects of an imported module are not sent, so they need not have a pickle.
        with suppress(Exception):
            _dump(one, SimpleNamespace(write=objects.update))
    entry, variables, root = "polaris_pickled.py:function", environment_of(reach.texts), os.getcwd()
    files = {"polaris_pickled.py": File(_UNPICKLER.encode()), **_values_file(reach, variables, True)}
    archive = _write({"kind": "python", "entry": entry, "label": entry}, files, [])
    named = tuple(set(os.environ).intersection(reach.texts))
    paths, names = {"entry": os.path.join(root, entry)}, [*reach.names, *variables]
    plain = plain_values(function, reach, root, reach.assigned)
    prepared = Prepared(archive, title, root, paths, names, reach.texts, plain, dump, objects.hexdigest()[:32], named, None, _computed_digest(reach))
    with suppress(Exception):
        if is_named:
            normalized, credentials = _normalized_pickle(parts, variables, cache)
            prepared = prepared._replace(normalized=normalized)
            texts = reach.texts | _computed_names(reach).intersection(os.environ)
            return prepared._replace(values=named_values(reach, cache, reach.code_digest, credentials, texts, is_pickled=True))
    return prepared
