#!/bin/sh
# Builds the root file system of the image: root.sh OTTLA BUSYBOX DIRECTORY
#
# The entry points of the Apache Kafka and Confluent images, and the Kafka tools, are symbolic links to
# the binary, which dispatches on the name it is called by. The links are relative, so the directory
# can be moved. EMULATOR is the command that runs binaries of another architecture.
set -eu
ottla=$1 busybox=$2 root=$3
user=1000 here=$(dirname "$0")

mkdir -p "$root/usr/bin" "$root/bin" "$root/etc/kafka/docker" "$root/etc/kafka/secrets" \
    "$root/etc/confluent/docker" "$root/opt/kafka/bin" "$root/opt/kafka/config" \
    "$root/var/lib/kafka/data" "$root/mnt/shared/config" "$root/bitnami/kafka/config" \
    "$root/bitnami/kafka/data" "$root/usr/sbin" "$root/tmp"
cp "$ottla" "$root/usr/bin/ottla"
chmod 755 "$root/usr/bin/ottla"
ln -sf ../../../usr/bin/ottla "$root/etc/kafka/docker/run"
for name in run launch write-properties; do
    ln -sf ../../../usr/bin/ottla "$root/etc/confluent/docker/$name"
done
install -m 755 "$here/healthcheck" "$root/etc/kafka/docker"
# The start scripts of Testcontainers edit, run or write these.
install -m 755 "$here"/confluent/* "$root/etc/confluent/docker"
install -m 755 "$here/zookeeper-server-start" "$root/usr/bin"
ln -sf ../../opt/kafka/config/kafka.properties "$root/etc/kafka/kafka.properties"
ln -sf dev/null "$root/zookeeper.properties"
help=$(${EMULATOR:-} "$ottla" --help)
echo "$help" | sed -n 's/^  \(kafka-[a-z-]*\)$/\1/p' | while read -r tool; do
    ln -sf ../../../usr/bin/ottla "$root/opt/kafka/bin/$tool.sh"
    ln -sf ottla "$root/usr/bin/$tool"
done

cp "$here/../../LICENSE" "$root/opt/kafka/LICENSE"
cp "$busybox" "$root/bin/busybox"
${EMULATOR:-} "$busybox" --list | while read -r applet; do
    case $applet in busybox | bash | nc) continue ;; esac
    ln -sf busybox "$root/bin/$applet"
done
ln -sf ../../bin/busybox "$root/usr/bin/env"
# Mounted scripts ask for bash, but the BusyBox shell is enough for them.
printf '#!/bin/sh\nexec /bin/sh "$@"\n' > "$root/bin/bash"
cp "$here/nc" "$root/bin/nc"
chmod 755 "$root/bin/bash" "$root/bin/nc"

echo "root:x:0:0:root:/root:/bin/sh
appuser:x:$user:$user:appuser:/var/lib/kafka:/bin/sh" > "$root/etc/passwd"
echo "root:x:0:
appuser:x:$user:" > "$root/etc/group"
printf 'hosts: files dns\n' > "$root/etc/nsswitch.conf"
# The system trust store, for TLS connections to object stores and identity providers.
if [ -f /etc/ssl/certs/ca-certificates.crt ]; then
    mkdir -p "$root/etc/ssl/certs"
    cp /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs"
fi
# Container engines replace this file.
printf '127.0.0.1 localhost\n::1 localhost\n' > "$root/etc/hosts"
# Some platforms run containers as an arbitrary user in group 0, as does `user: "1001:0"`.
for folder in var/lib/kafka mnt/shared bitnami opt/kafka etc/confluent/docker; do
    chown -R "$user:0" "$root/$folder" 2>/dev/null || true
    chmod -R g=u "$root/$folder"
done
chmod 1777 "$root/tmp"
