//! The console's HTTP API, with one table of routes per area.

mod assistants;
mod bodies;
mod changes;
mod cluster;
mod groups;
mod jobs;
mod monitoring;
mod records;
mod security;
mod sql;
mod topics;

use std::sync::LazyLock;

use web::api::{About, Parameter, Route};

pub(crate) use self::bodies::schemas;
use crate::call::Action;
use crate::operations;

/// All operations.
pub(crate) static ROUTES: LazyLock<Vec<Route<Action>>> = LazyLock::new(|| {
    let areas = [
        topics::ROUTES,
        records::ROUTES,
        groups::ROUTES,
        jobs::ROUTES,
        cluster::ROUTES,
        monitoring::ROUTES,
        security::ROUTES,
        changes::ROUTES,
        assistants::ROUTES,
        sql::ROUTES,
        operations::ROUTES,
    ];
    areas.into_iter().flatten().map(|route| Route { ..*route }).collect()
});

/// Whether a read-only console serves a request. Any method but GET counts as a change unless it is
/// listed here. SQL checks each statement, and the assistant's tools call this API.
pub(crate) fn only_reads(method: &str, path: &[String]) -> bool {
    let path: Vec<&str> = path.iter().skip(1).map(String::as_str).collect();
    matches!(
        (method, path.as_slice()),
        ("GET" | "HEAD", _)
            | (
                "POST",
                ["topics", _, "export"]
                    | ["schema-impact"]
                    | ["sql", "stream"]
                    | ["assistants", "chat"]
            )
    )
}

const FAILS: &[u16] = &[400, 403, 404, 409, 502, 503, 504];

pub(crate) const fn get(
    path: &'static str,
    action: Action,
    summary: &'static str,
) -> Route<Action> {
    asking(path, action, summary, &[])
}

const fn asking(
    path: &'static str,
    action: Action,
    summary: &'static str,
    query: &'static [Parameter],
) -> Route<Action> {
    let about = About { summary, query, takes: None, gives: "Response", fails: FAILS };
    Route { method: "GET", path, action, about }
}

/// An operation that changes something, with a body of the schema `takes`.
pub(crate) const fn change(
    (method, path): (&'static str, &'static str),
    action: Action,
    summary: &'static str,
    takes: Option<&'static str>,
    gives: &'static str,
) -> Route<Action> {
    Route { method, path, action, about: About { summary, query: &[], takes, gives, fails: FAILS } }
}

/// A deletion that is rejected if the trash cannot keep it, unless it erases.
const fn erasable(route: Route<Action>) -> Route<Action> {
    const ERASE: &[Parameter] = &[Parameter {
        name: "erase",
        kind: "boolean",
        about: "Bypass the trash, which cannot be undone; required if the trash cannot keep the data. \
                The response is then 200, and its `not_erased` lists the remaining copies",
    }];
    Route { about: About { query: ERASE, ..route.about }, ..route }
}

const fn text(name: &'static str, about: &'static str) -> Parameter {
    Parameter { name, kind: "string", about }
}

const fn number(name: &'static str, about: &'static str) -> Parameter {
    Parameter { name, kind: "integer", about }
}

/// The parameters of a list with pages, followed by those of the route.
macro_rules! paged {
    ($sort:literal $(, $own:expr)* $(,)?) => {
        &[
            super::number("limit", "the rows of a page, up to 1000; the default is 100"),
            super::number("offset", "the rows before the page"),
            super::text("search", "only rows with all these words, in any case"),
            super::text("sort", concat!($sort, "; a leading - sorts in descending order")),
            $($own),*
        ]
    };
}
use paged;

const FOLD: Parameter = text("fold", "true shows many problems of one type as one, with a count");

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::JSON;

    #[test]
    fn the_description_names_only_schemas_that_exist() {
        let text = web::api::describe("Ottla Console", JSON, &ROUTES, schemas());
        let known = schemas();
        for name in text.split("#/components/schemas/").skip(1) {
            let name = name.split('"').next().unwrap();
            assert!(known.get(name).is_some(), "{name}");
        }
    }
}
