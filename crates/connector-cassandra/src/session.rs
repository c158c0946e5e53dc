//! A connection to a node, and the statements that were prepared on it.

use std::collections::BTreeSet;

use connector_io::{Error as RemoteError, Trust};
use env::Env;

use crate::mapping::Origin;
use crate::settings::{Address, Table};
use crate::wire::{
    Bound, Column, Connection, Input, Malformed, Requests, Response, opcode, put_long, put_short,
    put_values,
};

/// The names of variables that are no columns, as Cassandra gives them.
pub(crate) const TIMESTAMP: &str = "[timestamp]";
pub(crate) const TTL: &str = "[ttl]";
/// The names by which a mapping sets them.
pub(crate) const MAPPED_TIMESTAMP: &str = "__timestamp";
pub(crate) const MAPPED_TTL: &str = "__ttl";

const BAD_CREDENTIALS: i32 = 0x0100;
const UNAUTHORIZED: i32 = 0x2100;
const INVALID: i32 = 0x2200;
const UNPREPARED: i32 = 0x2500;
const LOCAL_ONE: u16 = 10;

/// Classifies an error response by its code.
pub(crate) fn server_error(code: i32, text: &str) -> RemoteError {
    let text = format!("Cassandra error: {text}");
    match code {
        BAD_CREDENTIALS => {
            RemoteError::Auth(format!("{text}. Check auth.username and auth.password"))
        }
        UNAUTHORIZED => RemoteError::Auth(format!("{text}. GRANT the permission to the user")),
        // A statement that a node has forgotten is prepared again on the next connection.
        UNPREPARED => RemoteError::Retriable(text),
        INVALID.. => RemoteError::Rejected(text),
        _ => RemoteError::Retriable(text),
    }
}

impl From<Malformed> for RemoteError {
    fn from(_: Malformed) -> Self {
        RemoteError::Retriable(
            "the server's response is not valid in Cassandra's native protocol; check the host \
             and port"
                .to_owned(),
        )
    }
}

/// A statement that the node knows.
#[derive(Clone, Debug)]
pub(crate) struct Statement {
    pub(crate) id: Vec<u8>,
    pub(crate) variables: Vec<Column>,
}

/// How a record gets into a table.
#[derive(Clone, Debug)]
pub(crate) struct Writer {
    pub(crate) insert: Statement,
    /// There is one if the mapping has all columns: otherwise a record that has only a key might
    /// have values elsewhere.
    pub(crate) delete: Option<Statement>,
    pub(crate) key: BTreeSet<String>,
}

#[derive(Debug)]
pub(crate) struct Session {
    wire: Connection,
}

impl Session {
    /// Connects to the first node of the data center that is there, and logs in.
    pub(crate) async fn open(env: &Env, address: &Address) -> Result<Self, RemoteError> {
        let mut failed = RemoteError::Retriable("contactPoints lists no hosts".to_owned());
        for host in &address.hosts {
            match Self::open_at(env, address, host).await {
                Ok(session) => return Ok(session),
                Err(error) => failed = error,
            }
        }
        Err(failed)
    }

    async fn open_at(env: &Env, address: &Address, host: &str) -> Result<Self, RemoteError> {
        let unavailable =
            |error: connector_io::Unreachable| RemoteError::Retriable(error.to_string());
        let connected = connector_io::connect(env, host, address.port, address.timeout).await;
        let mut stream = connected.map_err(unavailable)?;
        if let Some(get) = address.tls() {
            let trust = Trust::settings(env.files(), get);
            let trust = trust.map_err(|error| RemoteError::Tls(error.to_string()))?;
            let secured = stream.secure(&trust, host, address.timeout).await;
            stream = secured.map_err(|error| RemoteError::Tls(error.to_string()))?;
        }
        let mut session = Session { wire: Connection::new(stream, address.timeout) };
        let mut options = vec![0, 1];
        put_short(&mut options, b"CQL_VERSION");
        put_short(&mut options, b"3.0.0");
        let (response, _) = session.request(opcode::STARTUP, &options).await?;
        if response == opcode::AUTHENTICATE {
            let mut auth_response = Vec::new();
            put_long(
                &mut auth_response,
                format!("\0{}\0{}", address.username, address.password).as_bytes(),
            );
            let (response, _) = session.request(opcode::AUTH_RESPONSE, &auth_response).await?;
            if response != opcode::AUTH_SUCCESS {
                let text = "Cassandra requires an authenticator other than user name and \
                            password, which is not supported";
                return Err(RemoteError::Auth(text.to_owned()));
            }
        } else if response != opcode::READY {
            return Err(Malformed.into());
        }
        session.check_datacenter(address, host).await?;
        Ok(session)
    }

    async fn check_datacenter(&mut self, address: &Address, host: &str) -> Result<(), RemoteError> {
        let rows = self.query("SELECT data_center FROM system.local", &[]).await?;
        let found = rows.first().and_then(|row| row.first()).cloned().unwrap_or_default();
        match found == address.datacenter || address.datacenter.is_empty() {
            true => Ok(()),
            false => Err(RemoteError::Rejected(format!(
                "{host} is in data center {found}, not {}; correct loadBalancing.localDc",
                address.datacenter
            ))),
        }
    }

    async fn request(
        &mut self,
        opcode: u8,
        body: &[u8],
    ) -> Result<(u8, bytes::Bytes), RemoteError> {
        let mut requests = Requests::default();
        requests.add(opcode, body);
        match self.write(&requests).await?.pop() {
            Some(Response::Done(opcode, body)) => Ok((opcode, body)),
            Some(Response::Error { code, text }) => Err(server_error(code, &text)),
            None => Err(Malformed.into()),
        }
    }

    /// Sends requests, and returns the answer to each.
    pub(crate) async fn write(
        &mut self,
        requests: &Requests,
    ) -> Result<Vec<Response>, RemoteError> {
        self.wire
            .request(requests)
            .await
            .map_err(|reason| RemoteError::Retriable(format!("Cassandra: {reason}")))
    }

    /// Returns rows of texts.
    async fn query(
        &mut self,
        text: &str,
        values: &[&str],
    ) -> Result<Vec<Vec<String>>, RemoteError> {
        let values: Vec<Bound> = values.iter().map(|value| Bound::Value((*value).into())).collect();
        let mut body = Vec::new();
        put_long(&mut body, text.as_bytes());
        put_values(&mut body, LOCAL_ONE, &values);
        let (_, response) = self.request(opcode::QUERY, &body).await?;
        let mut input = Input(&response);
        // Rows have the number 2. There are no further pages, since none were asked for.
        let (2, flags, count) = (input.i32()?, input.i32()?, input.i32()?) else {
            return Err(Malformed.into());
        };
        let columns = input.columns(flags, count)?;
        let rows = input.i32()?;
        let mut read = || -> Result<Vec<String>, Malformed> {
            let value = |_| Ok(String::from_utf8_lossy(input.value()?).into_owned());
            columns.iter().map(value).collect()
        };
        Ok((0..rows).map(|_| read()).collect::<Result<_, _>>()?)
    }

    async fn prepare(&mut self, text: &str) -> Result<Statement, RemoteError> {
        let mut body = Vec::new();
        put_long(&mut body, text.as_bytes());
        let (_, response) = self.request(opcode::PREPARE, &body).await?;
        let mut input = Input(&response);
        let (4, id) = (input.i32()?, input.short()?.to_vec()) else {
            return Err(Malformed.into());
        };
        let (flags, count, keys) = (input.i32()?, input.i32()?, input.i32()?);
        for _ in 0..keys {
            input.u16()?;
        }
        Ok(Statement { id, variables: input.columns(flags, count)? })
    }

    /// Compares a mapping with its table, and prepares the statements.
    pub(crate) async fn writer(&mut self, table: &Table) -> Result<Writer, RemoteError> {
        if let Some(query) = &table.query {
            let insert = self.prepare(query).await?;
            return Ok(Writer { insert, delete: None, key: BTreeSet::new() });
        }
        let text = "SELECT column_name, kind, type FROM system_schema.columns \
                    WHERE keyspace_name = ? AND table_name = ?";
        let rows = self.query(text, &[&table.keyspace, &table.name]).await?;
        let wrong = |reason: String| {
            let Table { keyspace, name, setting, .. } = table;
            RemoteError::Rejected(format!("table {keyspace}.{name} {reason}; check {setting}"))
        };
        if rows.is_empty() {
            let text = "does not exist (unquoted names are converted to lower case)";
            return Err(wrong(text.to_owned()));
        }
        let (mut all, mut key) = (BTreeSet::new(), BTreeSet::new());
        for row in rows {
            if let [name, kind, of] = &*row {
                if of == "counter" {
                    return Err(wrong("has counter columns, which are not supported".to_owned()));
                }
                if matches!(&**kind, "partition_key" | "clustering") {
                    key.insert(name.clone());
                }
                all.insert(name.clone());
            }
        }
        let mapped: BTreeSet<String> = columns(table).map(str::to_owned).collect();
        let joined =
            |names: Vec<&String>| names.into_iter().cloned().collect::<Vec<_>>().join(", ");
        let unknown: Vec<&String> = mapped.difference(&all).collect();
        if !unknown.is_empty() {
            return Err(wrong(format!("has no column {}", joined(unknown))));
        }
        let missing: Vec<&String> = key.difference(&mapped).collect();
        if !missing.is_empty() {
            return Err(wrong(format!(
                "has primary key columns that are not mapped: {}",
                joined(missing)
            )));
        }
        let insert = self.prepare(&insert(table)).await?;
        let delete = match table.deletes && mapped == all && mapped != key {
            true => Some(self.prepare(&delete(table, &key)).await?),
            false => None,
        };
        Ok(Writer { insert, delete, key })
    }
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
