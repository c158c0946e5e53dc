//! The change history, the trash, and undo.

use std::time::Duration;

use client_core::BoxFuture;
use serde::Deserialize;
use serde_json::{Value, json};
use undo::{Options, Service, Services, Unrestorable};
use web::client::{ClientRequest, ClientResponse};
use web::{HeaderMap, Response};
use wire::Str;

use super::other::Server;
use crate::call::{Call, json as answer};
use crate::console::Console;
use crate::error::Error;

const LISTED_MAX: usize = 500;
/// Kafka Connect validates a config against its database.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(90);

impl From<undo::Error> for Error {
    fn from(error: undo::Error) -> Self {
        use undo::Error as E;
        match error {
            E::Client(error) => error.into(),
            E::NoHistory | E::UnknownChange(_) | E::NoOwnChange | E::EmptyPeriod => {
                Self::not_found(error.to_string())
            }
            E::Conflicts | E::Rejected(_) | E::Incomplete(_) | E::Unmarked(_) => {
                Self::new(409, error.to_string())
            }
        }
    }
}

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    let admin = call.admin();
    let listing = undo::list(&admin).await?;
    let unrestorable = Unrestorable::read(&admin, &listing.entries).await;
    let (all, search) = (call.flag("all"), call.query.get("search").unwrap_or_default());
    let entries = listing.entries.iter().rev().filter(|it| all || !it.is_automatic);
    let changes: Vec<_> = entries
        .map(|it| unrestorable.show(it))
        .filter(|it| it.mentions(search))
        .take(LISTED_MAX)
        .collect();
    answer(&json!({"changes": changes, "warnings": listing.warnings}))
}

pub(crate) async fn plan(call: Call) -> Result<Response, Error> {
    let options = Options {
        id: Some(call.argument(0).to_owned()),
        new_name: call.query.get("new_name").map(str::to_owned),
        append: call.flag("append"),
        with_later: call.flag("with_later"),
        reset_groups: call.flag("reset_groups"),
        ..Options::default()
    };
    let admin = call.admin();
    let plan = undo::plan(&admin, &options).await?;
    answer(&plan)
}

pub(crate) async fn execute(mut call: Call) -> Result<Response, Error> {
    let mut options: Options = call.json().await?;
    options.id = Some(call.argument(0).to_owned());
    let (admin, console) = (call.admin(), call.console.clone());
    // A browser that disconnects must not leave an undo half done.
    let task = call.cluster().env().spawn("undo", async move {
        let plan = undo::plan(&admin, &options).await?;
        plan.execute(&admin, &console).await?;
        Ok::<_, undo::Error>(plan)
    });
    let plan = task.await.map_err(|error| Error::new(503, error.to_string()))??;
    answer(&plan)
}

pub(crate) async fn trash(call: Call) -> Result<Response, Error> {
    let admin = call.admin();
    let trash = admin.list_trash().await?;
    let topics = trash.topics.iter().map(|it| {
        json!({
            "id": it.id.to_string(),
            "name": it.name.as_str(),
            "deleted_ms": it.deleted_ms,
            "deleted_by": it.deleted_by.as_str(),
            "expires_ms": it.deleted_ms.saturating_add(trash.retention_ms),
            "bytes": it.bytes,
            "is_complete": it.missing_partitions.is_empty(),
        })
    });
    answer(&json!({"topics": topics.collect::<Value>()}))
}

#[derive(Deserialize)]
struct Restore {
    name: String,
}

pub(crate) async fn restore(mut call: Call) -> Result<Response, Error> {
    let name = Str::from(call.json::<Restore>().await?.name);
    let admin = call.admin();
    let topics = admin.list_trash().await?.topics;
    let id = topics.iter().map(|it| it.id).find(|id| id.to_string() == call.argument(0));
    let id = id.ok_or_else(|| Error::not_found("the topic is not in the trash"))?;
    admin.restore_topic(id, &name, false).await?;
    answer(&json!({"name": name.as_str()}))
}

async fn send(
    console: &Console,
    to: Service,
    request: ClientRequest,
) -> Result<ClientResponse, Error> {
    match to {
        Service::Registry => Server::Registry.send(console, request, SERVICE_TIMEOUT).await,
        Service::Connect if !console.reaches_connect() => {
            Err(Error::closed_to_tenants("Kafka Connect"))
        }
        Service::Connect => Server::Connect.send(console, request, SERVICE_TIMEOUT).await,
        Service::Sql => {
            let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
            let mut server = super::sql::session(console)?.server;
            let body = server.call(&request.target, Some(&body)).await?.to_string().into();
            Ok(ClientResponse { status: 200, headers: HeaderMap::new(), body })
        }
    }
}

impl Services for Console {
    fn send(
        &self,
        to: Service,
        request: ClientRequest,
    ) -> BoxFuture<'_, Result<ClientResponse, undo::Error>> {
        Box::pin(async move {
            send(self, to, request).await.map_err(|it| undo::Error::Rejected(it.message))
        })
    }
}
