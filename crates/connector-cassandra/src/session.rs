//! A connection to a node, and the statements that were prepared on it.

use std::collections::BTreeSet;

use connector_io::Trust;
use env::Env;

use crate::mapping::Origin;
use crate::settings::{Address, Table};
use crate::wire::{
    Bound, Column, Input, Malformed, Reply, Requests, Wire, opcode, put_long, put_short, put_values,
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

/// Why Cassandra did not do something.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Trouble {
    /// It is away or busy, or too few replicas are there.
    #[error("{0}")]
    Away(String),
    #[error("{0}")]
    Tls(String),
    #[error("{0}")]
    Login(String),
    /// The user may not do this.
    #[error("{0}")]
    Forbidden(String),
    /// The statement or one of its values is wrong.
    #[error("{0}")]
    Invalid(String),
}

impl Trouble {
    pub(crate) fn of(code: i32, text: &str) -> Self {
        let text = format!("Cassandra says: {text}");
        match code {
            BAD_CREDENTIALS => {
                Trouble::Login(format!("{text}. Look at auth.username and auth.password"))
            }
            UNAUTHORIZED => {
                Trouble::Forbidden(format!("{text}. Give the user the right with GRANT"))
            }
            // A statement that a node has forgotten is prepared again on the next connection.
            UNPREPARED => Trouble::Away(text),
            INVALID.. => Trouble::Invalid(text),
            _ => Trouble::Away(text),
        }
    }
}

impl From<Malformed> for Trouble {
    fn from(_: Malformed) -> Self {
        Trouble::Away("what answers does not speak Cassandra's protocol".to_owned())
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
    wire: Wire,
}

impl Session {
    /// Connects to the first node of the data center that is there, and logs in.
    pub(crate) async fn open(env: &Env, address: &Address) -> Result<Self, Trouble> {
        let mut failed = Trouble::Away("contactPoints names no node".to_owned());
        for host in &address.hosts {
            match Self::open_at(env, address, host).await {
                Ok(session) => return Ok(session),
                Err(trouble) => failed = trouble,
            }
        }
        Err(failed)
    }

    async fn open_at(env: &Env, address: &Address, host: &str) -> Result<Self, Trouble> {
        let away = |error: connector_io::Unreachable| Trouble::Away(error.to_string());
        let connected = connector_io::connect(env, host, address.port, address.limit).await;
        let mut stream = connected.map_err(away)?;
        if let Some(get) = address.tls() {
            let trust = Trust::settings(env.files(), get);
            let trust = trust.map_err(|error| Trouble::Tls(error.to_string()))?;
            let secured = stream.secure(&trust, host, address.limit).await;
            stream = secured.map_err(|error| Trouble::Tls(error.to_string()))?;
        }
        let mut session = Session { wire: Wire::new(stream, address.limit) };
        let mut options = vec![0, 1];
        put_short(&mut options, b"CQL_VERSION");
        put_short(&mut options, b"3.0.0");
        let (answer, _) = session.ask(opcode::STARTUP, &options).await?;
        if answer == opcode::AUTHENTICATE {
            let mut response = Vec::new();
            put_long(
                &mut response,
                format!("\0{}\0{}", address.username, address.password).as_bytes(),
            );
            let (answer, _) = session.ask(opcode::AUTH_RESPONSE, &response).await?;
            if answer != opcode::AUTH_SUCCESS {
                let text = "Cassandra wants another login than user and password";
                return Err(Trouble::Login(text.to_owned()));
            }
        } else if answer != opcode::READY {
            return Err(Malformed.into());
        }
        session.check_datacenter(address, host).await?;
        Ok(session)
    }

    async fn check_datacenter(&mut self, address: &Address, host: &str) -> Result<(), Trouble> {
        let rows = self.query("SELECT data_center FROM system.local", &[]).await?;
        let found = rows.first().and_then(|row| row.first()).cloned().unwrap_or_default();
        match found == address.datacenter || address.datacenter.is_empty() {
            true => Ok(()),
            false => Err(Trouble::Invalid(format!(
                "{host} is in the data center {found}, not {}: change loadBalancing.localDc",
                address.datacenter
            ))),
        }
    }

    async fn ask(&mut self, opcode: u8, body: &[u8]) -> Result<(u8, bytes::Bytes), Trouble> {
        let mut requests = Requests::default();
        requests.add(opcode, body);
        match self.write(&requests).await?.pop() {
            Some(Reply::Done(opcode, body)) => Ok((opcode, body)),
            Some(Reply::Error { code, text }) => Err(Trouble::of(code, &text)),
            None => Err(Malformed.into()),
        }
    }

    /// Sends requests, and returns the answer to each.
    pub(crate) async fn write(&mut self, requests: &Requests) -> Result<Vec<Reply>, Trouble> {
        self.wire
            .ask(requests)
            .await
            .map_err(|reason| Trouble::Away(format!("Cassandra: {reason}")))
    }

    /// Returns rows of texts.
    async fn query(&mut self, text: &str, values: &[&str]) -> Result<Vec<Vec<String>>, Trouble> {
        let values: Vec<Bound> = values.iter().map(|value| Bound::Value((*value).into())).collect();
        let mut body = Vec::new();
        put_long(&mut body, text.as_bytes());
        put_values(&mut body, LOCAL_ONE, &values);
        let (_, answer) = self.ask(opcode::QUERY, &body).await?;
        let mut input = Input(&answer);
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

    async fn prepare(&mut self, text: &str) -> Result<Statement, Trouble> {
        let mut body = Vec::new();
        put_long(&mut body, text.as_bytes());
        let (_, answer) = self.ask(opcode::PREPARE, &body).await?;
        let mut input = Input(&answer);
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
    pub(crate) async fn writer(&mut self, table: &Table) -> Result<Writer, Trouble> {
        if let Some(query) = &table.query {
            let insert = self.prepare(query).await?;
            return Ok(Writer { insert, delete: None, key: BTreeSet::new() });
        }
        let text = "SELECT column_name, kind, type FROM system_schema.columns \
                    WHERE keyspace_name = ? AND table_name = ?";
        let rows = self.query(text, &[&table.keyspace, &table.name]).await?;
        let wrong = |reason: String| {
            let Table { keyspace, name, setting, .. } = table;
            Trouble::Invalid(format!("table {keyspace}.{name} {reason}: look at {setting}"))
        };
        if rows.is_empty() {
            let text =
                "is not there, or is written in other letters (without quotes they are small)";
            return Err(wrong(text.to_owned()));
        }
        let (mut all, mut key) = (BTreeSet::new(), BTreeSet::new());
        for row in rows {
            if let [name, kind, of] = &*row {
                if of == "counter" {
                    return Err(wrong("has counters, which are not supported".to_owned()));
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
            return Err(wrong(format!("has {} in its key, which get no value", joined(missing))));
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
