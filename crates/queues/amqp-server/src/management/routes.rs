//! The table of routes.

use bytes::Bytes;
use serde_json::json;
use web::api::{About, Route};

use super::{
    Caller, JSON, bindings, clients, definitions, exchanges, health, hosts, lists, messages,
    overview, permissions, policies, queues, users,
};

type Action = web::api::Action<Caller, Bytes>;

const fn route(
    method: &'static str,
    path: &'static str,
    action: Action,
    summary: &'static str,
) -> Route<Action> {
    let (takes, gives) = match method.as_bytes() {
        b"GET" => (None, "Body"),
        b"POST" => (Some("Body"), "Body"),
        b"PUT" => (Some("Body"), ""),
        _ => (None, ""),
    };
    let about = About { summary, query: &[], takes, gives, fails: &[400, 401, 404, 503] };
    Route { method, path, action, about }
}

macro_rules! routes {
    ($($method:ident $path:literal => $action:path, $summary:literal;)*) => {
        &[$(route(stringify!($method), concat!("/api", $path), |it| Box::pin($action(it)), $summary)),*]
    };
}

pub(super) static ROUTES: &[Route<Action>] = routes! {
    GET "/overview" => overview::show, "Get the totals";
    GET "/cluster-name" => overview::cluster_name, "Get the cluster ID";
    GET "/nodes" => overview::nodes, "List nodes";
    GET "/nodes/{node}" => overview::nodes, "Get a node";
    GET "/whoami" => overview::whoami, "Get the user";
    GET "/users" => users::list, "List the SCRAM users";
    GET "/users/{user}" => users::show, "Get a user";
    PUT "/users/{user}" => users::set, "Create a SCRAM user, or set its password";
    DELETE "/users/{user}" => users::delete, "Delete a user with its ACLs";
    GET "/users/{user}/permissions" => permissions::of_user, "List a user's permissions";
    GET "/permissions" => permissions::list, "List permissions";
    GET "/vhosts/{vhost}/permissions" => permissions::list, "List a vhost's permissions";
    GET "/permissions/{vhost}/{user}" => permissions::show, "Get a user's permissions";
    PUT "/permissions/{vhost}/{user}" => permissions::set, "Replace a user's ACLs in a vhost";
    DELETE "/permissions/{vhost}/{user}" => permissions::delete, "Delete a user's ACLs in a vhost";
    GET "/aliveness-test/{vhost}" => health::alarms, "Check all disks";
    GET "/healthchecks/node" => health::local_alarms, "Check this node's disks";
    GET "/health/checks/alarms" => health::alarms, "Check all disks";
    GET "/health/checks/local-alarms" => health::local_alarms, "Check this node's disks";
    GET "/health/checks/virtual-hosts" => health::service, "Check health";
    GET "/health/checks/is-in-service" => health::service, "Check health";
    GET "/health/checks/ready-to-serve-clients" => health::service, "Check health";
    GET "/health/checks/protocol-listener/{protocols}" =>
        health::protocols, "Check protocols";
    GET "/vhosts" => hosts::list, "List vhosts";
    GET "/vhosts/{vhost}" => hosts::show, "Get a vhost";
    PUT "/vhosts/{vhost}" => hosts::set, "Create or change a vhost";
    DELETE "/vhosts/{vhost}" => hosts::delete, "Delete a vhost";
    GET "/vhosts/{vhost}/connections" => clients::connections, "List a vhost's connections";
    GET "/vhosts/{vhost}/channels" => clients::channels, "List a vhost's channels";
    GET "/queues/detailed" => queues::list, "List queues";
    GET "/queues" => queues::list, "List queues";
    GET "/queues/{vhost}" => queues::list, "List a vhost's queues";
    GET "/queues/{vhost}/{queue}" => queues::show, "Get a queue";
    PUT "/queues/{vhost}/{queue}" => queues::declare, "Declare a queue";
    DELETE "/queues/{vhost}/{queue}" => queues::delete, "Delete a queue";
    DELETE "/queues/{vhost}/{queue}/contents" => queues::purge, "Purge a queue";
    POST "/queues/{vhost}/{queue}/get" => messages::get, "Get messages";
    GET "/queues/{vhost}/{queue}/bindings" => bindings::to_queue, "List a queue's bindings";
    GET "/exchanges" => exchanges::list, "List exchanges";
    GET "/exchanges/{vhost}" => exchanges::list, "List a vhost's exchanges";
    GET "/exchanges/{vhost}/{exchange}" => exchanges::show, "Get an exchange";
    PUT "/exchanges/{vhost}/{exchange}" => exchanges::declare, "Declare an exchange";
    DELETE "/exchanges/{vhost}/{exchange}" => exchanges::delete, "Delete an exchange";
    POST "/exchanges/{vhost}/{exchange}/publish" => messages::publish, "Publish a message";
    GET "/exchanges/{vhost}/{exchange}/bindings/source" =>
        bindings::from_exchange, "List the bindings from an exchange";
    GET "/exchanges/{vhost}/{exchange}/bindings/destination" =>
        bindings::to_exchange, "List the bindings to an exchange";
    GET "/bindings" => bindings::list, "List bindings";
    GET "/bindings/{vhost}" => bindings::list, "List a vhost's bindings";
    GET "/bindings/{vhost}/e/{source}/{type}/{destination}" =>
        bindings::between, "List the bindings to a queue (q) or an exchange (e)";
    POST "/bindings/{vhost}/e/{source}/{type}/{destination}" =>
        bindings::create, "Create a binding";
    GET "/bindings/{vhost}/e/{source}/{type}/{destination}/{key}" =>
        bindings::show, "Get a binding";
    DELETE "/bindings/{vhost}/e/{source}/{type}/{destination}/{key}" =>
        bindings::delete, "Delete a binding";
    GET "/policies" => policies::list, "List policies";
    GET "/policies/{vhost}" => policies::list, "List a vhost's policies";
    GET "/policies/{vhost}/{name}" => policies::show, "Get a policy";
    PUT "/policies/{vhost}/{name}" => policies::set, "Set a policy";
    DELETE "/policies/{vhost}/{name}" => policies::delete, "Delete a policy";
    GET "/definitions" => definitions::export, "Export definitions";
    POST "/definitions" => definitions::import, "Import definitions";
    GET "/definitions/{vhost}" => definitions::export, "Export a vhost's definitions";
    POST "/definitions/{vhost}" => definitions::import, "Import a vhost's definitions";
    GET "/connections" => clients::connections, "List connections";
    GET "/connections/{name}" => clients::connection, "Get a connection";
    DELETE "/connections/{name}" => clients::close, "Close a connection";
    GET "/connections/{name}/channels" =>
        clients::channels_of_connection, "List a connection's channels";
    GET "/channels" => clients::channels, "List channels";
    GET "/channels/{name}" => clients::channel, "Get a channel";
    GET "/consumers" => clients::consumers, "List consumers";
    GET "/consumers/{vhost}" => clients::consumers, "List a vhost's consumers";
    GET "/topic-permissions" => lists::nothing, "Get an empty list";
    GET "/users/{user}/topic-permissions" => lists::nothing, "Get an empty list";
    GET "/vhosts/{vhost}/topic-permissions" => lists::nothing, "Get an empty list";
    GET "/vhost-limits" => lists::nothing, "Get an empty list";
    GET "/vhost-limits/{vhost}" => lists::nothing, "Get an empty list";
    GET "/user-limits" => lists::nothing, "Get an empty list";
    GET "/user-limits/{user}" => lists::nothing, "Get an empty list";
    GET "/operator-policies" => lists::nothing, "Get an empty list";
    GET "/operator-policies/{vhost}" => lists::nothing, "Get an empty list";
    GET "/global-parameters" => lists::nothing, "Get an empty list";
    GET "/parameters" => lists::nothing, "Get an empty list";
    GET "/parameters/{component}" => lists::nothing, "Get an empty list";
    GET "/parameters/{component}/{vhost}" => lists::nothing, "Get an empty list";
};

pub(super) fn description() -> String {
    let schemas = json!({
        "Body": {"description": "As in RabbitMQ's HTTP API"},
        "Error": {"properties": {"error": {"type": "string"}, "reason": {"type": "string"}}},
    });
    web::api::describe("Ottla AMQP management", JSON, ROUTES, schemas)
}

/// Whether a route changes users or permissions.
pub(super) fn changes_access(route: &Route<Action>) -> bool {
    route.method != "GET" && matches!(route.path.split('/').nth(2), Some("users" | "permissions"))
}

/// Begins the audit log's action for a request that changes something.
pub(super) fn audit(route: &Route<Action>, arguments: &[String]) {
    let (kind, at) = match route.path.split('/').nth(2) {
        _ if route.method == "GET" => return,
        Some("queues") => ("Queue", 1),
        Some("exchanges" | "bindings") => ("Exchange", 1),
        Some("policies") => ("Policy", 1),
        Some("users") => ("User", 0),
        Some("permissions") => ("User", 1),
        Some("connections") => ("Connection", 0),
        _ => ("VirtualHost", 0),
    };
    route.audit(format!("{kind}:{}", arguments.get(at).map_or("*", String::as_str)), arguments);
}
