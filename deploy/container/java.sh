#!/bin/sh
# Copies this Debian host's JRE to /opt/java of an image, with its libraries: java.sh DIRECTORY
set -eu
mkdir -p "$1/opt/java"
root=$(readlink -f "$1") java=$(readlink -f /usr/bin/java) libraries=/lib/$(uname -m)-linux-gnu
cd "${java%/bin/java}"
# Debian links the configuration and the trust store to /etc.
find -L bin/java bin/keytool conf docs/copyright legal lib release -type f \
    -exec cp -L --parents -t "$root/opt/java" {} +
# Without a locale, Java encodes file names and variables as ASCII.
cp -R --parents /usr/lib/locale/C.utf8 "$root"
# The host may prefer the libraries of another compiler, which the image would not find.
needed=$(LD_LIBRARY_PATH=$libraries ldd bin/java lib/server/libjvm.so lib/libnet.so lib/libzip.so)
# The native code in jars, such as Snappy's, also links to the last three.
for library in $(echo "$needed" | grep -oE '[[:space:]]/lib[^ ]*' | sort -u) \
    "$libraries/libdl.so.2" "$libraries/libpthread.so.0" "$libraries/librt.so.1"; do
    install -D -m 755 "$library" "$root$library"
done
