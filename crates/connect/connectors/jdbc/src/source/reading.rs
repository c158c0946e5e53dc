//! Results that come while somebody takes them.

use connector_io::Error as RemoteError;
use env::Env;
use tokio::sync::mpsc;

use super::form::ResultColumn;
use crate::address::Address;
use crate::database::{connect, within};
use crate::table::TableName;
use crate::zone::Zone;

/// Parts that wait to be taken; beyond that the database has to wait.
const PARTS_MAX: usize = 2;
/// A part is sent when its values have so many bytes.
const PART_BYTES: usize = 1 << 20;

/// The texts of a row.
pub(crate) type Row = Vec<Option<Vec<u8>>>;

pub(crate) struct Query {
    pub(crate) text: String,
    /// The only table of which it selects all columns.
    pub(crate) table: Option<TableName>,
    /// Rows of a part, at most.
    pub(crate) rows: usize,
}

/// A part of a result.
pub(crate) enum Part {
    /// Always the first one.
    Columns(Vec<ResultColumn>),
    Rows(Vec<Row>),
    /// Always the last one.
    End(Result<(), RemoteError>),
}

/// A connection that runs one query after the other on a task of its own, since a driver's result
/// cannot be kept beside its connection.
pub(crate) struct Reader {
    env: Env,
    address: Address,
    zone: Zone,
    connection: Option<Connection>,
}

struct Connection {
    queries: mpsc::Sender<Query>,
    parts: mpsc::Receiver<Part>,
    /// Whether there are more parts of the last query.
    is_reading: bool,
    task: env::Task<()>,
}

/// Its task may wait for a database that never responds.
impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Reader {
    pub(crate) fn new(env: &Env, address: &Address, zone: &Zone) -> Self {
        let (env, address, zone) = (env.clone(), address.clone(), zone.clone());
        Reader { env, address, zone, connection: None }
    }

    fn connection(&self) -> Connection {
        let (queries, mut asked) = mpsc::channel::<Query>(1);
        let (sender, parts) = mpsc::channel(PARTS_MAX);
        let (own, address, zone) = (self.env.clone(), self.address.clone(), self.zone.clone());
        let task = self.env.spawn("jdbc reader", async move {
            let mut database = None;
            while let Some(query) = asked.recv().await {
                let reading = async {
                    let database = match &mut database {
                        Some(database) => database,
                        None => database.insert(connect(&own, &address, &zone).await?),
                    };
                    database.read(&query, PartSender::new(&sender, query.rows)).await
                };
                let ended = reading.await;
                if ended.is_err() {
                    database = None;
                }
                if sender.send(Part::End(ended)).await.is_err() {
                    return;
                }
            }
        });
        Connection { queries, parts, is_reading: false, task }
    }

    /// Starts a query. What was left of the one before is given up with its connection.
    pub(crate) fn ask(&mut self, query: Query) {
        let free = self.connection.take().filter(|connection| !connection.is_reading);
        let mut connection = free.unwrap_or_else(|| self.connection());
        connection.is_reading = true;
        // It fails only if the task has ended, of which the next part tells.
        _ = connection.queries.try_send(query);
        self.connection = Some(connection);
    }

    /// Waits for the next part. Nothing is lost if this is dropped.
    pub(crate) async fn part(&mut self) -> Part {
        let ended = || Part::End(Err(RemoteError::Retriable("the connection ended".to_owned())));
        let Some(connection) = &mut self.connection else { return ended() };
        let part = match within(self.address.timeout(), connection.parts.recv()).await {
            Ok(part) => part,
            Err(error) => {
                self.connection = None;
                return Part::End(Err(error));
            }
        };
        if part.is_none() {
            self.connection = None;
        } else if let Some(Part::End(_)) = part {
            connection.is_reading = false;
        }
        part.unwrap_or_else(ended)
    }

    /// Returns the columns of a table or subquery.
    pub(crate) async fn columns(
        &mut self,
        relation: &str,
        table: Option<TableName>,
    ) -> Result<Vec<ResultColumn>, RemoteError> {
        let text = format!("SELECT * FROM {relation} WHERE 1 = 0");
        self.ask(Query { text, table, rows: 1 });
        let mut found = Vec::new();
        loop {
            match self.part().await {
                Part::Columns(columns) => found = columns,
                Part::Rows(_) => {}
                Part::End(ended) => return ended.map(|()| found),
            }
        }
    }

    /// Returns all rows of a small result.
    pub(crate) async fn all(&mut self, text: String) -> Result<Vec<Row>, RemoteError> {
        self.ask(Query { text, table: None, rows: 1_000 });
        let mut all = Vec::new();
        loop {
            match self.part().await {
                Part::Columns(_) => {}
                Part::Rows(rows) => all.extend(rows),
                Part::End(ended) => return ended.map(|()| all),
            }
        }
    }
}

/// Sends a result in parts. Each call waits while nobody takes what was sent before.
pub(crate) struct PartSender {
    sender: mpsc::Sender<Part>,
    rows: Vec<Row>,
    bytes: usize,
    rows_max: usize,
}

impl PartSender {
    fn new(sender: &mpsc::Sender<Part>, rows_max: usize) -> Self {
        PartSender { sender: sender.clone(), rows: Vec::new(), bytes: 0, rows_max }
    }

    pub(crate) async fn columns(&mut self, columns: Vec<ResultColumn>) -> Result<(), RemoteError> {
        self.send(Part::Columns(columns)).await
    }

    pub(crate) async fn row(&mut self, row: Row) -> Result<(), RemoteError> {
        self.bytes += row.iter().flatten().map(Vec::len).sum::<usize>();
        self.rows.push(row);
        if self.rows.len() >= self.rows_max || self.bytes >= PART_BYTES {
            self.rows().await
        } else {
            Ok(())
        }
    }

    /// Sends the last rows.
    pub(crate) async fn end(mut self) -> Result<(), RemoteError> {
        self.rows().await
    }

    async fn rows(&mut self) -> Result<(), RemoteError> {
        self.bytes = 0;
        let rows = std::mem::take(&mut self.rows);
        if rows.is_empty() { Ok(()) } else { self.send(Part::Rows(rows)).await }
    }

    async fn send(&self, part: Part) -> Result<(), RemoteError> {
        let unread = |_| RemoteError::Retriable("the query was canceled".to_owned());
        self.sender.send(part).await.map_err(unread)
    }
}
