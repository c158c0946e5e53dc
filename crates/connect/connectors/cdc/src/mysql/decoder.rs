//! Decodes the row events of one table, whose definition was verified against its table map event.

use std::sync::Arc;

use mysql_async::Value as Raw;

use super::binlog::{Cell, Images, RowsEvent, Storage, TableMap};
use super::charset::Charset;
use super::config::Config;
use super::connection::MySqlError;
use super::ddl::TableId;
use super::definition::Definition;
use super::mapped::Mapped;
use super::server::Server;
use super::types::Type;
use crate::records::Operation;

/// The `row_end` of current rows in microseconds: the largest TIMESTAMP before MariaDB 11.5, and
/// since.
const ROW_END_MAX: [i64; 2] =
    [0x7fff_ffff * 1_000_000 + 999_999, 0xffff_ffff * 1_000_000 + 999_999];

/// The character sets with characters beyond Unicode's Basic Multilingual Plane.
const SUPPLEMENTARY: [&str; 5] = ["utf8mb4", "utf16", "utf16le", "utf32", "gb18030"];

/// A value for each column of the definition, with text in UTF-8; NULL for those that are not read.
pub(crate) type Row = Vec<Raw>;

#[derive(Debug)]
pub(crate) struct RowDecoder {
    pub(crate) id: TableId,
    /// `None` for a signal table that is not captured.
    pub(crate) mapped: Option<Mapped>,
    pub(crate) is_signal_table: bool,
    /// Of all logged columns, including hidden ones.
    layout: Vec<Storage>,
    columns: Vec<ColumnDecoder>,
    row_end: Option<usize>,
}

#[derive(Debug)]
struct ColumnDecoder {
    name: String,
    is_read: bool,
    charset: Option<(String, Arc<Charset>)>,
}

impl RowDecoder {
    pub(crate) async fn new(
        config: &Config,
        server: &mut Server,
        id: &TableId,
        definition: &Definition,
        map: &TableMap,
    ) -> Result<Self, MySqlError> {
        let is_signal_table = config.is_signal_table(id);
        let mut mapped =
            config.takes(&id.0, &id.1)?.then(|| config.mapped(id, definition)).transpose()?;
        let mut columns = Vec::new();
        for (column, logged) in definition.columns.iter().zip(&map.columns) {
            let is_read = is_signal_table
                || mapped.as_ref().is_some_and(|it| it.names.contains(&column.name));
            let is_text = matches!(column.kind(), Some(Type::Char | Type::VarChar | Type::Text))
                || column.kind() == Some(Type::Json) && !matches!(logged.storage, Storage::Json(_));
            let charset = match column.charset.as_deref().unwrap_or("utf8mb4") {
                name if is_read && is_text => Some((name.to_owned(), server.decoder(name).await?)),
                _ => None,
            };
            // The server prints definitions in utf8mb3, which has all characters of smaller sets.
            let has_emoji = column.charset.as_deref().is_none_or(|it| SUPPLEMENTARY.contains(&it));
            if let Some(mapped) = mapped.as_mut().filter(|_| has_emoji && logged.labels.is_none())
                && column.words.iter().any(|it| it.contains('?'))
            {
                mapped.doubt_labels(&column.name);
            }
            columns.push(ColumnDecoder { name: column.name.clone(), is_read, charset });
        }
        let layout = map.columns.iter().map(|column| column.storage).collect();
        let (id, row_end) = (id.clone(), definition.row_end());
        Ok(RowDecoder { id, mapped, is_signal_table, layout, columns, row_end })
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.columns.iter().map(|column| column.name.as_str())
    }

    /// Returns each row before and after its change. History rows of a system-versioned table count
    /// as absent, so the update that ends a row's life is a delete.
    pub(crate) fn rows<'a>(
        &'a self,
        event: &'a RowsEvent,
    ) -> impl Iterator<Item = Result<[Option<Row>; 2], MySqlError>> + 'a {
        let mut images = Images::new(&event.images);
        std::iter::from_fn(move || {
            (!images.is_empty()).then(|| {
                let mut image =
                    |is_logged: bool| if is_logged { self.row(&mut images) } else { Ok(None) };
                let before = image(event.operation != Operation::Create)?;
                Ok([before, image(event.operation != Operation::Delete)?])
            })
        })
    }

    fn row(&self, images: &mut Images<'_>) -> Result<Option<Row>, MySqlError> {
        let cells =
            images.take(&self.layout).ok_or_else(|| self.error("a row event is truncated"))?;
        if let Some(at) = self.row_end {
            let end = cells[at].and_then(|cell| self.layout[at].decode(cell));
            if !matches!(end, Some(Raw::Int(micros)) if ROW_END_MAX.contains(&micros)) {
                return Ok(None);
            }
        }
        let columns = self.columns.iter().zip(&self.layout).zip(cells);
        let values = columns.map(|((column, storage), cell)| self.value(column, *storage, cell));
        values.collect::<Result<_, _>>().map(Some)
    }

    fn value(
        &self,
        column: &ColumnDecoder,
        storage: Storage,
        cell: Cell<'_>,
    ) -> Result<Raw, MySqlError> {
        let Some(cell) = cell.filter(|_| column.is_read) else { return Ok(Raw::NULL) };
        let invalid = |form: &str| {
            let name = &column.name;
            self.error(&format!(
                "a value of column {name} is not valid {form}; exclude the column with \
                 column.exclude.list"
            ))
        };
        match (storage.decode(cell), &column.charset) {
            (Some(Raw::Bytes(bytes)), Some((name, charset))) => charset
                .decode(bytes)
                .map(|text| Raw::Bytes(text.into()))
                .ok_or_else(|| invalid(name)),
            (raw, _) => raw.ok_or_else(|| invalid(&format!("{storage:?}"))),
        }
    }

    pub(crate) fn error(&self, reason: &str) -> MySqlError {
        MySqlError::Wrong(format!("{}.{}: {reason}", self.id.0, self.id.1))
    }
}
