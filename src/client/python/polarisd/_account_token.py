"""The secret by which a client proves its account to a node on the same machine. base/secrets/account-token.ts explains it."""

from __future__ import annotations

import os
import re

_LOOPBACK = re.compile(r"localhost|::1|127\.\d{1,3}\.\d{1,3}\.\d{1,3}", re.A)


def account_headers(host: str | None) -> dict[str, str]:
    """The file is read for each request, since a node may create it after this process has started."""
    if not _LOOPBACK.fullmatch(host or ""):
        return {}
    try:
        with open(os.path.expanduser("~/.local/state/polaris/token"), encoding="latin1") as file:
            token = file.read().strip()
    except OSError:
        return {}
    return {"Polaris-Account": token} if re.fullmatch("[0-9a-f]{64}", token) else {}
