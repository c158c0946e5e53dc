"""OpenLDAP's server on loopback, with mutual TLS and a size limit that needs paging.

Debian's packages are unpacked into the cache: installing slapd would start it as a service."""

import os
import pathlib
import shutil
import signal
import socket
import subprocess
import time

from harness.certificates import Authority
from harness.nodes import CACHE, free_port

ROOT = CACHE / "slapd"
SUFFIX = "dc=example,dc=com"
SEARCHER = f"cn=search,{SUFFIX}"
#: The most entries of one search or page.
SIZE_LIMIT = 10
#: Has every character that is special in a filter.
ODD_NAME = "o(d*d)"


def install() -> dict[str, str]:
    """Unpacks the server, its tools and the libraries that the host lacks. Returns their environment."""
    if not ROOT.exists():
        unpacked = CACHE / "slapd.partial"
        shutil.rmtree(unpacked, ignore_errors=True)
        unpacked.mkdir(parents=True)
        command = ["apt-get", "install", "--simulate", "--reinstall", "--no-install-recommends", "slapd", "ldap-utils"]
        plan = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
        packages = [line.split()[1] for line in plan.splitlines() if line.startswith("Inst ")]
        subprocess.run(["apt-get", "download", "-qq", *packages], cwd=unpacked, check=True)
        for package in list(unpacked.glob("*.deb")):
            subprocess.run(["dpkg-deb", "--extract", package, unpacked], check=True)
            package.unlink()
        unpacked.rename(ROOT)
    libraries = [*ROOT.glob("usr/lib/*-linux-gnu"), *ROOT.glob("lib/*-linux-gnu")]
    return {**os.environ, "LD_LIBRARY_PATH": ":".join(map(str, libraries))}


def user(common_name: str, name: str) -> str:
    attributes = f"objectClass: inetOrgPerson\nsn: x\nuid: {name}\nuserPassword: of {name}\n"
    return f"dn: cn={common_name},ou=users,{SUFFIX}\n{attributes}"


def group(name: str, *members: str) -> str:
    lines = "".join(f"member: cn={member},ou=users,{SUFFIX}\n" for member in members)
    return f"dn: cn={name},ou=groups,{SUFFIX}\nobjectClass: groupOfNames\n{lines}"


def wait_for_port(port: int) -> None:
    for _ in range(1200):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.05)
    raise TimeoutError(f"nothing listens on port {port}")


class Slapd:
    def __init__(self, folder: pathlib.Path, authority: Authority) -> None:
        self.folder, self.port, self.tls_port = folder, free_port(), free_port()
        self.environment = install()
        (folder / "data").mkdir(parents=True)
        identity = authority.sign("slapd")
        schemas = "".join(
            f"include {ROOT}/etc/ldap/schema/{name}.schema\n" for name in ("core", "cosine", "inetorgperson")
        )
        # With bind_anon_dn, a bind without a password succeeds, as in Active Directory.
        (folder / "slapd.conf").write_text(f"""{schemas}allow bind_anon_dn
modulepath {ROOT}/usr/lib/ldap
moduleload back_mdb
moduleload memberof
TLSCACertificateFile {authority.certificate}
TLSVerifyClient demand
TLSCertificateFile {identity.with_suffix(".crt")}
TLSCertificateKeyFile {identity.with_suffix(".key")}
sizelimit size.soft={SIZE_LIMIT} size.hard={SIZE_LIMIT} size.prtotal=unlimited
database mdb
suffix {SUFFIX}
rootdn cn=root,{SUFFIX}
rootpw root
directory {folder}/data
access to * by users read by anonymous auth
overlay memberof
""")
        self.start()
        self.modify(
            "\n".join(
                [
                    f"dn: {SUFFIX}\nobjectClass: domain\n",
                    f"dn: {SEARCHER}\nobjectClass: person\nsn: x\nuserPassword: of search\n",
                    *(f"dn: ou={unit},{SUFFIX}\nobjectClass: organizationalUnit\n" for unit in ("users", "groups")),
                    user("Ann Lee", "Ann"),
                    user("Bob Ray", "bob"),
                    user("Odd", ODD_NAME),
                    *(group(f"filler-{number}", "Odd") for number in range(2 * SIZE_LIMIT)),
                    group("billing", "Ann Lee", "Odd"),
                    group("sales", "Bob Ray"),
                ]
            )
        )

    def start(self) -> None:
        urls = f"ldap://127.0.0.1:{self.port} ldaps://127.0.0.1:{self.tls_port}"
        with (self.folder / "slapd.log").open("ab") as log:
            self.process = subprocess.Popen(
                [ROOT / "usr/sbin/slapd", "-f", self.folder / "slapd.conf", "-h", urls, "-d", "0"],
                stderr=log,
                env=self.environment,
            )
        wait_for_port(self.port)

    def modify(self, ldif: str) -> None:
        subprocess.run(
            [
                ROOT / "usr/bin/ldapmodify",
                "-a",
                "-x",
                "-H",
                f"ldap://127.0.0.1:{self.port}",
                "-D",
                f"cn=root,{SUFFIX}",
                "-w",
                "root",
            ],
            input=ldif,
            env=self.environment,
            text=True,
            check=True,
            stdout=subprocess.DEVNULL,
        )

    def pause(self, is_paused: bool) -> None:
        os.kill(self.process.pid, signal.SIGSTOP if is_paused else signal.SIGCONT)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()
