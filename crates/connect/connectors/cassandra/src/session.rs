//! A session with the cluster, and the statements that are prepared for a table.

use std::collections::BTreeSet;
use std::sync::Arc;

use connector_io::Error as RemoteError;
use env::Env;
use futures_util::future::{Either, select};
use scylla::client::execution_profile::ExecutionProfile;
use scylla::client::session::Session;
use scylla::client::session_builder::SessionBuilder;
use scylla::cluster::metadata::Strategy;
use scylla::policies::load_balancing::DefaultPolicy;
use scylla::policies::timestamp_generator::MonotonicTimestampGenerator;
use scylla::statement::Consistency;
use scylla::statement::prepared::PreparedStatement;
use scylla::value::{CqlValue, MaybeUnset};

use crate::errors;
use crate::mapping::Origin;
use crate::settings::Address;
use crate::table::Table;

/// The names of variables that are no columns, as Cassandra gives them.
pub(crate) const TIMESTAMP: &str = "[timestamp]";
pub(crate) const TTL: &str = "[ttl]";
/// The names by which a mapping sets them.
const MAPPED_TIMESTAMP: &str = "__timestamp";
const MAPPED_TTL: &str = "__ttl";

/// The values of a statement's variables. An unset one leaves its column unchanged.
pub(crate) type Values = Vec<MaybeUnset<Option<CqlValue>>>;

/// How a record gets into a table.
#[derive(Clone, Debug)]
pub(crate) struct Writer {
    pub(crate) insert: PreparedStatement,
    /// There is one if the mapping has all columns: otherwise a record that has only a key might
    /// have values elsewhere.
    pub(crate) delete: Option<PreparedStatement>,
    pub(crate) key: BTreeSet<String>,
}

/// The driver discovers the nodes, reconnects, and sends each write to a replica of its row.
pub(crate) struct Connection(Session);

impl Connection {
    pub(crate) async fn open(env: &Env, address: &Address) -> Result<Self, RemoteError> {
        let profile = ExecutionProfile::builder()
            .request_timeout(Some(address.timeout))
            .consistency(Consistency::LocalOne);
        let mut builder = SessionBuilder::new()
            .default_execution_profile_handle(profile.build().into_handle())
            .connection_timeout(address.timeout)
            .compression(address.compression)
            .fetch_full_schema_metadata(false)
            // Keeps concurrent executions of a custom statement in the order of their records.
            .timestamp_generator(Arc::new(MonotonicTimestampGenerator::new()));
        for host in &address.hosts {
            let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
            builder = builder.known_node(format!("{host}:{}", address.port));
        }
        if !address.username.is_empty() {
            builder = builder.user(&address.username, &address.password);
        }
        if !address.datacenter.is_empty() {
            builder = builder.prefer_datacenter(address.datacenter.clone());
        }
        if let Some(settings) = address.tls(env.files()).map_err(RemoteError::Tls)? {
            let config = tls::client_config_with_aliases(env.files(), &settings, &address.hosts);
            let config = config.map_err(|error| RemoteError::Tls(error.to_string()))?;
            builder = builder.tls_context(Some(config));
        }
        // The driver's own timeout ends with the TCP connection, before TLS and authentication.
        let limit = address.timeout * 5 / 2;
        let built = select(Box::pin(builder.build()), Box::pin(env.sleep(limit))).await;
        let Either::Left((session, _)) = built else {
            let text = format!("Cassandra did not respond within {} ms", limit.as_millis());
            return Err(RemoteError::Retriable(text));
        };
        let session = session.map_err(|error| errors::of_session(&error))?;
        check_datacenter(&session, &address.datacenter)?;
        Ok(Connection(session))
    }

    /// [`RemoteError::Rejected`] means that the values are at fault.
    pub(crate) async fn execute(
        &self,
        statement: &PreparedStatement,
        values: Values,
    ) -> Result<(), RemoteError> {
        let result = Box::pin(self.0.execute_unpaged(statement, values)).await;
        result.map(drop).map_err(|error| errors::of_execution(&error))
    }

    async fn prepare(&self, table: &Table, text: &str) -> Result<PreparedStatement, RemoteError> {
        let prepared = Box::pin(self.0.prepare(text)).await;
        let mut statement = prepared.map_err(|error| errors::of_prepare(&error))?;
        statement.set_consistency(table.consistency);
        statement.set_is_idempotent(table.query.is_none());
        // SimpleStrategy may have no replica in the local data center. With token-aware routing,
        // the driver would warn of that for every write.
        let state = self.0.get_cluster_state();
        let keyspace = statement.get_keyspace_name().and_then(|name| state.get_keyspace(name));
        if keyspace.is_some_and(|it| matches!(it.strategy, Strategy::SimpleStrategy { .. })) {
            let policy = DefaultPolicy::builder().token_aware(false).build();
            statement.set_load_balancing_policy(Some(policy));
        }
        Ok(statement)
    }

    /// Returns the name, kind and type of each column.
    pub(crate) async fn describe(
        &self,
        table: &Table,
    ) -> Result<Vec<(String, String, String)>, RemoteError> {
        let text = "SELECT column_name, kind, type FROM system_schema.columns \
                    WHERE keyspace_name = ? AND table_name = ?";
        let result = Box::pin(self.0.query_unpaged(text, (&table.keyspace, &table.name))).await;
        let malformed = |error: &dyn std::error::Error| {
            RemoteError::Fatal(format!("cannot read system_schema.columns: {error}"))
        };
        let result = result.map_err(|error| errors::of_execution(&error))?;
        let result = result.into_rows_result().map_err(|error| malformed(&error))?;
        let rows = result.rows().map_err(|error| malformed(&error))?;
        rows.collect::<Result<_, _>>().map_err(|error| malformed(&error))
    }

    async fn custom_writer(&self, table: &Table, query: &str) -> Result<Writer, RemoteError> {
        let insert = self.prepare(table, query).await?;
        for variable in insert.get_variable_col_specs().iter() {
            let name = variable.name();
            if origin(table, name).is_none() && !matches!(name, TIMESTAMP | TTL) {
                let reason =
                    format!("{} gives the query's variable {name} no value", table.setting);
                return Err(RemoteError::Fatal(reason));
            }
        }
        Ok(Writer { insert, delete: None, key: BTreeSet::new() })
    }

    /// Compares a mapping with its table, and prepares the statements.
    pub(crate) async fn writer(&self, table: &Table) -> Result<Writer, RemoteError> {
        if let Some(query) = &table.query {
            return self.custom_writer(table, query).await;
        }
        let rows = self.describe(table).await?;
        let wrong = |reason: String| {
            let Table { keyspace, name, setting, .. } = table;
            RemoteError::Fatal(format!("table {keyspace}.{name} {reason}; check {setting}"))
        };
        if rows.is_empty() {
            let text = "does not exist (unquoted names are converted to lower case)";
            return Err(wrong(text.to_owned()));
        }
        let (mut all, mut key) = (BTreeSet::new(), BTreeSet::new());
        for (name, kind, of) in rows {
            if of == "counter" {
                return Err(wrong("has counter columns, which are not supported".to_owned()));
            }
            if matches!(&*kind, "partition_key" | "clustering") {
                key.insert(name.clone());
            }
            all.insert(name);
        }
        let mapped: BTreeSet<String> = columns(table).map(str::to_owned).collect();
        let unknown: Vec<&str> = mapped.difference(&all).map(String::as_str).collect();
        if !unknown.is_empty() {
            return Err(wrong(format!("has no column {}", unknown.join(", "))));
        }
        let missing: Vec<&str> = key.difference(&mapped).map(String::as_str).collect();
        if !missing.is_empty() {
            let missing = missing.join(", ");
            return Err(wrong(format!("has primary key columns that are not mapped: {missing}")));
        }
        let insert = self.prepare(table, &insert(table)).await?;
        let delete = if table.deletes && mapped == all && mapped != key {
            Some(self.prepare(table, &delete(table, &key)).await?)
        } else {
            None
        };
        Ok(Writer { insert, delete, key })
    }
}

fn check_datacenter(session: &Session, wanted: &str) -> Result<(), RemoteError> {
    let state = session.get_cluster_state();
    let nodes = state.get_nodes_info().iter();
    let found: BTreeSet<&str> = nodes.filter_map(|node| node.datacenter.as_deref()).collect();
    if found.is_empty() {
        // The driver goes on without metadata, but could then route no request.
        return Err(RemoteError::Retriable("Cassandra did not list its nodes".to_owned()));
    }
    if wanted.is_empty() || found.contains(wanted) {
        return Ok(());
    }
    Err(RemoteError::Fatal(format!(
        "the cluster has no data center {wanted}, only {}; correct loadBalancing.localDc",
        Vec::from_iter(found).join(", ")
    )))
}

/// The columns that a mapping names.
fn columns(table: &Table) -> impl Iterator<Item = &str> {
    let names = table.mapping.iter().map(|mapped| &*mapped.column);
    names.filter(|name| !matches!(*name, MAPPED_TIMESTAMP | MAPPED_TTL))
}

/// Returns where a variable of a statement gets its value.
pub(crate) fn origin<'a>(table: &'a Table, variable: &str) -> Option<&'a Origin> {
    let name = match variable {
        TIMESTAMP => MAPPED_TIMESTAMP,
        TTL => MAPPED_TTL,
        name => name,
    };
    table.mapping.iter().find(|mapped| mapped.column == name).map(|mapped| &mapped.origin)
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn place(table: &Table) -> String {
    format!("{}.{}", quoted(&table.keyspace), quoted(&table.name))
}

fn insert(table: &Table) -> String {
    let names: Vec<String> = columns(table).map(quoted).collect();
    let has_ttl = table.ttl.is_some() || origin(table, TTL).is_some();
    format!(
        "INSERT INTO {} ({}) VALUES ({}) USING TIMESTAMP ?{}",
        place(table),
        names.join(", "),
        vec!["?"; names.len()].join(", "),
        if has_ttl { " AND TTL ?" } else { "" }
    )
}

/// A deletion has the time of its record, too: otherwise it would hide later records that are
/// written after it.
fn delete(table: &Table, key: &BTreeSet<String>) -> String {
    let conditions: Vec<String> = key.iter().map(|name| format!("{} = ?", quoted(name))).collect();
    format!("DELETE FROM {} USING TIMESTAMP ? WHERE {}", place(table), conditions.join(" AND "))
}
