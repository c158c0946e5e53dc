"""Requests to the management API, whose responses must agree between Ottla and RabbitMQ."""

import base64
import http.client
import json
from typing import Any

Step = tuple[str, str] | tuple[str, str, Any]


class Api:
    def __init__(self, port: int, login: str = "guest:guest") -> None:
        self.port, self.login = port, login

    def call(self, method: str, path: str, body: Any = None, **more: str) -> tuple[int, Any]:
        headers = {"Content-Type": "application/json", **more}
        if self.login:
            headers["Authorization"] = f"Basic {base64.b64encode(self.login.encode()).decode()}"
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=90)
        try:
            connection.request(method, f"/api/{path}", None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "null")
        finally:
            connection.close()

    def ok(self, method: str, path: str, body: Any = None) -> Any:
        status, answer = self.call(method, path, body)
        assert status < 300, (method, path, status, answer)
        return answer

    def get(self, path: str) -> Any:
        return self.ok("GET", path)


def message(key: str, payload: str, encoding: str = "string", **properties: Any) -> dict[str, Any]:
    return {"routing_key": key, "payload": payload, "payload_encoding": encoding, "properties": properties}


def take(count: int, mode: str = "ack_requeue_false", **more: Any) -> dict[str, Any]:
    return {"count": count, "ackmode": mode, "encoding": "auto", **more}


def policy(pattern: str, definition: dict[str, Any], to: str = "queues", priority: int = 0) -> dict[str, Any]:
    return {"pattern": pattern, "definition": definition, "apply-to": to, "priority": priority}


DURABLE = {"durable": True}
STEPS: list[Step] = [
    ("GET", "whoami"),
    ("PUT", "vhosts/v", {"description": "a shop", "tags": "a,b"}),
    ("PUT", "vhosts/v", {"description": "a shop", "tags": ["a", "b"]}),
    ("GET", "vhosts/v"),
    ("GET", "vhosts/none"),
    ("GET", "queues/none"),
    ("PUT", "queues/none/q", DURABLE),
    ("PUT", "queues/v/q", DURABLE),
    ("PUT", "queues/v/q", DURABLE),
    ("PUT", "queues/v/q", {"durable": "true", "auto_delete": "true"}),
    ("PUT", "queues/v/amq.mine", DURABLE),
    ("PUT", "queues/v/bad", {"durable": "perhaps"}),
    ("PUT", "queues/v/bad", {"arguments": {"x-message-ttl": -1}}),
    ("PUT", "queues/v/a%2Fb%20c", {"arguments": {"x-max-length": 1, "x-overflow": "reject-publish"}}),
    ("PUT", "queues/v/dead", DURABLE),
    ("GET", "queues/v/q"),
    ("GET", "queues/v/none"),
    ("GET", "queues/v?columns=name,durable,arguments.x-max-length&sort=name&sort_reverse=true"),
    ("GET", "queues/v?page=1&page_size=1&name=%5E%5Bdq%5D&use_regex=true&columns=name"),
    ("GET", "queues/v?page=9&page_size=2"),
    ("PUT", "exchanges/v/x", {"type": "topic"}),
    ("PUT", "exchanges/v/x", {"type": "topic"}),
    ("PUT", "exchanges/v/x", {"type": "fanout"}),
    ("PUT", "exchanges/v/y", {"type": "fanout", "internal": True}),
    ("PUT", "exchanges/v/z", {"type": "unknown"}),
    ("GET", "exchanges/v/x"),
    ("GET", "exchanges/v/amq.default"),
    ("POST", "bindings/v/e/x/q/q", {"routing_key": "a.#"}),
    ("POST", "bindings/v/e/x/q/q", {"routing_key": "b ~*/_-"}),
    ("POST", "bindings/v/e/x/q/none", {}),
    ("POST", "bindings/v/e/x/e/y", {}),
    ("GET", "bindings/v"),
    ("GET", "bindings/v/e/x/q/q"),
    ("GET", "bindings/v/e/x/q/q/a.%2523"),
    ("GET", "queues/v/q/bindings"),
    ("GET", "exchanges/v/x/bindings/source"),
    ("GET", "exchanges/v/y/bindings/destination"),
    ("DELETE", "bindings/v/e/x/e/y/~"),
    ("DELETE", "bindings/v/e/x/e/y/~"),
    ("POST", "exchanges/v/x/publish", message("a.1", "one", delivery_mode=2, headers={"n": [1, {"b": True}]})),
    ("POST", "exchanges/v/x/publish", message("a.2", "/wA=", "base64", message_id="m", timestamp=7)),
    ("POST", "exchanges/v/amq.default/publish", message("q", "three")),
    ("POST", "exchanges/v/x/publish", message("nowhere", "")),
    ("POST", "exchanges/v/x/publish", {"routing_key": "a"}),
    ("POST", "exchanges/v/x/publish", message("a", "", user_id="another")),
    ("POST", "exchanges/v/y/publish", message("", "")),
    ("POST", "exchanges/v/none/publish", message("", "")),
    ("POST", "exchanges/v//publish", message("a/b c", "fits")),
    ("POST", "exchanges/v//publish", message("a/b c", "does not")),
    ("GET", "queues/v/q"),
    ("POST", "queues/v/q/get", take(2, "ack_requeue_true", truncate=2)),
    ("DELETE", "queues/v/q?if-empty=true"),
    ("DELETE", "exchanges/v/x?if-unused=true"),
    ("PUT", "policies/v/p", policy("^q$", {"max-length": 9})),
    ("PUT", "policies/v/p", policy("^q$", {"dead-letter-exchange": "", "dead-letter-routing-key": "dead"})),
    ("PUT", "policies/v/bad", policy("(", {"max-length": 1})),
    ("PUT", "policies/v/bad", policy("q", {"max-length": "long"})),
    ("PUT", "policies/v/bad", policy("q", {"unknown": 1})),
    ("PUT", "policies/v/bad", policy("q", {})),
    ("PUT", "policies/v/alt", policy("^x$", {"alternate-exchange": "y"}, "exchanges")),
    ("GET", "policies/v"),
    ("GET", "exchanges/v/x"),
    ("GET", "queues/v/q"),
    ("POST", "queues/v/q/get", take(1, "reject_requeue_false")),
    ("GET", "queues/v/dead"),
    ("POST", "queues/v/q/get", take(5)),
    ("POST", "bindings/v/e/y/q/dead", {}),
    ("POST", "exchanges/v/x/publish", message("nowhere", "")),
    ("GET", "definitions/v"),
    ("DELETE", "policies/v/alt"),
    ("DELETE", "policies/v/alt"),
    ("POST", "exchanges/v/x/publish", message("nowhere", "")),
    ("DELETE", "queues/v/dead/contents"),
    ("POST", "queues/v/dead/get", take(1)),
    ("DELETE", "queues/v/dead"),
    ("DELETE", "queues/v/dead"),
    ("DELETE", "exchanges/v/x"),
    ("DELETE", "exchanges/v/x"),
    ("DELETE", "vhosts/v"),
    ("PUT", "vhosts/v", {"default_queue_type": "quorum"}),
    ("GET", "policies/v"),
    ("PUT", "queues/v/typed", DURABLE),
    ("GET", "queues/v?columns=name,type,arguments"),
    ("DELETE", "vhosts/v"),
    ("GET", "aliveness-test/%2F"),
    ("GET", "health/checks/alarms"),
    ("GET", "health/checks/virtual-hosts"),
    ("GET", "health/checks/is-in-service"),
    ("GET", "health/checks/protocol-listener/amqp"),
    ("GET", "connections/none"),
]
