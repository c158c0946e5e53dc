//! Where a connector stands in MySQL's log, as Debezium stores it.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use connector::JsonObject;
use serde_json::Value as Json;

use crate::feed::SourcePosition;
use crate::{definitions, incremental, progress};

/// A place in the log: a transaction, and how much of it was handed over.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct BinlogPosition {
    pub(crate) file: String,
    /// Offsets of Debezium and of earlier releases have none.
    pub(crate) file_origin: Option<FileOrigin>,
    /// Where the transaction begins.
    pub(crate) position: u64,
    /// How many of its events were handled.
    pub(crate) events: u64,
    /// How many rows of the next event were handed over.
    pub(crate) rows: u64,
    /// The transactions before this one.
    pub(crate) gtids: Option<String>,
    /// The GTID of this one.
    pub(crate) open_gtid: Option<Arc<str>>,
    /// The transactions that a snapshot has seen, until the stream has passed them.
    pub(crate) snapshot_gtids: Option<Arc<str>>,
    pub(crate) server_id: u32,
    /// In seconds since 1970.
    pub(crate) at: i64,
    /// Whether it is of a snapshot, and whether that is complete.
    pub(crate) snapshot: Option<bool>,
    /// The last mark of an initial snapshot that is running.
    pub(crate) progress: Option<Arc<str>>,
    /// What a snapshot by signal still has to read.
    pub(crate) incremental: Option<Arc<str>>,
    /// The columns and types of a copy's tables.
    pub(crate) definitions: Option<Arc<str>>,
    /// The tables of a copy that were loaded, or are loading.
    pub(crate) loaded_tables: Option<Arc<str>>,
    /// The settings that selected the tables of any other connector, as a JSON object.
    pub(crate) table_filters: Option<Arc<str>>,
}

/// Tells a binlog file from others with its name, on other servers and after a reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileOrigin {
    pub(crate) server_id: u32,
    /// In seconds since 1970.
    pub(crate) created: u32,
}

/// Debezium neither writes nor minds these keys.
const FILE_SERVER_ID: &str = "file_server_id";
const FILE_CREATED: &str = "file_ts_sec";
const LOADED_TABLES: &str = "loaded_tables";
const TABLE_FILTERS: &str = "table_filters";
const OPEN_GTID: &str = "open_gtid";
const SNAPSHOT_GTIDS: &str = "snapshot_gtids";

/// The number of a binlog file and a position in it, which order the events of one server.
pub(crate) type Coordinates = (u64, u64);

pub(crate) fn coordinates(file: &str, position: u64) -> Coordinates {
    (file.rsplit('.').next().and_then(|number| number.parse().ok()).unwrap_or(0), position)
}

impl BinlogPosition {
    pub(crate) fn coordinates(&self) -> Coordinates {
        coordinates(&self.file, self.position)
    }

    /// Returns whether the GTIDs name all earlier transactions. Those of a connector that began
    /// at a file position lack the first ones, which the server would send again.
    pub(crate) fn has_full_gtids(&self) -> bool {
        self.gtids.as_deref().map(Gtids::read).is_some_and(|gtids| {
            gtids.ranges.values().all(|ranges| ranges.first().is_some_and(|(first, _)| *first == 1))
        })
    }

    /// Returns whether a server has every transaction that records have shown. MariaDB's `executed`
    /// has the last GTID of each domain and server, because a promoted replica uses lost numbers again.
    pub(crate) fn is_within(&self, executed: &str) -> bool {
        let sets =
            [self.gtids.as_deref(), self.open_gtid.as_deref(), self.snapshot_gtids.as_deref()];
        let all = Gtids::read(executed);
        sets.into_iter().flatten().flat_map(|set| set.split(',')).all(|part| {
            match maria_gtid(part) {
                Some((origin, number)) => executed
                    .split(',')
                    .filter_map(maria_gtid)
                    .any(|it| it.0 == origin && it.1 >= number),
                None => all.contains(&Gtids::read(part)),
            }
        })
    }

    /// Orders two positions by their GTIDs, if one set contains the other.
    pub(crate) fn compare_gtids(&self, other: &Self) -> Option<Ordering> {
        let (own, other) =
            (Gtids::read(self.gtids.as_deref()?), Gtids::read(other.gtids.as_deref()?));
        match (other.contains(&own), own.contains(&other)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Less),
            (false, true) => Some(Ordering::Greater),
            (false, false) => None,
        }
    }

    /// Reads a stored offset; `None` if it has no place.
    pub(crate) fn read(offset: &JsonObject) -> Option<Self> {
        let number = |name: &str| offset.get(name).and_then(Json::as_i64).unwrap_or_default();
        let is = |name: &str| {
            matches!(offset.get(name), Some(Json::Bool(true)))
                || offset.get(name).and_then(Json::as_str) == Some("true")
        };
        let gtids = offset.get("gtids").and_then(Json::as_str);
        let in_snapshot =
            matches!(offset.get("snapshot"), Some(Json::String(_) | Json::Bool(true)));
        let unsigned = |name: &str| u32::try_from(offset.get(name)?.as_u64()?).ok();
        let origin = unsigned(FILE_SERVER_ID).zip(unsigned(FILE_CREATED));
        Some(BinlogPosition {
            file_origin: origin.map(|(server_id, created)| FileOrigin { server_id, created }),
            file: offset.get("file")?.as_str()?.to_owned(),
            position: number("pos").unsigned_abs(),
            events: number("event").unsigned_abs(),
            rows: number("row").unsigned_abs(),
            gtids: gtids.filter(|gtids| !gtids.is_empty()).map(str::to_owned),
            open_gtid: offset.get(OPEN_GTID).and_then(Json::as_str).map(Arc::from),
            snapshot_gtids: offset.get(SNAPSHOT_GTIDS).and_then(Json::as_str).map(Arc::from),
            loaded_tables: offset.get(LOADED_TABLES).and_then(Json::as_str).map(Arc::from),
            table_filters: offset.get(TABLE_FILTERS).and_then(Json::as_str).map(Arc::from),
            server_id: u32::try_from(number("server_id")).unwrap_or_default(),
            at: number("ts_sec"),
            snapshot: in_snapshot.then(|| is("snapshot_completed")),
            definitions: offset.get(definitions::OFFSET).and_then(Json::as_str).map(Arc::from),
            progress: offset.get(progress::OFFSET).and_then(Json::as_str).map(Arc::from),
            incremental: offset.get(incremental::OFFSET).and_then(Json::as_str).map(Arc::from),
        })
    }
}

impl SourcePosition for BinlogPosition {
    fn offset(&self) -> JsonObject {
        let mut offset = JsonObject::new();
        let mut put = |name: &str, value: Json| offset.insert(name.to_owned(), value);
        put("ts_sec", self.at.into());
        put("file", self.file.as_str().into());
        put("pos", self.position.into());
        if let Some(origin) = self.file_origin {
            put(FILE_SERVER_ID, origin.server_id.into());
            put(FILE_CREATED, origin.created.into());
        }
        if let Some(gtids) = &self.gtids {
            put("gtids", gtids.as_str().into());
        }
        if let Some(gtid) = &self.open_gtid {
            put(OPEN_GTID, (**gtid).into());
        }
        if let Some(gtids) = &self.snapshot_gtids {
            put(SNAPSHOT_GTIDS, (**gtids).into());
        }
        if let Some(tables) = &self.loaded_tables {
            put(LOADED_TABLES, (**tables).into());
        }
        if let Some(filters) = &self.table_filters {
            put(TABLE_FILTERS, (**filters).into());
        }
        if self.events != 0 {
            put("event", self.events.into());
        }
        if self.rows != 0 {
            put("row", self.rows.into());
        }
        if self.server_id != 0 {
            put("server_id", self.server_id.into());
        }
        if let Some(tables) = &self.definitions {
            put(definitions::OFFSET, (**tables).into());
        }
        if let Some(state) = &self.incremental {
            put(incremental::OFFSET, (**state).into());
        }
        if let Some(complete) = self.snapshot {
            if let Some(mark) = self.progress.as_deref().filter(|_| !complete) {
                put(progress::OFFSET, mark.into());
            }
            put("snapshot", "INITIAL".into());
            put("snapshot_completed", complete.into());
        }
        offset
    }
}

/// Transactions that were handled, in the words of MySQL (`uuid:1-5`) or MariaDB (`0-2-55`).
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Gtids {
    /// MySQL's: by server and tag, ranges from the first to the last.
    ranges: BTreeMap<String, Vec<(u64, u64)>>,
    /// MariaDB's: by domain, the last one.
    domains: BTreeMap<u32, String>,
}

impl Gtids {
    /// Reads a set; parts that are none are left out.
    pub(crate) fn read(text: &str) -> Self {
        let mut gtids = Gtids::default();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            gtids.add(part);
        }
        gtids
    }

    pub(crate) fn contains(&self, other: &Gtids) -> bool {
        let number =
            |gtid: &String| gtid.rsplit('-').next().and_then(|end| end.parse::<u64>().ok());
        let has_range = |name: &String, (first, last): (u64, u64)| {
            self.ranges.get(name).into_iter().flatten().any(|own| own.0 <= first && last <= own.1)
        };
        other
            .domains
            .iter()
            .all(|(domain, last)| self.domains.get(domain).and_then(number) >= number(last))
            && other
                .ranges
                .iter()
                .all(|(name, ranges)| ranges.iter().all(|it| has_range(name, *it)))
    }

    /// Adds a transaction, or several of one server.
    pub(crate) fn add(&mut self, gtid: &str) {
        if !gtid.contains(':') {
            if let Some(domain) = gtid.split('-').next().and_then(|domain| domain.parse().ok()) {
                self.domains.insert(domain, gtid.to_owned());
            }
            return;
        }
        let mut parts = gtid.split(':');
        let server = parts.next().unwrap_or_default().to_ascii_lowercase();
        let mut name = server.clone();
        for part in parts {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            match (first.trim().parse(), last.trim().parse()) {
                (Ok(first), Ok(last)) => {
                    insert(self.ranges.entry(name.clone()).or_default(), first, last)
                }
                // What is no number is a tag.
                _ => name = format!("{server}:{}", part.trim()),
            }
        }
    }
}

/// Splits a GTID of MariaDB into `DOMAIN-SERVER` and its sequence number.
pub(super) fn maria_gtid(text: &str) -> Option<(&str, u64)> {
    let (origin, number) = text.trim().rsplit_once('-').filter(|_| !text.contains(':'))?;
    Some((origin, number.parse().ok()?))
}

/// Adds a range, and joins those that touch.
fn insert(ranges: &mut Vec<(u64, u64)>, first: u64, last: u64) {
    ranges.push((first, last));
    ranges.sort_unstable();
    let mut joined: Vec<(u64, u64)> = Vec::with_capacity(ranges.len());
    for (first, last) in ranges.drain(..) {
        match joined.last_mut() {
            Some(before) if first <= before.1.saturating_add(1) => before.1 = before.1.max(last),
            _ => joined.push((first, last)),
        }
    }
    *ranges = joined;
}

impl std::fmt::Display for Gtids {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut parts: Vec<String> = self.domains.values().cloned().collect();
        parts.extend(self.ranges.iter().map(|(name, ranges)| {
            let ranges = ranges.iter().map(|(first, last)| {
                if first == last { format!(":{first}") } else { format!(":{first}-{last}") }
            });
            format!("{name}{}", ranges.collect::<String>())
        }));
        f.write_str(&parts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This text is what Debezium 3.6.1 stored.
    #[test]
    fn offsets_of_debezium_are_understood() {
        let text = r#"{"transaction_id":"0-2-55","ts_sec":1798045021,"file":"mariadb-bin.000001",
            "pos":18889,"transaction_data_collection_order_m1.empty_table":1,"gtids":"0-2-54",
            "server_id":2,"event":3}"#;
        let offset: JsonObject = serde_json::from_str(text).expect("an object");
        let position = BinlogPosition::read(&offset).expect("a place");
        assert_eq!((position.position, position.events, position.rows), (18_889, 3, 0));
        assert_eq!(position.gtids.as_deref(), Some("0-2-54"));
        assert_eq!(BinlogPosition::read(&position.offset()), Some(position));
    }

    #[test]
    fn a_replica_must_have_all_that_was_published() {
        for (before, last, complete, lagging) in [
            ("a:1-5", "a:6", "a:1-6,\nb:1", "a:1-5,\nb:1-9"),
            ("0-1-5", "0-1-6", "0-1-6,0-2-9", "0-1-5,0-2-9"),
        ] {
            let start = BinlogPosition { gtids: Some(before.into()), ..BinlogPosition::default() };
            assert!(start.is_within(lagging));
            let inside = BinlogPosition { open_gtid: Some(last.into()), ..start.clone() };
            for position in [inside, BinlogPosition { snapshot_gtids: Some(last.into()), ..start }]
            {
                let stored = BinlogPosition::read(&position.offset()).expect("a place");
                assert!(stored.is_within(complete) && !stored.is_within(lagging));
            }
        }
    }

    #[test]
    fn transactions_are_added_to_sets() {
        let mut gtids = Gtids::read("0-2-54,1-1-3");
        gtids.add("0-3-55");
        assert_eq!(gtids.to_string(), "0-3-55,1-1-3");
        let server = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
        let mut gtids = Gtids::read(&format!("{server}:1-5:7"));
        gtids.add(&format!("{server}:6"));
        gtids.add(&format!("{server}:tag:1"));
        assert_eq!(gtids.to_string(), format!("{server}:1-7,{server}:tag:1"));
    }
}
