"""Transactions of 100 records of 1 KB from one Java producer, after as many for the warm-up."""

import subprocess

import results
from harness import nodes
from load import Figures, Server
from runs import use_memory
from workloads import COMPILER_SHARE_MAX


def run(server: Server, count: int) -> Figures:
    use_memory(1)
    with server.topic(1) as topic:
        command = nodes.java_program("TransactionLoad", server.address, topic, str(count), str(count), "100", "1000")
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as load:
            for line in load.stdout or []:
                if line.startswith("begin"):
                    cpu, compiler = server.cpu_seconds(), server.compiler_seconds()
                elif line.startswith("end"):
                    cpu, compiler = server.cpu_seconds() - cpu, server.compiler_seconds() - compiler
                    is_warm = compiler <= COMPILER_SHARE_MAX * cpu
                    # The JIT compilers would need minutes of transactions to finish.
                    cpu -= compiler
                    rate, median, late = map(float, line.split()[1:])
                    rows = {"broker CPU per transaction, µs": cpu * 1e6 / count,
                            "transactions/s": rate, "commit p50, ms": median, "commit p99, ms": late}
                    return {row: results.Middle([value], is_warm) for row, value in rows.items()}
    raise RuntimeError(f"the producer ended with status {load.returncode} on {server.name}")


def measure(servers: list[Server], count: int) -> results.Columns:
    return {server.name: run(server, count) for server in servers if server.is_broker}
