"""Runs Kubernetes' own servers and the stand-in node, and restarts what exits: `control_plane.py STATE TOOLS`.

Start it only through `testbed.py`, which gives it network, mount and PID namespaces of its own. The network has no
route to the host.
"""

import base64
import json
import os
import secrets
import subprocess
import sys
import time
from pathlib import Path

from kube_api import GATEWAY, Api, ApiError, spawn

#: Where the state directory and the programs are mounted, so that pods' users can reach them wherever they are.
STATE = Path("/run/testbed/state")
TOOLS = Path("/run/testbed/tools")
NODES = {f"node-{index}": f"10.240.0.{index + 1}" for index in range(3)}
SERVICES = "10.96.0.0/16"
LOAD_BALANCERS = "10.245.0.0/16"
CONTROLLERS = (
    "clusterrole-aggregation,cronjob,deployment,disruption,endpointslice,garbagecollector,job,namespace,"
    "persistentvolume-binder,pv-protection,pvc-protection,replicaset,root-ca-cert-publisher,serviceaccount,statefulset"
)
#: Every request of a ServiceAccount is logged, which counts an operator's requests and shows what RBAC denied.
AUDIT = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [{"level": "Metadata", "userGroups": ["system:serviceaccounts"]}],
}
RUNNING: dict[str, subprocess.Popen[bytes]] = {}


def run(line: str) -> None:
    subprocess.run(line.split(), check=True)


def create_network() -> None:
    run("ip link set lo up")
    run("ip link add pods address 02:00:00:00:00:01 type bridge")
    run(f"ip address add {GATEWAY}/16 dev pods")
    for address in NODES.values():
        run(f"ip address add {address}/32 dev pods")
    run("ip link set pods up promisc on")
    for network in (SERVICES, LOAD_BALANCERS):
        run(f"ip route add {network} dev pods src {GATEWAY}")
    for setting in ("ipv4/ip_forward", "bridge/bridge-nf-call-iptables"):
        Path("/proc/sys/net", setting).write_text("1")


def write_credentials() -> None:
    pki = STATE / "pki"
    pki.mkdir(mode=0o700)
    names = "DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local,IP:10.96.0.1,IP:" + GATEWAY
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30"
    for line in (
        # Python's default TLS context rejects a CA without a key usage.
        f"{request} -subj /CN=testbed -addext keyUsage=critical,keyCertSign -keyout ca.key -out apiserver.crt",
        f"{request} -subj /CN=apiserver -keyout serving.key -out serving.crt -CA apiserver.crt -CAkey ca.key "
        f"-addext subjectAltName={names} -addext basicConstraints=CA:FALSE",
        "openssl ecparam -name prime256v1 -genkey -noout -out accounts.key",
    ):
        subprocess.run(line.split(), cwd=pki, check=True, capture_output=True)
    token = secrets.token_hex(16)
    (pki / "tokens.csv").write_text(f"{token},admin,1,system:masters\n")
    (pki / "audit.json").write_text(json.dumps(AUDIT))
    (STATE / "kubeconfig").touch(0o600)
    (STATE / "kubeconfig").write_text(kubeconfig(STATE, token, "default"))


def kubeconfig(state: Path, token: str, namespace: str) -> str:
    authority = base64.b64encode((state / "pki/apiserver.crt").read_bytes()).decode()
    cluster = {"server": f"https://{GATEWAY}:6443", "certificate-authority-data": authority}
    context = {"cluster": "testbed", "user": "user", "namespace": namespace}
    return json.dumps({
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "testbed",
        "clusters": [{"name": "testbed", "cluster": cluster}],
        "users": [{"name": "user", "user": {"token": token}}],
        "contexts": [{"name": "testbed", "context": context}],
    })


ETCD = "etcd --data-dir etcd --unsafe-no-fsync --heartbeat-interval 1000 --election-timeout 5000"
API_SERVER = f"""kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address {GATEWAY}
    --tls-cert-file pki/serving.crt --tls-private-key-file pki/serving.key --token-auth-file pki/tokens.csv
    --authorization-mode RBAC --service-cluster-ip-range {SERVICES} --service-account-key-file pki/accounts.key
    --service-account-signing-key-file pki/accounts.key --service-account-issuer https://kubernetes.default.svc
    --enable-admission-plugins OwnerReferencesPermissionEnforcement --enable-priority-and-fairness=false
    --audit-policy-file pki/audit.json --audit-log-path logs/audit.jsonl --audit-log-maxsize 1000
    --kubelet-preferred-address-types InternalIP --feature-gates TranslateStreamCloseWebsocketRequests=false"""
CLIENTS = (
    f"""kube-controller-manager --kubeconfig kubeconfig --secure-port 0 --leader-elect=false --kube-api-qps 200
    --root-ca-file pki/apiserver.crt --controllers {CONTROLLERS}""",
    "kube-scheduler --kubeconfig kubeconfig --secure-port 0 --leader-elect=false",
    # The zeros keep kube-proxy from changing settings that the host shares.
    """kube-proxy --kubeconfig kubeconfig --proxy-mode nftables --hostname-override node-0 --cluster-cidr 10.244.0.0/16
    --nodeport-addresses 10.240.0.0/24 --oom-score-adj 0 --conntrack-max-per-core 0
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0""",
)


def supervise(name: str, command: list[str]) -> None:
    """Keeps a program running. It is not restarted while the file `hold/NAME` exists."""
    environment = {"PATH": f"{TOOLS}/bin:/usr/sbin:/usr/bin:/sbin:/bin", "GOGC": "300"}
    while True:
        while (STATE / "hold" / name).exists():
            time.sleep(0.2)
        with (STATE / "logs" / f"{name}.log").open("a") as log:
            RUNNING[name] = subprocess.Popen(command, cwd=STATE, env=environment, stdout=log, stderr=log)
        RUNNING[name].wait()
        time.sleep(1)


def is_ready(api: Api) -> bool:
    try:
        return api.raw("GET", "/readyz") == b"ok"
    except ApiError:
        return False


def main() -> None:
    run("mount -t tmpfs -o mode=755 none /run")
    for source, target in zip(sys.argv[1:], (STATE, TOOLS), strict=True):
        target.mkdir(parents=True)
        subprocess.run(["mount", "--bind", source, target], check=True)
    create_network()
    write_credentials()
    os.mkfifo(STATE / "kill")
    # Open for writing too, so that the pipe never ends.
    requests = os.fdopen(os.open(STATE / "kill", os.O_RDWR))
    for line in (ETCD, API_SERVER):
        spawn(supervise, line.split()[0], line.split())
    api = Api(STATE)
    while not is_ready(api):
        time.sleep(0.5)
    spawn(supervise, "node", [sys.executable, "-B", str(Path(__file__).with_name("node.py"))])
    while not api.get("/api/v1/nodes/node-0"):
        time.sleep(0.2)
    for line in CLIENTS:
        spawn(supervise, line.split()[0], line.split())
    while not api.get("/api/v1/namespaces/default/serviceaccounts/default"):
        time.sleep(0.3)
    (STATE / "ready").touch()
    while (name := requests.readline().strip()) != "all":
        if name in RUNNING:
            RUNNING[name].kill()


if __name__ == "__main__":
    main()
