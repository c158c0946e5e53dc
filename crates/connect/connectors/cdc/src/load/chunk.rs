//! What a load asks of its database, and what it gets.

use async_trait::async_trait;

use crate::records::RowValues;
use crate::table::Table;

/// A chunk ends with the row that passes this size, whatever its limit of rows is.
pub(crate) const CHUNK_BYTES_MAX: usize = 16 << 20;
/// A range that is split off has about so many chunks.
pub(crate) const CHUNKS_PER_RANGE: usize = 8;

/// A place in a database's log: the number of a binlog file or 0, and a position in it or an LSN.
pub(crate) type LogMark = (u64, u64);

/// Reads chunks on connections of its own.
#[async_trait]
pub(crate) trait ChunkReader: std::fmt::Debug + Send + Sync {
    /// Reads the first rows of a range, in one short transaction that sees all that was streamed.
    async fn read(&self, request: ChunkRequest) -> Result<Chunk, ChunkError>;

    /// Closes the idle connections.
    fn disconnect(&self);
}

/// The rows between two keys, whose columns are texts. An empty key is the table's start or end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyRange {
    pub(crate) after: Vec<String>,
    /// Inclusive.
    pub(crate) until: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct ChunkRequest {
    pub(crate) path: [String; 2],
    /// Grows when tables are asked for, so that a list of tables from before is not used.
    pub(crate) generation: u64,
    /// The [`Chunk::order`] in which the range is meant; `None` for the first chunk.
    pub(crate) order: Option<String>,
    pub(crate) range: KeyRange,
    pub(crate) limit: usize,
    /// The chunk ends after the row that exceeds this.
    pub(crate) bytes_max: usize,
    /// Whether the rest of the range should come back as two, for another connection.
    pub(crate) splits: bool,
    /// The PostgreSQL transactions that were streamed and may still be hidden from queries.
    pub(crate) streamed: Vec<u32>,
    /// That of the load's last [`ChunkError::Writers`].
    pub(crate) horizon: Option<u64>,
    pub(crate) signal: Option<SignalRequest>,
}

/// What a signal adds to the request for a chunk.
#[derive(Debug)]
pub(crate) struct SignalRequest {
    /// What the rows have to fulfil, in SQL.
    pub(crate) condition: Option<String>,
    /// The column by which a table without a primary key is read.
    pub(crate) surrogate_key: Option<String>,
    /// The IDs and types of the rows that Debezium leaves in the signal table for each chunk. People
    /// follow a snapshot by them; the connector does not depend on them.
    pub(crate) marks: [[String; 2]; 2],
}

#[derive(Debug)]
pub(crate) struct Chunk {
    pub(crate) table: Table,
    pub(crate) columns: usize,
    /// Names the table's identity and the order of its rows.
    pub(crate) order: String,
    pub(crate) rows: Vec<RowValues>,
    /// The columns by which they were read, and their texts in the last row. Empty for pages.
    pub(crate) key: Vec<String>,
    pub(crate) last: Vec<String>,
    /// The average size of a row.
    pub(crate) row_bytes: usize,
    /// What is left of the range.
    pub(crate) rest: Vec<KeyRange>,
    /// The end of the log after the query, as far as the stream can get it at once.
    pub(crate) logged: LogMark,
    /// The same with PostgreSQL's asynchronous commits, which are visible before they can be streamed.
    pub(crate) visible: LogMark,
}

#[derive(Debug)]
pub(crate) enum ChunkError {
    /// The table is locked or the server is away.
    Unavailable(String),
    /// Queries do not see these streamed transactions yet.
    Hidden(Vec<u32>),
    /// PostgreSQL transactions with an ID below `horizon` are writing the table, and may not be streamed.
    Writers { horizon: u64, reason: String },
    /// It is another table now, or its rows have another order.
    Reordered,
    /// No captured table has the name.
    Missing { is_wanted: bool },
    /// Nothing tells its rows apart.
    NoKey,
    /// The stream lacks its changes, for this cause.
    Unpublished(String),
    /// The server rejects the query of a signal.
    Rejected(String),
    /// The table cannot be read, for this cause.
    Failed(String),
}

impl ChunkRequest {
    pub(crate) fn is_in(&self, order: &str) -> bool {
        self.order.as_deref().is_none_or(|it| it == order)
    }

    pub(crate) fn is_first(&self) -> bool {
        self.order.is_none() && self.range.after.is_empty()
    }

    pub(crate) fn condition(&self) -> Option<&str> {
        self.signal.as_ref()?.condition.as_deref()
    }

    /// Returns the columns by which a table without a primary key is read. Nothing ensures that they
    /// are unique.
    pub(crate) fn substitute_key(&self, table: &Table) -> Vec<String> {
        let surrogate = self.signal.as_ref().and_then(|it| it.surrogate_key.clone());
        surrogate.map_or_else(|| table.identity_names(), |name| vec![name])
    }

    /// Returns a query that has a row if chunks by these quoted columns would skip rows.
    pub(crate) fn ambiguous_keys(&self, table: &str, key: &[String]) -> String {
        let condition = self.condition().unwrap_or("true");
        let list = key.join(", ");
        let nulls = key.join(" IS NULL OR ");
        format!(
            "SELECT 1 FROM {table} WHERE ({condition}) GROUP BY {list} \
             HAVING count(*) > 1 OR {nulls} IS NULL LIMIT 1"
        )
    }
}

impl KeyRange {
    /// Returns what follows the key `last`, in two parts if there is a `boundary`.
    pub(crate) fn rest(&self, last: Vec<String>, boundary: Option<Vec<String>>) -> Vec<Self> {
        let until = self.until.clone();
        match boundary {
            Some(key) => {
                vec![Self { after: last, until: key.clone() }, Self { after: key, until }]
            }
            None => vec![Self { after: last, until }],
        }
    }
}
