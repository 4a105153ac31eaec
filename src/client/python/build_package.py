"""Builds the wheel that pip installs (PEP 517), with the standard library only."""

from __future__ import annotations

import base64
import hashlib
import pathlib
import runpy
import zipfile

HERE = pathlib.Path(__file__).parent
NAME = "polarisd"


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None) -> str:
    package = runpy.run_path(str(HERE / NAME / "version.py"))
    version, files = package["version"](), package["sources"]()
    info = f"{NAME}-{version}.dist-info"
    files[f"{info}/METADATA"] = (
        f"Metadata-Version: 2.1\nName: {NAME}\nVersion: {version}\nRequires-Python: >=3.8\n"
        "Summary: Client and workers for a Polaris cluster\nLicense: Apache-2.0\n"
    ).encode()
    files[f"{info}/WHEEL"] = f"Wheel-Version: 1.0\nGenerator: {NAME}\nRoot-Is-Purelib: true\nTag: py3-none-any\n".encode()
    record = f"{info}/RECORD"
    files[record] = ("".join(f"{path},{_digest(data)},{len(data)}\n" for path, data in files.items()) + f"{record},,\n").encode()
    wheel = f"{NAME}-{version}-py3-none-any.whl"
    with zipfile.ZipFile(pathlib.Path(wheel_directory) / wheel, "w", zipfile.ZIP_DEFLATED) as archive:
        for path, data in files.items():
            archive.writestr(path, data)
    return wheel


def _digest(data: bytes) -> str:
    return "sha256=" + base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
