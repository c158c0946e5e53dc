//! The HTTP interface: from requests to what they ask for, and back.

mod access;
mod answers;
mod audit;
mod between_nodes;
mod call;
mod compatibility;
mod contexts;
mod dek_routes;
mod forward;
mod history;
mod references;
mod routes;
mod schemas;
mod server;
mod settings;
mod strict;
mod subjects;
mod versions;

use std::sync::Arc;

use web::api::{Found, describe, find};
use web::url::{self, Query};
use web::{Request, Response, header};

use crate::dek;
use crate::error::Error;
use crate::exporters::ExporterAction;
use crate::registry::Registry;
use crate::settings::Settings;
use crate::state::State;
use crate::stored::{Record, to_string};
pub use between_nodes::ForwardedWrites;
pub(crate) use call::{Call, paginate, parse_version};
use call::{Context, follow_alias};
use forward::Head;
pub(crate) use forward::{is_unauthorized, serve_relayed};
use routes::ROUTES;

/// What answers are; requests may also say `application/json`.
pub(crate) const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// A longer request is refused. A record of the topic is 1 MiB unless a setting says more.
const BODY_BYTES_MAX: usize = 16 << 20;

/// Parts of Confluent's interface that are not here.
const NOT_BUILT: [&str; 2] = ["associations", "catalog"];

type ReadFn = fn(&State, &Settings, &Call) -> Result<Response, Error>;
type Change = fn(&State, &Settings, &Call) -> Result<(Vec<Record>, Response), Error>;

/// What is done for a request.
#[derive(Clone, Copy, Debug)]
enum Action {
    /// Something that is the same for all.
    Static(fn() -> Response),
    /// Looks at the state for a moment.
    Read(ReadFn),
    /// Reads schemas, which may take long.
    BlockingRead(ReadFn),
    Change(Change),
    Exporter(ExporterAction),
    ReadKeys(dek::ReadFn),
    ChangeKeys(dek::ChangeFn),
    /// Tells which cluster this is.
    ClusterId,
}

pub(crate) async fn answer(registry: &Registry, request: Request) -> Result<Response, Error> {
    let cannot_decode = || Error::BadRequest("the URL is not valid UTF-8".to_owned());
    let path = url::segments(&request.path).ok_or_else(cannot_decode)?;
    let mut query = Query::read(&request.query).ok_or_else(cannot_decode)?;
    let path = contexts::rewrite(path, &mut query)?;
    if path == ["openapi.json"] {
        let text = describe("Schema Registry", MEDIA_TYPE, ROUTES.as_slice(), routes::schemas());
        return Ok(Response::new(200, "application/json", text));
    }
    let (route, arguments) = match find(ROUTES.as_slice(), &request.method, &path) {
        Found::Route(route, arguments) => (route, arguments),
        Found::OtherMethods(methods) => return Ok(wrong_method(&methods)),
        Found::Nothing => return Err(unknown(&path)),
    };
    let action = route.action;
    let writes = matches!(action, Action::Change(_) | Action::Exporter(_) | Action::ChangeKeys(_));
    let head = writes.then(|| Head::of(&request, &path));
    let method = request.method.clone();
    let tells_all = request.header("confluent-accept-unknown-properties") == Some("true");
    let body = match action {
        Action::BlockingRead(_)
        | Action::Change(_)
        | Action::Exporter(_)
        | Action::ChangeKeys(_) => match request.body.read(BODY_BYTES_MAX).await {
            Ok(body) => body,
            Err(error) => {
                return Ok(Response::error(u32::from(error.status()), &error.to_string()));
            }
        },
        _ => bytes::Bytes::new(),
    };
    let mut call = Call { context: Context { tells_all, visible: None }, arguments, query, body };
    if let Action::Static(say) = action {
        return Ok(say());
    }
    if matches!(action, Action::ClusterId) {
        return server::cluster_id(registry).await;
    }
    let settings = Arc::clone(registry.settings());
    let store = registry.store().await?;
    follow_alias(&mut call, &store.state(), &path);
    // A record can reach a consumer before its schema reaches this registry. After a 404, the
    // consumer would treat it as a bad record.
    if !writes && schemas::is_unknown(&store.state(), &path, &call) {
        Box::pin(store.refresh()).await?;
    }
    if writes && method != web::Method::GET {
        audit::begin(route, &call);
    }
    if let Some(rights) = registry.rights() {
        access::check(rights, &store, &method, &path, &mut call).await?;
    }
    if writes && route.path == "/subjects/{subject}/versions" {
        Box::pin(strict::check(registry, &store, &call)).await?;
    }
    if let Some(head) = head {
        return forward::to_leader(registry, action, &head, call).await.inspect(audit::add_id);
    }
    match action {
        Action::Read(look) => look(&store.state(), &settings, &call),
        Action::BlockingRead(look) => store.look(move |state| look(state, &settings, &call)).await,
        Action::ReadKeys(read) => Box::pin(registry.keys().read(read, &call)).await,
        _ => Err(Error::NoSuchPath),
    }
}

/// The media type of a response: of those that `Accept` names, the one with the highest quality.
pub(crate) fn negotiate(accept: &str) -> &'static str {
    let quality = |wanted: &str| {
        let mut ranges = accept.split(',').map(|range| range.split(';').map(str::trim));
        ranges.find_map(|mut range| {
            range.next().filter(|name| name.eq_ignore_ascii_case(wanted))?;
            Some(range.find_map(|it| it.strip_prefix("q=")?.parse().ok()).unwrap_or(1.0_f32))
        })
    };
    // Of equal ones the last is chosen.
    let offered = ["application/json", "application/vnd.schemaregistry+json", MEDIA_TYPE];
    let named = offered.into_iter().filter_map(|name| Some((name, quality(name)?)));
    let best = named.filter(|(_, quality)| *quality > 0.0).max_by(|a, b| a.1.total_cmp(&b.1));
    best.map_or(MEDIA_TYPE, |(name, _)| name)
}

fn unknown(path: &[String]) -> Error {
    match path.first() {
        Some(first) if NOT_BUILT.contains(&first.as_str()) => Error::NotBuilt(first.clone()),
        _ => Error::NoSuchPath,
    }
}

/// The response to a request that failed.
pub(crate) fn error_response(error: &Error) -> Response {
    if matches!(error.code(), 50000..) {
        tracing::warn!("request failed: {error}");
    }
    let mut response = Response::error(error.code(), &error.to_string());
    response.content_type = MEDIA_TYPE;
    response
}

fn wrong_method(methods: &[&str]) -> Response {
    let mut response = Response::error(405, "HTTP 405 Method Not Allowed");
    if let Ok(methods) = methods.join(", ").parse() {
        response.headers.insert(header::ALLOW, methods);
    }
    response
}

/// An answer as JSON.
pub(crate) fn json(value: &impl serde::Serialize) -> Response {
    Response::new(200, MEDIA_TYPE, to_string(value))
}

#[cfg(test)]
mod tests {
    use super::{MEDIA_TYPE, negotiate};

    #[test]
    fn a_response_has_the_media_type_that_is_accepted() {
        let json = "application/json";
        for (accept, expected) in [
            ("", MEDIA_TYPE),
            ("*/*", MEDIA_TYPE),
            (json, json),
            ("application/json, text/plain, */*", json),
            ("application/json, application/vnd.schemaregistry.v1+json", MEDIA_TYPE),
            ("application/vnd.schemaregistry.v1+json; q=0.5, application/json", json),
        ] {
            assert_eq!(negotiate(accept), expected, "{accept}");
        }
    }
}
