//! ksqlDB's REST API.

mod inserts;
mod metrics;
mod protobuf;
mod query;
mod request;
mod results;
mod status;
mod websocket;

use std::sync::Arc;

use serde_json::{Value as Json, json};
use web::{Answering, Handler, Request, Response};

pub(crate) use self::metrics::{Counters, Kind};
use self::request::{Body, KSQL_JSON, read_json};
use crate::error::{ApiError, Code, Result};
use crate::server::{Server, SqlServer};
use crate::session::Session;
use crate::{postgres, queries, statements};

/// The paths that servers use among themselves.
pub(crate) const PULL_PATH: &str = "/internal/pull";
pub(crate) const REPORT_PATH: &str = "/internal/report";
pub(crate) const CLOSE_LOCAL_PATH: &str = "/internal/close-query";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    Root,
    Info,
    Health,
    Live,
    Ready,
    Metadata,
    MetadataId,
    Statements,
    Query,
    QueryStream,
    WebSocket,
    Tunnel,
    FindKsql,
    Transaction,
    Inserts,
    CloseQuery,
    Terminate,
    Statuses,
    Status,
    ClusterStatus,
    ValidProperty,
    Metrics,
    Chunk,
    Report,
    CloseLocalQuery,
}

/// A path that ends in a slash is a prefix.
const ROUTES: &[(&str, &str, Route)] = &[
    ("POST", "/query-stream", Route::QueryStream),
    ("POST", "/query", Route::Query),
    ("POST", "/ksql", Route::Statements),
    ("POST", "/inserts-stream", Route::Inserts),
    ("POST", "/close-query", Route::CloseQuery),
    ("POST", "/ksql/terminate", Route::Terminate),
    ("GET", "", Route::Root),
    ("GET", "/info", Route::Info),
    ("GET", "/healthcheck", Route::Health),
    ("GET", "/chc/ready", Route::Ready),
    ("GET", "/chc/live", Route::Live),
    ("GET", "/v1/metadata", Route::Metadata),
    ("GET", "/v1/metadata/id", Route::MetadataId),
    ("GET", "/ws/query", Route::WebSocket),
    ("GET", "/postgresql", Route::Tunnel),
    ("POST", "/find-ksql", Route::FindKsql),
    ("POST", "/transaction", Route::Transaction),
    ("GET", "/status", Route::Statuses),
    ("GET", "/status/", Route::Status),
    ("GET", "/clusterStatus", Route::ClusterStatus),
    ("GET", "/is_valid_property/", Route::ValidProperty),
    ("GET", "/metrics", Route::Metrics),
    ("POST", PULL_PATH, Route::Chunk),
    ("POST", REPORT_PATH, Route::Report),
    ("POST", CLOSE_LOCAL_PATH, Route::CloseLocalQuery),
];

/// Returns the route of a request, and the decoded rest of its path.
fn route(request: &Request) -> Result<(Route, String)> {
    let path = request.path.trim_end_matches('/');
    let found = ROUTES.iter().find_map(|(method, known, route)| {
        let rest =
            path.strip_prefix(known).filter(|rest| rest.is_empty() || known.ends_with('/'))?;
        Some((*method, *route, rest))
    });
    let (method, route, rest) =
        found.ok_or_else(|| ApiError::new(Code::NotFound, "HTTP 404 Not Found"))?;
    if request.method != method && (method, request.method.as_str()) != ("GET", "HEAD") {
        return Err(ApiError::new(Code::MethodNotAllowed, format!("{path} takes {method}")));
    }
    let rest =
        web::url::decode(rest).ok_or_else(|| ApiError::request("The path is not valid UTF-8"))?;
    Ok((route, rest.into_owned()))
}

impl Handler for SqlServer {
    fn answer(&self, request: Request) -> Answering {
        let server = Arc::clone(&self.0);
        Box::pin(async move {
            let wants_ksql_json = request.header("accept").is_some_and(|it| it.contains(KSQL_JSON));
            let mut user = None;
            let mut response = respond(&server, request, &mut user).await.unwrap_or_else(|error| {
                let mut response = json_response(&error.to_json());
                response.status = error.code.status();
                if error.code == Code::Unauthorized {
                    response.headers = Response::unauthorized(&server.realm).headers;
                }
                response
            });
            if let Some(user) = user {
                response.set_user(&user);
            }
            if wants_ksql_json && response.content_type == request::JSON {
                response.content_type = KSQL_JSON;
            }
            response
        })
    }
}

fn json_response(json: &Json) -> Response {
    Response::new(200, request::JSON, json.to_string())
}

/// Sets `name` once the user is authenticated.
async fn respond(
    server: &Arc<Server>,
    request: Request,
    name: &mut Option<String>,
) -> Result<Response> {
    let (route, rest) = route(&request)?;
    server.check_running()?;
    // As in ksqlDB, probes need no login.
    let user = match route {
        Route::Health | Route::Live | Route::Ready | Route::Metadata | Route::MetadataId => {
            Arc::clone(&server.own)
        }
        _ => server.log_in(request.authorization()).await?,
    };
    *name = user.name().map(str::to_owned);
    let mut session = match server.session(Arc::clone(&user)).await {
        // A server on standby is alive, and has the metrics of one without queries.
        Err(_) if matches!(route, Route::Live | Route::Metrics) => Session::new(server, user),
        session => session?,
    };
    if matches!(route, Route::Statements | Route::Query | Route::FindKsql | Route::Transaction)
        && request.header("x-ottla-agent").is_some()
    {
        session.user = Box::pin(session.user.agent(&session.server)).await?;
    }
    match route {
        Route::Query | Route::QueryStream => {
            query::respond(session, request, route == Route::Query).await
        }
        _ => Box::pin(respond_to_others(session, request, (route, &rest))).await,
    }
}

async fn find_ksql(session: &Session, request: Request) -> Result<Json> {
    let script: request::Script = read_json(request).await?;
    crate::session::check_count(script.statements.len())?;
    Ok(match Box::pin(session.find_ksql(&script.statements)).await? {
        Some((index, reason)) => json!({"index": index, "reason": reason}),
        None => json!({}),
    })
}

async fn transaction(mut session: Session, request: Request) -> Result<Json> {
    let request::Transaction { statements, settings } = read_json(request).await?;
    crate::session::check_count(statements.len())?;
    settings.configure(&mut session).await?;
    session.dialect = sql_binder::Dialect::Postgres;
    let env = session.server.env.clone();
    // A client that leaves must not stop a commit or a rollback in its middle.
    let running =
        web::audit::carry(Box::pin(crate::standard::run_transaction(session, statements)));
    env.spawn("sql transaction", Box::pin(running)).await.map_err(ApiError::server)
}

async fn respond_to_others(
    mut session: Session,
    request: Request,
    (route, rest): (Route, &str),
) -> Result<Response> {
    let server = Arc::clone(&session.server);
    let json = match route {
        Route::Query | Route::QueryStream | Route::WebSocket => {
            return query::upgrade(session, request);
        }
        Route::Tunnel => return postgres::upgrade(session, request),
        Route::FindKsql => find_ksql(&session, request).await?,
        Route::Transaction => Box::pin(transaction(session, request)).await?,
        Route::Root => return Ok(status::redirect()),
        Route::Health => return Ok(status::health(&server).await),
        Route::Inserts => return inserts::respond(session, request).await,
        Route::Metrics => return metrics::page(&session).await,
        Route::Chunk => {
            let chunk =
                queries::serve_chunk(session, &request.body.read(request::BODY_BYTES_MAX).await?)
                    .await?;
            return Ok(Response::new(200, request::JSON, chunk));
        }
        Route::Statements => {
            let text = read_json::<Body>(request).await?.apply_to(&mut session).await?;
            match statements::run_script(&mut session, &text).await {
                Ok(entities) => entities.into(),
                Err(error) => return Err(Box::pin(session.with_quoting_hint(&text, error)).await),
            }
        }
        Route::CloseQuery | Route::CloseLocalQuery => {
            let id = read_json::<request::CloseQuery>(request).await?.query_id;
            server.close_query(&session.user, &id, route == Route::CloseQuery).await?;
            json!({})
        }
        Route::Terminate => {
            web::audit::begin("TERMINATE", "Cluster:sql".to_owned());
            let topics =
                read_json::<Option<request::Terminate>>(request).await?.unwrap_or_default();
            let terminating = statements::terminate_cluster(
                session,
                topics.delete_topic_list.unwrap_or_default(),
            );
            server.env.spawn("sql command", terminating).await.map_err(ApiError::server)??;
            json!([])
        }
        Route::Info => status::info(&server).await?,
        Route::Live | Route::Ready => json!({}),
        Route::Metadata | Route::MetadataId => {
            status::metadata(&server, route == Route::MetadataId).await?
        }
        Route::Statuses => status::commands(&session).await?,
        Route::Status => status::command(&session, rest).await?,
        Route::ClusterStatus => status::cluster(&session).await?,
        Route::ValidProperty => {
            server.check_override(rest).map(|()| json!(true)).map_err(ApiError::request)?
        }
        Route::Report => json!(session.report().await?),
    };
    Ok(json_response(&json))
}
