"""Every port gives the Kafka port's answer: principals, by resources, by the routes of routes.txt."""

import base64
import functools
import json
import re
from collections.abc import Callable, Iterator

import pytest
from all_ports import ADMIN, RECORD, AllPorts, User
from api_scenarios import SECRET
from route_table import Ports, Row, rows, served

from harness.waiting import expect, succeed, until

ROWS = list(rows())
#: A service looks these up before it deletes them, so they have to exist.
CREATIONS = [row for row in ROWS if row.method in ("POST", "PUT") and row.path.endswith(("/acls", "/{user}"))]
EVERYTHING = "t.All g.All c.All"
OTHER_HOST = "127.0.0.2"
PERMISSIONS = [
    *(f"t.{it}" for it in "Describe Read Write Create Delete Alter DescribeConfigs AlterConfigs".split()),
    *(f"g.{it}" for it in "Describe Read Delete".split()),
    *(f"c.{it}" for it in "Describe Alter DescribeConfigs AlterConfigs".split()),
]
#: What no response may contain without one of these permissions. The cluster's ACLs have names, too.
SECRETS = {
    RECORD: {"t.Read"},
    base64.b64encode(json.dumps({"note": RECORD}).encode()).decode(): {"t.Read"},
    "payroll": {"t.Describe", "c.Describe"},
    "clerks": {"g.Describe", "c.Describe"},
    SECRET: {"c.Alter"},
}
#: A denial in the body of a response that has begun with another status.
DENIAL = re.compile(r'(?i)authorization[ _](failed|denied)|not authorized|_code":403|is denied|required signature')
#: Denials of other requests: a metric's label, and the reasons why a part of an answer is unknown.
OTHER_DENIALS = re.compile(r'[{,]error="[A-Z_]+"|"unknown":\[.*?\]')


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[AllPorts]:
    with AllPorts(tmp_path_factory.mktemp("ports")).running() as node:
        yield node


def leaks(row: Row, text: str, permissions: set[str] | None) -> list[str]:
    hidden = (secret for secret, needs in SECRETS.items() if not needs & (permissions or set()))
    return [secret for secret in hidden if secret in text and secret not in row.target() + row.body]


def attempt(node: Ports, user: User, row: Row) -> tuple[int, str]:
    for creation in CREATIONS if row.method == "DELETE" else ():
        if creation.route()[2] == row.route()[2]:
            creation.send(node, ADMIN)
    return row.send(node, user)


def difference(node: Ports, user: User, permissions: set[str] | None, row: Row) -> str | None:
    return verdict(node, user, permissions, row, attempt(node, user, row))


def verdict(node: Ports, user: User, permissions: set[str] | None, row: Row, response: tuple[int, str]) -> str | None:
    status, text = response
    is_denied = status in (401, 403) or bool(DENIAL.search(OTHER_DENIALS.sub("", text)) and row.need != "user")
    # A port may also say that a hidden resource does not exist.
    is_refused = is_denied or status >= 400 and (status, text) != row.send(node, ADMIN)
    if leaked := leaks(row, text, permissions):
        problem = f"shows {leaked}"
    elif status >= 500 and is_refused:
        problem = "fails"
    elif is_refused == row.allows(permissions) and not (row.need == "public" and user.name and permissions is None):
        problem = "is refused" if is_refused else "is served"
    else:
        return None
    return f"{row.port} {row.method} {row.path} {problem} for {user.name}: {status} {text[:200]!r}"


def check(node: AllPorts, user: User) -> None:
    permissions = node.permissions(user)
    differences = [found for row in ROWS if (found := difference(node, user, permissions, row))]
    assert not differences, "\n".join(["", *differences])


def new_user(node: AllPorts, name: str, permissions: str) -> User:
    node.add_acls(name, permissions)
    node.create_user(name)
    return User(name)


def test_every_route_has_a_row(node: AllPorts) -> None:
    routes = set(served(node))
    assert {port for port, _, _ in routes} == {row.port for row in ROWS} - {"amqp", "postgres"}
    assert sorted(routes - {row.route() for row in ROWS}) == []


def test_without_permissions(node: AllPorts) -> None:
    for user in (User(""), ADMIN._replace(password="wrong"), new_user(node, "nobody", "")):
        check(node, user)


@pytest.mark.parametrize("permission", PERMISSIONS)
def test_one_permission(node: AllPorts, permission: str) -> None:
    # The Kafka port tells the permissions on a resource only to those who may describe it.
    user = new_user(node, f"only-{permission}", f"{permission} {permission[0]}.Describe")
    assert permission in (node.permissions(user) or ())
    check(node, user)


@pytest.mark.parametrize("permission", [it for it in PERMISSIONS if "Describe" not in it])
def test_all_but_one_permission(node: AllPorts, permission: str) -> None:
    node.add_acls(f"but-{permission}", permission, allow=False)
    check(node, new_user(node, f"but-{permission}", EVERYTHING))


@pytest.mark.parametrize("allow", [True, False])
def test_acls_for_a_host(node: AllPorts, allow: bool) -> None:
    node.add_acls(f"host-{allow}", EVERYTHING, OTHER_HOST, allow)
    here = new_user(node, f"host-{allow}", "" if allow else EVERYTHING)
    there = here._replace(host=OTHER_HOST)
    assert (bool(node.permissions(here)), bool(node.permissions(there))) == (not allow, allow)
    check(node, here)
    check(node, there)
    allowed, denied = (there, here) if allow else (here, there)
    assert node.http(denied, "rest.proxy", "GET", f"/consumers/clerks/instances/{allowed.host}/records")[0] == 403


def wait_for_caches(node: AllPorts, user: User) -> None:
    """Each service trusts a login or a permission for some seconds."""
    permissions = node.permissions(user)

    def agrees(row: Row) -> None:
        found = difference(node, user, permissions, row)
        expect(not found, str(found))

    for row in ROWS:
        succeed(functools.partial(agrees, row), 60)


def delete_acls(node: AllPorts, name: str) -> None:
    anything = dict.fromkeys(("ResourceTypeFilter", "PatternTypeFilter", "Operation", "PermissionType"), 1)
    names = {"ResourceNameFilter": None, "HostFilter": None, "PrincipalFilter": f"User:{name}"}
    node.root.call("DeleteAcls", 3, Filters=[anything | names])


DELETIONS: dict[str, Callable[[AllPorts, str], object]] = {
    "command": lambda node, name: node.ottla("user", "delete", name),
    "console": lambda node, name: node.http(ADMIN, "console", "DELETE", f"/api/access/users/{name}"),
    "kafka": lambda node, name: node.root.call(
        "AlterUserScramCredentials", 0, Deletions=[{"Name": name, "Mechanism": 1}]
    ),
    "password": lambda node, name: node.create_user(name, "another"),
    "recreation": lambda node, name: [node.ottla("user", "delete", name), node.create_user(name)],
    "acls": delete_acls,
}


@pytest.mark.parametrize("kind", DELETIONS)
def test_after_a_deletion(node: AllPorts, kind: str) -> None:
    user = new_user(node, f"deleted-{kind}", EVERYTHING)
    check(node, user)
    DELETIONS[kind](node, user.name)
    until("the Kafka port follows", lambda: not node.permissions(user))
    wait_for_caches(node, user)


@pytest.mark.parametrize("end", [("suspend",), ("delete", "--with-topics")], ids=lambda it: it[0])
def test_a_tenant_sees_nothing_of_the_cluster_and_loses_all_ports(node: AllPorts, end: tuple[str, ...]) -> None:
    tenant, user = f"to-{end[0]}", User(f"to-{end[0]}/admin")
    node.ottla("tenant", "create", tenant)
    node.create_user(user.name)
    for row in ROWS:
        if row.method in ("GET", "SQL") or row.port == "ksql":
            assert leaks(row, row.send(node, user)[1], set()) == [], row
    node.ottla("tenant", *end, tenant)
    until("the Kafka port follows", lambda: node.permissions(user) is None)
    wait_for_caches(node, user)
