//! Keeps a persistent query within its owner's permissions. That is its author, or a service account.
//!
//! The query runs as the server, since the owner's password is stored nowhere. So the server asks
//! its host what the ACLs say of the owner, and stops the query while they deny it.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client_core::{Admin, OwnerError};
use parking_lot::Mutex;
use security::{JobDenial, Operation, Owner};
use sql::{Catalog, PersistentQuery};
use sql_syntax::{QueryAction, Statement};

use crate::commands::{Entry, Origin};
use crate::error::{ApiError, Code};
use crate::queries::written_topics;
use crate::server::Server;
use crate::session::Session;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const METADATA_LAG_MAX: Duration = Duration::from_secs(2);

/// Checks that the owner of a query exists, and may do something with a topic from an address.
pub type CheckOwner =
    Arc<dyn Fn(&Owner, Option<IpAddr>, Operation, &str) -> Result<(), JobDenial> + Send + Sync>;

/// Whose permissions the objects of a statement get.
pub(crate) struct Author {
    owner: Option<Owner>,
    address: Option<IpAddr>,
}

impl Author {
    fn without_address(owner: Option<Owner>) -> Self {
        Self { owner, address: None }
    }

    pub(crate) fn sign(self, entry: &mut Entry) {
        entry.set_owner(self.owner);
        entry.address = self.address;
    }
}

/// What the ACLs last said of one query. While they cannot be read, that holds. A query that was
/// never checked waits.
#[derive(Default)]
pub(crate) struct AuthorCheck {
    last: Mutex<Option<Result<(), String>>>,
    has_warned: AtomicBool,
}

fn owner_of<'a>(server: &'a Server, origin: &'a Origin) -> Option<&'a Owner> {
    origin.user.as_ref().or(server.owner_without_login.as_ref())
}

fn uses(query: &PersistentQuery) -> Vec<(Operation, &String)> {
    let reads = query.sources.iter().map(|it| (Operation::Read, &it.topic));
    reads.chain(written_topics(query).map(|topic| (Operation::Write, topic))).collect()
}

/// Returns the denial if there is one, or as the error why that is not known.
fn ask(
    check: &CheckOwner,
    owner: &Owner,
    address: Option<IpAddr>,
    query: &PersistentQuery,
) -> Result<Option<String>, String> {
    let name = &owner.name;
    for (operation, topic) in uses(query) {
        return match check(owner, address, operation, topic) {
            Ok(()) => continue,
            Err(JobDenial::Undecided) => Err(format!("the groups of {name} are not known now")),
            Err(JobDenial::Denied) => Ok(Some(format!(
                "Authorization denied to {operation:?} on topic(s): [{topic}] for {name}, the query's \
                 author{}",
                address.map(|it| format!(", at {it}")).unwrap_or_default()
            ))),
            Err(JobDenial::OwnerDisabled) => Ok(Some(format!(
                "Authorization denied for {name}, the query's author, who is disabled"
            ))),
            Err(JobDenial::OwnerDeleted) => Ok(Some(format!(
                "Authorization denied for {name}, the query's author, who was deleted. To hand the \
                 query over: SET '{}'='NAME'; RESUME {};",
                Owner::SETTING,
                sql_syntax::quote_name(&query.id)
            ))),
        };
    }
    Ok(None)
}

impl Session {
    /// The query that a statement gives to another owner: `RESUME` does so if the session names one.
    pub(crate) async fn handed_over<'a>(
        &self,
        statement: Option<&Statement>,
        catalog: &'a Catalog,
    ) -> Result<Option<&'a PersistentQuery>, ApiError> {
        let (Some(_), Some(Statement::Control { action: QueryAction::Resume, query: Some(id) })) =
            (&self.owner, statement)
        else {
            return Ok(None);
        };
        let found = catalog.query(id).or_else(|| catalog.query(&id.to_uppercase()));
        let query =
            found.ok_or_else(|| ApiError::statement(format!("Unknown queryId: {id}")))?.plan()?;
        for (operation, topic) in uses(query) {
            self.user.require(operation, topic).await?;
        }
        Ok(Some(query))
    }

    /// The owner of what a statement creates. Rejects a query that could not keep running as that owner.
    pub(crate) async fn owner_for(
        &self,
        query: Option<&PersistentQuery>,
    ) -> Result<Author, ApiError> {
        let (user, setting) = (&self.user, Owner::SETTING);
        let Some(query) = query else { return Ok(Author::without_address(user.owner())) };
        let (Some(check), Some(mut owner)) = (&self.server.check_owner, user.owner()) else {
            let unavailable =
                format!("{setting} needs the SQL server of a node that authenticates its users");
            return if self.owner.is_some() {
                Err(ApiError::statement(unavailable))
            } else {
                Ok(Author::without_address(user.owner()))
            };
        };
        let own_name = user.cluster.known_tenant_user().or_else(|| user.name());
        let address =
            if let Some(name) = self.owner.as_deref().filter(|name| Some(*name) != own_name) {
                owner = user.cluster.service_account(name).await.map_err(|error| match error {
                    OwnerError::Brokers(error) => error.into(),
                    error => ApiError::new(Code::Forbidden, error),
                })?;
                web::audit::detail("owner", owner.name.as_str());
                None
            } else {
                let own = Admin::new(&user.cluster).whoami().await?;
                own.and_then(|it| it.address.parse::<IpAddr>().ok())
            };
        // This node may not yet know an owner that another broker has just described, or its account.
        let is_unknown = || {
            let answer = check(&owner, address, Operation::Describe, "");
            matches!(answer, Err(JobDenial::OwnerDeleted | JobDenial::Undecided))
        };
        let deadline = self.server.env.now() + METADATA_LAG_MAX;
        while is_unknown() && self.server.env.now() < deadline {
            self.server.env.sleep(METADATA_LAG_MAX / 100).await;
        }
        let answer = ask(check, &owner, address, query);
        match answer.map_err(|error| ApiError::new(Code::NotReady, error))? {
            None => Ok(Author { owner: Some(owner), address }),
            Some(denial) => Err(ApiError::new(
                Code::Forbidden,
                format!(
                    "{denial}. A persistent query does not have the groups of a token. To run it as a \
                     service account with this permission: SET '{setting}'='ACCOUNT';"
                ),
            )),
        }
    }
}

impl AuthorCheck {
    pub(crate) fn check(
        &self,
        server: &Server,
        query: &PersistentQuery,
        origin: &Origin,
    ) -> Result<(), String> {
        let (Some(check), Some(user)) = (&server.check_owner, owner_of(server, origin)) else {
            return Ok(());
        };
        let answer = ask(check, user, origin.address, query);
        let has_warned = self.has_warned.swap(answer.is_err(), Ordering::Relaxed);
        match answer {
            Ok(denial) => *self.last.lock() = Some(denial.map_or(Ok(()), Err)),
            Err(_) if has_warned => {}
            Err(error) => {
                tracing::warn!("cannot check the ACLs of the author of query {}: {error}", query.id)
            }
        }
        self.last_denial(user).map_or(Ok(()), Err)
    }

    fn last_denial(&self, owner: &Owner) -> Option<String> {
        let unchecked =
            || Err(format!("Waiting for the groups of {}, the query's author", owner.name));
        self.last.lock().clone().unwrap_or_else(unchecked).err()
    }

    /// Returns when the last denial is lifted, or has another reason. Never returns without one.
    pub(crate) async fn denial_changed(
        &self,
        server: &Server,
        query: &PersistentQuery,
        origin: &Origin,
    ) {
        let owner = owner_of(server, origin).filter(|_| server.check_owner.is_some());
        let Some(denial) = owner.and_then(|owner| self.last_denial(owner)) else {
            return std::future::pending().await;
        };
        loop {
            server.env.sleep(CHECK_INTERVAL).await;
            if self.check(server, query, origin).err().as_ref() != Some(&denial) {
                return;
            }
        }
    }

    /// Returns when the author has lost a permission that the query needs.
    pub(crate) async fn denied(
        &self,
        server: &Server,
        query: &PersistentQuery,
        origin: &Origin,
    ) -> String {
        while server.check_owner.is_some() && owner_of(server, origin).is_some() {
            server.env.sleep(CHECK_INTERVAL).await;
            if let Err(denial) = self.check(server, query, origin) {
                return denial;
            }
        }
        std::future::pending().await
    }
}
