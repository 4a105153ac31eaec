"""Lists the files of a folder that are sent.

Invariant: neither secrets by their usual names nor ignored files are sent, also not through a link.
"""

from __future__ import annotations

import logging
import os
import posixpath
import re
import stat
from contextlib import suppress
from functools import lru_cache
from typing import NamedTuple

from ..errors import PolarisError, bad_code
from . import ignore

CODE_FILES_MAX = 10_000
CODE_BYTES_MAX = 64 << 20
"""The largest code that a node accepts."""
SEARCHED_ENTRIES_MAX = 500_000
"""Maximum directory entries that are searched. That takes some seconds, and only a home or data folder has so many."""
_ADVICE = "leave out with .gitignore what the code does not need, or move the code into a folder of its own"
_NEVER = re.compile(r"\.env(\..*)?|\.git|\.polaris|__pycache__", re.IGNORECASE | re.DOTALL)
_CREDENTIAL_STORES = (
    ".aws",
    ".azure",
    ".boto",
    ".cache/huggingface/token",
    ".cargo/credentials",
    ".cargo/credentials.toml",
    ".config/gcloud",
    ".config/gh",
    ".config/rclone",
    ".databrickscfg",
    ".docker/config.json",
    ".gem/credentials",
    ".git-credentials",
    ".gnupg",
    ".kaggle",
    ".kube",
    ".m2/settings.xml",
    ".my.cnf",
    ".mylogin.cnf",
    ".netrc",
    ".npmrc",
    ".oci",
    ".password-store",
    ".pgpass",
    ".pypirc",
    ".s3cfg",
    ".ssh",
    ".streamlit/secrets.toml",
    ".terraform.d/credentials.tfrc.json",
    ".terraformrc",
    ".vault-token",
    "_netrc",
    "id_dsa",
    "id_ecdsa",
    "id_ed25519",
    "id_rsa",
)
"""The files and folders in which common tools keep credentials, as the ends of their paths in lower case (src/client/code/send-rules.ts)."""
_STORE_ENDS = tuple(f"/{store}" for store in _CREDENTIAL_STORES)
_ANY_NAME = "\x01\x01"
"""A file name that only a catch-all pattern matches."""
_OF_ENVIRONMENT = ("pyvenv.cfg", "conda-meta")
_OF_DATA_DIR = ("log/CURRENT", "mark")
"""The data directory of a node has all of these. It holds the code and the data of other jobs."""
_OF_PYTHON = re.compile(r".*\.py(\.lock)?|pyproject\.toml|(uv|poetry|pdm)\.lock|pylock\.toml|Pipfile(\.lock)?|\.python-version|requirements.*\.txt", re.DOTALL)
_OF_PROJECT = ("README", "LICENSE")
"""`uv run` cannot build a project without the files that its pyproject.toml names."""


class File(NamedTuple):
    content: bytes = b""
    is_executable: bool = False
    link: str | None = None


class Folder:
    """Collects the files to send.

    @param root a path without links
    @param is_whole if false, only Python files and the files that list dependencies are sent
    """

    def __init__(self, root: str, *, is_whole: bool) -> None:
        if _is_banned(root):
            raise bad_code(f"{root} is never sent")
        self._root, self._is_whole = root, is_whole
        self._top = _repository_of(root) or os.path.commonpath([os.getcwd(), root])
        """The highest folder whose `.gitignore` applies."""
        self._rules: dict[str, list[ignore.Rule]] = {}
        self._is_named = False
        """Whether the user has explicitly named an ignored root. The rules that exclude the whole root then do not apply."""
        if self._is_ignored_path(root, is_folder=True):
            self._is_named, self._rules = True, {}
        self._outputs = _outputs()
        self._entered: list[str] = []
        """Real paths of the folders that are being searched."""
        self.empty_folders: list[str] = []
        self._credentials: list[str] = []
        """The stores of credentials that were left out although the user's rules include them."""
        self._files: dict[str, File] = {}
        self._entry: str | None = None
        self._bytes = self._searched = 0

    def files(self, entry: str | None = None) -> dict[str, File]:
        """Returns the files by path.

        @param entry is sent as a file, even if it is a link
        @raises PolarisError BAD_CODE, CODE_TOO_LARGE
        """
        self._entry = entry
        self._enter(self._root)
        if self._credentials:
            _report_credentials(self._root, ", ".join(self._credentials))
        contents = {path for path, file in self._files.items() if file.link is None}
        present = {path[:end] for path in contents for end in (len(path), *(found.start() for found in re.finditer("/", path)))} | {"."}
        return {path: file for path, file in self._files.items() if file.link is None or target_of(path, file.link) in present}

    def why_left_out(self, path: str) -> str:
        whole = os.path.join(self._root, path)
        for one in (whole, os.path.realpath(whole)):
            if self._is_never_sent(one):
                return "its name or its folder is one that is never sent"
            if self._is_ignored_path(one, is_folder=False):
                return "a .gitignore excludes it"
        return "it is not a source file of this folder"

    def _enter(self, folder: str) -> None:
        try:
            names = sorted(os.listdir(folder), key=os.fsencode)
        except OSError as error:
            if self._is_whole or folder == self._root:
                raise bad_code(f"{folder} cannot be read: {error.strerror}") from None
            return
        if folder != self._root and _is_marked(folder):
            return
        self._searched += len(names)
        if self._searched > SEARCHED_ENTRIES_MAX:
            raise PolarisError("CODE_TOO_LARGE", f"{self._root} has more than {SEARCHED_ENTRIES_MAX} files to search: {_ADVICE}")
        self._entered.append(os.path.realpath(folder))
        is_project = "pyproject.toml" in names
        for name in names:
            path = os.path.join(folder, name)
            if _is_credential_store(path):
                self._note_credentials(path)
            elif not _NEVER.fullmatch(name) and (self._is_whole or name != "node_modules"):
                is_wanted = self._is_whole or bool(_OF_PYTHON.fullmatch(name)) or (is_project and name.startswith(_OF_PROJECT))
                self._visit(path, is_wanted)
        self._entered.pop()
        # The file of the Finder is dropped from the archive, which may leave its folder empty.
        is_emptied = all(name == ".DS_Store" and self._relative(os.path.join(folder, name)) in self._files for name in names)
        if self._is_whole and is_emptied and folder != self._root:
            self.empty_folders.append(self._relative(folder))

    def _note_credentials(self, path: str) -> None:
        relative = self._relative(path)
        if self._is_whole and "node_modules" not in relative.split("/") and not self._is_ignored(path, is_folder=os.path.isdir(path)):
            self._credentials.append(relative)

    def _visit(self, path: str, is_wanted: bool) -> None:
        try:
            status = os.stat(path)
        except OSError:
            # Skip a dangling link.
            return
        is_folder = stat.S_ISDIR(status.st_mode)
        is_file = stat.S_ISREG(status.st_mode) and is_wanted and (status.st_dev, status.st_ino) not in self._outputs
        if not (is_folder or is_file) or self._is_ignored(path, is_folder=is_folder):
            return
        if os.path.islink(path) and not self._follows(path, is_folder):
            return
        if is_folder:
            return self._enter(path)
        self._count(path, status.st_size)
        relative = self._relative(path)
        self._files[relative] = File(_read(path, relative), bool(status.st_mode & stat.S_IXUSR))

    def _follows(self, path: str, is_folder: bool) -> bool:
        """Whether a link is sent as what it leads to. Otherwise it is added as a link, or left out."""
        real = os.path.realpath(path)
        if self._is_never_sent(real) or self._is_ignored_path(real, is_folder=is_folder):
            return False
        is_inside = is_within(real, self._root)
        if is_inside and path == self._entry:
            return True
        if is_inside and (self._is_whole or is_folder):
            self._count(path, 0)
            self._files[self._relative(path)] = File(link=os.path.relpath(real, os.path.dirname(path)).replace(os.sep, "/"))
            return False
        if self._is_whole:
            raise bad_code(f"the link {self._relative(path)} leaves the folder of the code: replace it by a copy, or add it to .gitignore")
        return not (is_folder and (real in self._entered or is_within(self._root, real)))

    def _count(self, path: str, size: int) -> None:
        self._bytes += size
        if len(self._files) >= CODE_FILES_MAX or self._bytes > CODE_BYTES_MAX:
            limit = f"{CODE_BYTES_MAX >> 20} MiB" if self._bytes > CODE_BYTES_MAX else f"{CODE_FILES_MAX} files"
            raise PolarisError("CODE_TOO_LARGE", f"with {self._relative(path)}, {self._root} has more than {limit}: {_ADVICE}")

    def _relative(self, path: str) -> str:
        return os.path.relpath(path, self._root).replace(os.sep, "/")

    def _is_never_sent(self, path: str) -> bool:
        return any(_is_banned(part) or _is_marked(part) for part in _way(os.path.commonpath([path, self._root]), path))

    def _is_ignored_path(self, path: str, *, is_folder: bool) -> bool:
        """Whether the path or one of its parent folders is ignored."""
        return is_within(path, self._top) and any(self._is_ignored(part, is_folder=is_folder or part != path) for part in _way(self._top, path))

    def _is_ignored(self, path: str, *, is_folder: bool) -> bool:
        """Whether the path itself is ignored. The nearest `.gitignore` that has a rule for it decides."""
        if self._is_named and is_within(self._root, path):
            return False
        folder = path
        while folder != self._top:
            folder = os.path.dirname(folder)
            found = ignore.verdict(self._rules_of(folder), path[len(folder) :].lstrip(os.sep).replace(os.sep, "/"), is_folder)
            if found is not None:
                return found
        return False

    def _rules_of(self, folder: str) -> list[ignore.Rule]:
        if folder not in self._rules:
            self._rules[folder] = []
            for name in (".git/info/exclude", ".gitignore") if folder == self._top else (".gitignore",):
                self._rules[folder] += ignore.parse(_text_of(os.path.join(folder, name)))
            if self._is_named and folder != self._root and is_within(self._root, folder):
                anything = f"{os.path.relpath(self._root, folder).replace(os.sep, '/')}/{_ANY_NAME}"
                self._rules[folder] = [rule for rule in self._rules[folder] if not ignore.verdict([rule], anything, False)]
        return self._rules[folder]


def target_of(path: str, link: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(path), link))


def is_within(path: str, folder: str) -> bool:
    return path == folder or path.startswith(os.path.join(folder, ""))


@lru_cache
def _report_credentials(root: str, paths: str) -> None:
    """Is cached, so that a program that submits many jobs logs it once."""
    logging.getLogger("polarisd").warning("polaris: left out of the code in %s as credentials: %s", root, paths)


def _is_credential_store(path: str) -> bool:
    return path.replace(os.sep, "/").lower().endswith(_STORE_ENDS)


def _is_banned(path: str) -> bool:
    return bool(_NEVER.fullmatch(os.path.basename(path))) or _is_credential_store(path)


def _is_marked(folder: str) -> bool:
    """Whether the folder is marked as a virtual environment, a data directory, or the state of the runs in POLARIS_RUNS_DIR."""

    def has(name: str) -> bool:
        return os.path.lexists(os.path.join(folder, name))

    moved = os.environ.get("POLARIS_RUNS_DIR")
    if moved and os.path.realpath(folder) == os.path.realpath(os.path.join(moved, "runs")):
        return True
    return any(map(has, _OF_ENVIRONMENT)) or all(map(has, _OF_DATA_DIR))


def _way(folder: str, path: str) -> list[str]:
    """Returns the ancestors of `path` below `folder`, from the top down, and `path` itself."""
    return [] if path == folder else [*_way(folder, os.path.dirname(path)), path]


def _repository_of(folder: str) -> str | None:
    if os.path.lexists(os.path.join(folder, ".git")):
        return folder
    parent = os.path.dirname(folder)
    return None if parent == folder else _repository_of(parent)


def _read(path: str, shown: str) -> bytes:
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError as error:
        raise bad_code(f"{shown} cannot be read: {error.strerror}") from None


def _text_of(path: str) -> str:
    """Reads an ignore file. Rules that cannot be read are an error, since they may protect a secret. PowerShell writes UTF-16."""
    data = _read(path, path) if os.path.isfile(path) else b""
    return data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", "replace")


def _outputs() -> set[tuple[int, int]]:
    """Identifies the files behind stdout and stderr. Sending them would change the version at each call."""
    outputs = set()
    for descriptor in (1, 2):
        with suppress(OSError):
            status = os.fstat(descriptor)
            outputs.add((status.st_dev, status.st_ino))
    return outputs
