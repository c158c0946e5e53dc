"""What logger (util-linux) and rsyslog send over UDP, TCP and TLS, in both forms and framings, arrives as records."""

import collections
import json
import re
import socket
import subprocess
import time

from harness.waiting import Failure

CLASS = "io.confluent.connect.syslog.SyslogSourceConnector"
LOGGER = {
    "UDP": [["--rfc3164"], ["--rfc5424"], ["--rfc5424", "--msgid", "ID7", "--sd-id", "a@1", "--sd-param", 'x="1"']],
    "TCP": [["--rfc3164"], ["--rfc5424"], ["--rfc5424", "--octet-count"]],
}
RSYSLOG = """module(load="imuxsock" SysSock.Use="off")
global(workDirectory="{folder}" defaultNetstreamDriver="ossl" defaultNetstreamDriverCAFile="/etc/ssl/certs/ca-certificates.crt")
input(type="imuxsock" Socket="{folder}/socket")
action(type="omfwd" target="127.0.0.1" protocol="udp" port="{UDP}")
action(type="omfwd" target="127.0.0.1" protocol="tcp" port="{TCP}")
action(type="omfwd" target="127.0.0.1" protocol="tcp" port="{TCP}" template="RSYSLOG_SyslogProtocol23Format" TCP_Framing="octet-counted")
action(type="omfwd" target="127.0.0.1" protocol="tcp" port="{TCPSSL}" template="RSYSLOG_SyslogProtocol23Format" TCP_Framing="octet-counted"
       StreamDriver="ossl" StreamDriverMode="1" StreamDriverAuthMode="anon")
"""


def logger(port, kind, options, text):
    command = ["logger", "--server", "127.0.0.1", "--port", str(port), f"--{kind.lower()}", "--tag", "shop", "--id=7", "--priority", "local0.warning"]
    subprocess.run([*command, *options, "--", text], check=True)


def records(broker):
    command = ["kcat", "-C", "-b", broker.bootstrap, "-t", "syslog", "-o", "beginning", "-e", "-q"]
    return [json.loads(line) for line in subprocess.run(command, capture_output=True, text=True).stdout.splitlines()]


def told(record):
    """What is the same on every machine."""
    names = ["type", "facility", "level", "tag", "appName", "processId", "messageId", "message"]
    elements = [(one["id"], one["structuredDataElements"]) for one in record["structuredData"] or [] if one["id"] == "a@1"]
    return json.dumps([*(record[name] for name in names), bool(record["host"]), *elements])


def messages(broker, one, ports, folder):
    expected = collections.Counter()
    for kind, options in LOGGER.items():
        for number, more in enumerate(options):
            text = f"{kind} {number}: ünï [x]"
            logger(ports[kind], kind, more, text)
            is_new = "--rfc5424" in more
            names = [None, "shop", "7", "ID7" if "--msgid" in more else None] if is_new else ["shop", None, "7", None]
            elements = [("a@1", {"x": "1"})] if "--sd-id" in more else []
            expected[json.dumps(["RFC5424" if is_new else "RFC3164", 16, 4, *names, text, True, *elements])] += 1
    (folder / "rsyslog.conf").write_text(RSYSLOG.format(folder=folder, **ports))
    command = ["rsyslogd", "-n", "-f", folder / "rsyslog.conf", "-i", folder / "pid"]
    daemon = subprocess.Popen(command, stdout=(folder / "rsyslog.log").open("wb"), stderr=subprocess.STDOUT)
    try:
        while not (folder / "socket").exists():
            time.sleep(0.1)
        subprocess.run(["logger", "--socket", folder / "socket", "--tag", "daemon", "--id=8", "from rsyslog"], check=True)
        expected[json.dumps(["RFC3164", 1, 5, "daemon", None, "8", None, "from rsyslog", True])] += 2
        expected[json.dumps(["RFC5424", 1, 5, None, "daemon", "8", None, "from rsyslog", True])] += 2
        # rsyslog tells about itself, too.
        own = lambda: collections.Counter(told(record) for record in records(broker) if "rsyslogd" not in record["rawMessage"])  # noqa: E731
        try:
            one.wait(lambda: own().total() >= expected.total(), 30)
        except Failure:
            pass  # what is missing is shown
    finally:
        daemon.terminate()
        daemon.wait(20)
    found = own()
    for message in sorted((found - expected) + (expected - found)):
        print(f"{'not expected' if message in found else 'missing'}: {message}")
    print(f"{found.total()} messages of logger and rsyslog")
    return found != expected


def burst(broker, one, ports, count):
    before = len(records(broker))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
        begun = time.monotonic()
        for number in range(count):
            sender.sendto(b"<13>Jul  1 02:04:05 box app: %d" % number + b"x" * 150, ("127.0.0.1", ports["UDP"]))
        took = time.monotonic() - begun
    lost = lambda: sum(map(int, re.findall(r"syslog: dropped (\d+) UDP messages", one.log.read_text())))  # noqa: E731
    arrived = lambda: len(records(broker)) - before  # noqa: E731
    one.wait(lambda: arrived() + lost() >= count, 60)
    print(f"{count} messages sent in {took:.1f} s: {arrived()} arrived, {lost()} are said to be lost")
    return arrived() + lost() != count
