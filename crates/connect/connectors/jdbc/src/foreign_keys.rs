//! Lets a database copy write tables that have foreign keys, as PostgreSQL's logical replication does.
//!
//! The source has checked the keys and has sent the rows that its cascades changed, and a copy writes
//! tables in any order. So such a table is written with `session_replication_role = replica`, which also
//! turns off its ordinary [triggers](crate::triggers).

use connector::fidelity::FORMAT;
use connector_io::Error as RemoteError;

use crate::database::Session;
use crate::dialect::Dialect;
use crate::postgres::sql_state;
use crate::settings::Config;
use crate::table::TableName;

const SQL: Dialect = Dialect::Postgres;
const VIOLATION: &str = "23503";

/// The expression for whether a table or one of its partitions has or is the target of a foreign key.
pub(crate) fn is_linked(table_literal: &str) -> String {
    format!(
        "EXISTS (SELECT FROM pg_constraint f, (SELECT to_regclass({table_literal})::oid UNION SELECT \
         inhrelid FROM pg_inherits WHERE inhparent = to_regclass({table_literal})) AS part (id) \
         WHERE f.contype = 'f' AND part.id IN (f.conrelid, f.confrelid))"
    )
}

/// The role within one run of statements. A rollback undoes it, so nothing is kept beyond that run.
#[derive(Default)]
pub(crate) struct Role {
    is_replica: bool,
}

impl Role {
    /// A user who may not set the role writes as before, and the keys are checked.
    pub(crate) async fn set(
        &mut self,
        session: &mut Session,
        is_replica: bool,
    ) -> Result<(), RemoteError> {
        if std::mem::replace(&mut self.is_replica, is_replica) == is_replica {
            return Ok(());
        }
        let role = if is_replica { "replica" } else { "DEFAULT" };
        let statement = format!(
            "DO $$ BEGIN SET LOCAL session_replication_role TO {role}; \
             EXCEPTION WHEN insufficient_privilege THEN NULL; END $$"
        );
        session.execute(&statement).await
    }
}

/// Adds the remedy to the error for a row that a foreign key rejects.
pub(crate) fn explained(config: &Config, reason: String) -> String {
    if !config.is_copy || sql_state(&reason) != Some(VIOLATION) {
        return reason;
    }
    let remedy = remedy(config);
    format!("{reason}; a copy writes tables in any order, so drop the foreign key, or {remedy}")
}

/// Returns how to turn off the foreign keys of a table, if it has some that are checked.
pub(crate) async fn remedy_if_checked(
    session: &mut Session,
    config: &Config,
    table: &TableName,
) -> Result<Option<String>, RemoteError> {
    let query = format!("SELECT 1 WHERE {}", is_linked(&SQL.literal(&SQL.table(table))));
    if session.first_column(&query).await?.is_empty() {
        return Ok(None);
    }
    match session.execute("SET LOCAL session_replication_role TO replica").await {
        Ok(()) if config.is_replica => Ok(None),
        Ok(()) | Err(RemoteError::Fatal(_)) => Ok(Some(remedy(config))),
        Err(error) => Err(error),
    }
}

fn remedy(config: &Config) -> String {
    if config.is_replica {
        "GRANT SET ON PARAMETER session_replication_role to the target's user".to_owned()
    } else {
        format!("set {FORMAT}=2 on the sink, which turns off such keys and their tables' triggers")
    }
}
