"""OpenLDAP's server on loopback, with mutual TLS and a size limit that needs paging.

It needs Debian's packages slapd and ldap-utils: installed, or unpacked into the directory that SLAPD_ROOT names."""

import os
import pathlib
import signal
import socket
import subprocess
import time

from certificates import Authority
from nodes import free_port

ROOT = pathlib.Path(os.environ.get("SLAPD_ROOT", "/"))
SUFFIX = "dc=example,dc=com"
SEARCHER = f"cn=search,{SUFFIX}"
#: The most entries of one search or page.
SIZE_LIMIT = 10
#: Has every character that is special in a filter.
ODD_NAME = "o(d*d)"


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
                [ROOT / "usr/sbin/slapd", "-f", self.folder / "slapd.conf", "-h", urls, "-d", "0"], stderr=log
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
            text=True,
            check=True,
            stdout=subprocess.DEVNULL,
        )

    def pause(self, is_paused: bool) -> None:
        os.kill(self.process.pid, signal.SIGSTOP if is_paused else signal.SIGCONT)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()
