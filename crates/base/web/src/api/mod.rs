//! A table of routes: requests find their row in it, and its OpenAPI description is made of it.

mod call;
mod description;

use hyper::Method;

use crate::audit;

pub use call::{Action, Call, CallError, Context, parse_json};
pub use description::{About, describe};

/// One operation.
#[derive(Debug)]
pub struct Route<A: 'static> {
    /// The method, such as `GET`.
    pub method: &'static str,
    /// The path, with names in braces for what may stand there: `/subjects/{subject}`.
    pub path: &'static str,
    /// What is done.
    pub action: A,
    /// What the description says of it.
    pub about: About,
}

impl<A> Route<A> {
    /// Begins an [`audit`] action for this operation, with the path's parameters as its details.
    pub fn audit(&self, resource: String, arguments: &[String]) {
        audit::begin(self.about.summary, resource);
        audit::detail("route", format!("{} {}", self.method, self.path));
        let names = self.path.split('/').filter_map(|it| it.strip_prefix('{')?.strip_suffix('}'));
        names.zip(arguments).for_each(|(name, value)| audit::detail(name, value.as_str()));
    }
}

/// A parameter after the question mark.
#[derive(Clone, Copy, Debug)]
pub struct Parameter {
    pub name: &'static str,
    /// `boolean`, `integer` or `string`.
    pub kind: &'static str,
    pub about: &'static str,
}

/// What a table has for a request.
#[derive(Debug)]
pub enum Found<'r, A: 'static> {
    /// A row, and what stands in place of its names in braces, in order.
    Route(&'r Route<A>, Vec<String>),
    /// The path has only other methods: these.
    OtherMethods(Vec<&'static str>),
    /// The path is unknown.
    Nothing,
}

/// Looks for the row of a request. The first one that fits is taken, so a fixed name must stand
/// before a name in braces.
pub fn find<'r, A>(routes: &'r [Route<A>], method: &Method, path: &[String]) -> Found<'r, A> {
    let method = if method == Method::HEAD { "GET" } else { method.as_str() };
    let mut others = Vec::new();
    for route in routes.iter().filter(|route| fits(route.path, path)) {
        if route.method == method {
            let names = route.path.split('/').skip(1).zip(path);
            let values = names.filter(|(name, _)| name.starts_with('{'));
            return Found::Route(route, values.map(|(_, value)| value.clone()).collect());
        }
        others.push(route.method);
    }
    if others.is_empty() { Found::Nothing } else { Found::OtherMethods(others) }
}

fn fits(mut pattern: &str, path: &[String]) -> bool {
    for segment in path {
        let Some(rest) = pattern.strip_prefix('/') else { return false };
        let (name, rest) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        if !name.starts_with('{') && name != segment {
            return false;
        }
        pattern = rest;
    }
    pattern.is_empty() || pattern == "/"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::url;

    const fn route(method: &'static str, path: &'static str, action: u8) -> Route<u8> {
        let about = About { summary: "", query: &[], takes: None, gives: "", fails: &[] };
        Route { method, path, action, about }
    }

    const ROUTES: &[Route<u8>] = &[
        route("GET", "/", 0),
        route("GET", "/a/-/b", 1),
        route("GET", "/a/{x}/b", 2),
        route("PUT", "/a/{x}/b", 3),
        route("GET", "/a/{x}/{y}", 4),
    ];

    #[track_caller]
    fn check(method: Method, path: &str, expected: Result<(u8, &[&str]), &[&str]>) {
        match (find(ROUTES, &method, &url::segments(path).unwrap()), expected) {
            (Found::Route(route, values), Ok((action, expected))) => {
                assert_eq!(
                    (route.action, values),
                    (action, expected.iter().map(|v| (*v).to_owned()).collect())
                );
            }
            (Found::OtherMethods(others), Err(expected)) => assert_eq!(others, expected),
            (Found::Nothing, Err([])) => {}
            (found, _) => panic!("{found:?}"),
        }
    }

    #[test]
    fn a_request_finds_its_row() {
        check(Method::GET, "/", Ok((0, &[])));
        check(Method::HEAD, "/a/-/b", Ok((1, &[])));
        check(Method::GET, "/a/c%2Fd/b/", Ok((2, &["c/d"])));
        check(Method::PUT, "/a//b", Ok((3, &[""])));
        check(Method::GET, "/a/1/2", Ok((4, &["1", "2"])));
        check(Method::POST, "/a/1/b", Err(&["GET", "PUT", "GET"]));
        check(Method::GET, "/a/1", Err(&[]));
        check(Method::GET, "/a/1/b/2", Err(&[]));
    }

    #[test]
    fn an_encoded_slash_joins_no_names() {
        let routes = [route("PUT", "/config/{subject}", 1)];
        let path = ["config/{subject}".to_owned()];
        assert!(matches!(find(&routes, &Method::PUT, &path), Found::Nothing));
    }
}
