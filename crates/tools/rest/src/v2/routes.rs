//! The table of the operations of version 2.

use web::api::{About, Route};

use super::{consumers, produce, topics};
use crate::call::Action;

const fn route(method: &'static str, path: &'static str, action: Action) -> Route<Action> {
    let about = About { summary: "", query: &[], takes: None, gives: "Thing", fails: &[] };
    Route { method, path, action, about }
}

const SUBSCRIPTION: &str = "/consumers/{group}/instances/{instance}/subscription";
const ASSIGNMENTS: &str = "/consumers/{group}/instances/{instance}/assignments";
const OFFSETS: &str = "/consumers/{group}/instances/{instance}/offsets";

pub(crate) const ROUTES: &[Route<Action>] = &[
    route("GET", "/consumers/{group}/instances/{instance}/records", |call| {
        Box::pin(consumers::records(call))
    }),
    route("POST", "/topics/{topic}", |call| Box::pin(produce::to_topic(call))),
    route("POST", "/topics/{topic}/partitions/{partition}", |call| {
        Box::pin(produce::to_partition(call))
    }),
    route("GET", "/topics", |call| Box::pin(topics::list(call))),
    route("GET", "/topics/{topic}", |call| Box::pin(topics::get(call))),
    route("GET", "/topics/{topic}/partitions", |call| Box::pin(topics::partitions(call))),
    route("GET", "/topics/{topic}/partitions/{partition}", |call| {
        Box::pin(topics::get_partition(call))
    }),
    route("GET", "/topics/{topic}/partitions/{partition}/offsets", |call| {
        Box::pin(topics::offsets(call))
    }),
    route("GET", "/brokers", |call| Box::pin(topics::brokers(call))),
    route("POST", "/consumers/{group}", |call| Box::pin(consumers::create(call))),
    route("DELETE", "/consumers/{group}/instances/{instance}", |call| {
        Box::pin(consumers::delete(call))
    }),
    route("POST", SUBSCRIPTION, |call| Box::pin(consumers::subscribe(call))),
    route("GET", SUBSCRIPTION, |call| Box::pin(consumers::subscription(call))),
    route("DELETE", SUBSCRIPTION, |call| Box::pin(consumers::unsubscribe(call))),
    route("POST", ASSIGNMENTS, |call| Box::pin(consumers::assign(call))),
    route("GET", ASSIGNMENTS, |call| Box::pin(consumers::assignment(call))),
    route("POST", "/consumers/{group}/instances/{instance}/positions", |call| {
        Box::pin(consumers::seek(call))
    }),
    route("POST", "/consumers/{group}/instances/{instance}/positions/beginning", |call| {
        Box::pin(consumers::seek_to_beginning(call))
    }),
    route("POST", "/consumers/{group}/instances/{instance}/positions/end", |call| {
        Box::pin(consumers::seek_to_end(call))
    }),
    route("POST", OFFSETS, |call| Box::pin(consumers::commit(call))),
    route("GET", OFFSETS, |call| Box::pin(consumers::committed(call))),
    route("GET", "/", |call| Box::pin(topics::root(call))),
];
