//! The OpenAPI description of a table.

use serde_json::{Map, Value, json};

use super::{Parameter, Route};

/// What the description says of an operation.
#[derive(Clone, Copy, Debug)]
pub struct About {
    pub summary: &'static str,
    pub query: &'static [Parameter],
    /// The name of the request body's schema.
    pub takes: Option<&'static str>,
    /// The name of the answer's schema; empty for an answer without a body.
    pub gives: &'static str,
    /// The status codes of its errors. One below 400 stands for the same answer with that code.
    pub fails: &'static [u16],
}

/// Describes an API in OpenAPI 3.1. `schemas` holds what the rows name in `takes` and `gives`, and
/// `Error`.
pub fn describe<A>(title: &str, media_type: &str, routes: &[Route<A>], schemas: Value) -> String {
    let mut paths = Map::new();
    for route in routes {
        let of_path = paths.entry(route.path).or_insert_with(|| json!({}));
        if let Value::Object(of_path) = of_path {
            of_path.insert(route.method.to_lowercase(), operation(route, media_type));
        }
    }
    let description = json!({
        "openapi": "3.1.0",
        "info": {"title": title, "version": env!("CARGO_PKG_VERSION")},
        "paths": paths,
        "components": {"schemas": schemas},
    });
    description.to_string()
}

fn operation<A>(route: &Route<A>, media_type: &str) -> Value {
    let About { summary, query, takes, gives, fails } = route.about;
    let names = route.path.split('/').filter_map(|name| name.strip_prefix('{')?.strip_suffix('}'));
    let in_path = names.map(|name| {
        let schema = json!({"type": "string", "minLength": 1});
        json!({"name": name, "in": "path", "required": true, "schema": schema})
    });
    let in_query = query.iter().map(|Parameter { name, kind, about }| {
        json!({"name": name, "in": "query", "description": about, "schema": {"type": kind}})
    });
    let parameters: Vec<Value> = in_path.chain(in_query).collect();
    let content = |name: &str| json!({media_type: {"schema": {"$ref": format!("#/components/schemas/{name}")}}});
    let mut responses = Map::new();
    if gives.is_empty() {
        responses.insert("204".to_owned(), json!({"description": "Success"}));
    } else {
        let answer = json!({"description": gives, "content": content(gives)});
        responses.insert("200".to_owned(), answer);
    }
    for status in fails {
        let answer = match (*status < 400, gives) {
            (true, "") => json!({"description": "Success"}),
            (true, gives) => json!({"description": gives, "content": content(gives)}),
            (false, _) => json!({"description": "Error", "content": content("Error")}),
        };
        responses.insert(status.to_string(), answer);
    }
    let mut operation = json!({
        "summary": summary,
        "parameters": parameters,
        "responses": responses,
    });
    if let (Some(name), Value::Object(operation)) = (takes, &mut operation) {
        let body = json!({"required": true, "content": content(name)});
        operation.insert("requestBody".to_owned(), body);
    }
    operation
}
