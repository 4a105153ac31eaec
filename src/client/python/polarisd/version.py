"""The version of the package. The pure client's version changes with its code, since pip does not reinstall an equal version."""

from __future__ import annotations

import hashlib
import pathlib

RELEASE = "0.8.0"
"""The release number, which is the same as that of the nodes."""


def sources() -> dict[str, bytes]:
    """The files of the package, by their paths in a wheel."""
    package = pathlib.Path(__file__).parent
    paths = [*package.rglob("*.py"), *package.glob("py.typed")]
    return dict(sorted((path.relative_to(package.parent).as_posix(), path.read_bytes()) for path in paths))


def version() -> str:
    """The release, with a digest of the files as its local part (PEP 440). The wheel with the program has the release alone."""
    if (pathlib.Path(__file__).parent / "_carried" / "package.json").exists():
        return RELEASE
    digest = hashlib.sha256()
    for path, content in sources().items():
        digest.update(f"{path} {len(content)}\n".encode() + content)
    return f"{RELEASE}+sha{digest.hexdigest()[:12]}"
