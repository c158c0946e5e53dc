"""Runs the suites for LDAP and OpenID Connect: `run.py [ldap] [oidc] [tenants]`.

The directory is OpenLDAP's slapd, the provider npm's oidc-provider, and the browser chromium-headless-shell."""

import importlib
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
from harness import nodes  # noqa: E402


def main() -> None:
    python = nodes.CACHE / "venv" / "bin" / "python"
    if not python.exists():
        subprocess.run([sys.executable, nodes.HERE / "run.py", "--prepare"], check=True)
    if pathlib.Path(sys.prefix).resolve() != python.parent.parent.resolve():
        os.execv(python, [str(python), *sys.argv])
    importlib.import_module("identity_suites").main(sys.argv[1:])


if __name__ == "__main__":
    main()
