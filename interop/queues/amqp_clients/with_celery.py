"""A Celery worker on one URL and a caller on another. Prints `name: value` lines.

with_celery.py CALLER_URL WORKER_URL classic|quorum [ETA_TASKS]

With quorum queues, Celery delays tasks in the broker, through a chain of 28 TTL queues.
"""

import os
import pathlib
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from celery import Celery, group
from celery.exceptions import Reject
from kombu import Exchange, Queue

TIMEOUT_SECONDS = 120
IS_CALLER = __name__ == "__main__"
URL, KIND = (sys.argv[1], sys.argv[3]) if IS_CALLER else (os.environ["WORKER_URL"], os.environ["QUEUE_KIND"])
NAME = f"celery-{KIND}"

app = Celery("with_celery", broker=URL, backend="rpc://")
app.conf.update(
    task_queues=[Queue(NAME, Exchange(NAME, "topic"), NAME, queue_arguments={"x-queue-type": KIND})],
    task_default_queue=NAME,
    task_default_exchange=NAME,
    task_default_exchange_type="topic",
    broker_transport_options={"confirm_publish": True},
    broker_connection_timeout=TIMEOUT_SECONDS,
    worker_send_task_events=True,
)


@app.task(name="add")
def add(a: int, b: int) -> int:
    return a + b


@app.task(name="echo")
def echo(value: object) -> object:
    return value


@app.task(name="clock")
def clock() -> float:
    return time.time()


@app.task(name="fail")
def fail() -> None:
    raise ValueError("no such order")


@app.task(name="flaky", bind=True)
def flaky(task: Any) -> int:
    if task.request.retries < 2:
        raise task.retry(countdown=1)
    return int(task.request.retries)


@app.task(name="requeued", bind=True, acks_late=True)
def requeued(task: Any) -> str:
    if not task.request.delivery_info["redelivered"]:
        raise Reject("once more", requeue=True)
    return "redelivered"


def result(pending: Any) -> Any:
    return pending.get(TIMEOUT_SECONDS, propagate=False)


def eventually(read: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (found := read()) and time.monotonic() < deadline:
        time.sleep(0.2)
    return found


def tasks() -> None:
    print("task:", result(add.delay(2, 3)))
    print("nested arguments:", result(echo.delay({"a": [1, 2.5, None, "ü"]})))
    print("large arguments:", len(result(echo.delay("x" * 2_000_000))))
    print("failure:", repr(result(fail.delay())))
    print("group:", sum(result(each) for each in group(add.s(n, n) for n in range(50))().results))
    print("chain:", result((add.s(1, 1) | add.s(2) | add.s(3))()))
    sent = time.time()
    late, early = clock.apply_async(countdown=4), clock.delay()
    print("countdown holds no other task:", result(early) < result(late))
    # The broker's delay is in whole seconds, rounded down.
    print("countdown is not early:", result(late) - sent >= 3)
    print("retries:", result(flaky.delay()))
    print("reject with requeue:", result(requeued.delay()))


def control() -> None:
    asked = {"destination": ["w@test"], "timeout": TIMEOUT_SECONDS}
    print("ping:", app.control.ping(**asked))
    inspect = app.control.inspect(**asked)
    print("registered:", inspect.registered())
    print("rate limit:", app.control.rate_limit("echo", "100/s", reply=True, **asked))
    extra = f"{NAME}-extra"
    waiting = add.apply_async((20, 22), queue=extra)
    print("add consumer:", app.control.add_consumer(extra, reply=True, **asked))
    print("task of the added queue:", result(waiting))
    print("active queues:", sorted(queue["name"] for queue in inspect.active_queues()["w@test"]))
    print("cancel consumer:", app.control.cancel_consumer(extra, reply=True, **asked))
    with app.connection() as connection:
        events: list[dict[str, Any]] = []
        receiver = app.events.Receiver(connection, handlers={"task-succeeded": events.append})
        for _ in receiver.consume(limit=None, timeout=TIMEOUT_SECONDS, wakeup=True):
            if events:
                break
            result(add.delay(4, 5))
        print("event:", events[0]["type"], events[0]["result"])


def eta_tasks(count: int) -> None:
    """The worker holds them all unacknowledged, and raises its prefetch limit for each."""
    with app.connection(transport_options={"confirm_publish": False}) as connection:
        producer = app.amqp.Producer(connection, auto_declare=False)
        for _ in range(count):
            add.apply_async((0, 0), countdown=1500, producer=producer, ignore_result=True)
    print("task behind them:", add.delay(2, 3).get(5 * TIMEOUT_SECONDS))


def main() -> None:
    options = ["worker", "--pool=threads", "--concurrency=2", "--hostname=w@test", "--loglevel=info"]
    options += ["--prefetch-multiplier=6000", "--loglevel=warning"] if sys.argv[4:] else []
    worker = subprocess.Popen(
        [sys.executable, "-m", "celery", "--app=with_celery", *options],
        env={**os.environ, "WORKER_URL": sys.argv[2], "QUEUE_KIND": KIND},
        cwd=pathlib.Path(__file__).parent,
        stdout=sys.stderr,
    )
    try:
        eventually(lambda: app.control.ping(["w@test"], timeout=2))
        if sys.argv[4:]:
            return eta_tasks(int(sys.argv[4]))
        tasks()
        control()
        app.control.shutdown(destination=["w@test"])
        print("shutdown:", worker.wait(TIMEOUT_SECONDS))
        for _ in range(3):
            add.delay(0, 0)
        print("purge:", app.control.purge())
    finally:
        worker.kill()
        worker.wait()


if IS_CALLER:
    main()
