"""The Debian package, installed by dpkg into an overlay of this host's root, in private namespaces."""

import re
import shlex

import pytest
from harness.hosts import isolated

pytestmark = pytest.mark.requires("root", "dpkg", "systemctl", "unshare", "setpriv", "ip", "kcat", "objdump")

ENTER = """
ip link set lo up
mkdir layers && mount -t tmpfs none layers && cd layers && mkdir upper work root
mount -t overlay none -o lowerdir=/,upperdir=upper,workdir=work root
mount -t proc none root/proc && mount --rbind /dev root/dev && mount -t tmpfs none root/run
cp ../*.deb ../inside.sh root/run
TMPDIR=/tmp exec chroot root sh -ex /run/inside.sh
"""
#: systemd does not run here, so a script records what the maintainer scripts ask of it.
INSIDE = """
mkdir -p /run/systemd/system
rm -f /usr/sbin/policy-rc.d
printf '#!/bin/sh\\necho "$*" >> /run/calls\\n' > "$(command -v systemctl)"
dpkg --install /run/*.deb
test "$(cat /run/calls)" = daemon-reload
unit() { sed -n "s/^$1=//p" /usr/lib/systemd/system/ottla.service; }
for name in $(unit StateDirectory); do
    install -d -o "$(unit User)" -m "$(unit StateDirectoryMode)" "/var/lib/$name"
done
service() {
    exec setpriv --reuid "$(unit User)" --regid "$(unit Group)" --clear-groups --no-new-privs \\
        env "$(unit Environment)" sh -c "exec $(unit ExecStart)"
}
test "$(stat -c %a /etc/ottla/ottla.env)" = 600
test "$(stat -c %a:%G /etc/ottla/server.properties)" = 640:ottla
service &
until kcat -b localhost:9092 -L -m 1; do kill -0 $!; done
echo tea | kcat -b localhost:9092 -P -t orders
test "$(kcat -b localhost:9092 -C -t orders -e -q)" = tea
kill $!
wait $!

# The disk is not mounted.
mount -t tmpfs -o "uid=$(id -u "$(unit User)")" none /var/lib/ottla
if (service) 2> /run/errors; then exit 1; fi
tail -n 1 /run/errors | grep 'forms no new cluster'
test -z "$(ls -A /var/lib/ottla)"
umount /var/lib/ottla

echo '# edited' >> /etc/ottla/server.properties
chgrp root /etc/ottla/server.properties && chmod 644 /etc/ottla/server.properties
dpkg --install /run/*.deb
test "$(stat -c %a:%G /etc/ottla/server.properties)" = 640:ottla
grep edited /etc/ottla/server.properties
grep 'try-restart ottla.service' /run/calls
dpkg --purge ottla
grep 'stop ottla.service' /run/calls
test ! -e /usr/bin/ottla -a ! -e /etc/ottla -a ! -e /var/lib/ottla-host -a -d /var/lib/ottla/orders-0
"""


@pytest.fixture(scope="module")
def app(empty_project):
    empty_project.add_packages("deb")
    return empty_project


def test_the_services_command_serves_a_client(app):
    app.write("inside.sh", INSIDE)
    app.run(f"exec {shlex.join(isolated(['sh', '-ec', ENTER]))}")


def test_the_contents_and_the_glibc_dependency(app):
    files = app.run("dpkg-deb --vextract *.deb unpacked")
    assert all(name in files for name in ("man1/ottla.1.gz", "ottla.fish", "copyright", "THIRD-PARTY-LICENSES"))
    newest = max(map(int, re.findall(r"GLIBC_2\.(\d+)", app.run("objdump -T unpacked/usr/bin/ottla"))))
    assert f"libc6 (>= 2.{newest})" in app.run("dpkg-deb --field *.deb Depends")
