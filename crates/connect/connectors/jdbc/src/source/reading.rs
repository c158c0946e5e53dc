//! Results that come while somebody takes them.

use std::time::Duration;

use connector_io::Error as RemoteError;
use env::Env;
use tokio::sync::mpsc;

use super::form::ResultColumn;
use crate::address::Address;
use crate::database::{CONNECT_TIMEOUT, connect, within};
use crate::table::TableName;
use crate::zone::Zone;

/// Parts that wait to be taken; beyond that the database has to wait.
const PARTS_MAX: usize = 2;
/// A part is sent when its values have so many bytes.
const PART_BYTES: usize = 1 << 20;
/// After this long without a response, a second connection tells a slow query from a lost database.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// The texts of a row.
pub(crate) type Row = Vec<Option<Vec<u8>>>;

/// A value of a row; `None` for null.
pub(crate) fn text(row: &Row, at: usize) -> Option<&str> {
    std::str::from_utf8(row.get(at)?.as_ref()?).ok()
}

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
    /// It outlasts queries and their connections, which are given up whenever a poll is dropped.
    watchdog: Option<Watchdog>,
}

/// Runs from a query until the next response, and reports if the database accepts no connection.
struct Watchdog {
    verdict: mpsc::Receiver<RemoteError>,
    task: env::Task<()>,
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.task.abort();
    }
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
        Reader { env, address, zone, connection: None, watchdog: None }
    }

    fn watchdog(&self) -> Watchdog {
        let (sender, verdict) = mpsc::channel(1);
        let (env, address, zone) = (self.env.clone(), self.address.clone(), self.zone.clone());
        let task = self.env.spawn("jdbc watchdog", async move {
            let mut pause = SILENCE_MAX;
            loop {
                env.sleep(pause).await;
                let began = env.now();
                let failure = connect(&env, &address, &zone).await.err();
                // A refusal, as for too many connections, shows that the database is there.
                let is_late = env.now().saturating_duration_since(began) >= CONNECT_TIMEOUT;
                if let Some(error) = failure.filter(|_| is_late) {
                    _ = sender.send(error).await;
                    return;
                }
                pause = (pause * 2).min(SILENCE_MAX * 4);
            }
        });
        Watchdog { verdict, task }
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
        if self.watchdog.is_none() {
            self.watchdog = Some(self.watchdog());
        }
        let (Some(connection), Some(watchdog)) = (&mut self.connection, &mut self.watchdog) else {
            return ended();
        };
        let received = tokio::select! {
            biased;
            part = within(self.address.timeout(), connection.parts.recv()) => part,
            Some(error) = watchdog.verdict.recv() => Err(error),
        };
        self.watchdog = None;
        let part = match received {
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

#[cfg(test)]
mod tests {
    use connector::{Setting, Settings};
    use env::Sim;

    use super::*;

    const URL: Setting = Setting::string("url", "");
    const UNSET: Setting = Setting::string("unset", "").or_nothing();

    #[test]
    fn a_silent_database_is_an_error_although_each_commit_drops_the_query() {
        let sim = Sim::new(1);
        let (database, worker) = (sim.node("db"), sim.node("worker"));
        sim.block_on(async {
            let server = database.start();
            let port =
                server.network().bind((database.address(), 5432).into(), &Default::default());
            let _listener = port.unwrap().listen().unwrap();
            let settings = Settings::from_iter([(URL.name, "jdbc:postgresql://db/shop")]);
            let address = Address::read(&settings, &URL, &UNSET, &UNSET).unwrap();
            let mut reader = Reader::new(&worker.start(), &address, &Zone::utc());
            let mut errors = Vec::new();
            for _ in 0..10 {
                let query = reader.all("SELECT 1".to_owned());
                if let Ok(result) = tokio::time::timeout(Duration::from_secs(4), query).await {
                    errors.push(result.unwrap_err().to_string());
                }
            }
            assert!(errors.len() == 1 && errors[0].contains("db"), "{errors:?}");
        });
    }
}
