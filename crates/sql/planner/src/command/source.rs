//! A stream or table as a command stores it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_format::{Format, RegistrySchema};
use sql_syntax::SourceKind;

use super::effect::StoredType;
use crate::format::{Encoding, Part};
use crate::source::{TimestampColumn, fields};
use crate::table::Shape;
use crate::{Column, Role, Source, WindowInfo};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoredSource {
    pub(crate) name: String,
    is_table: bool,
    topic: String,
    columns: Vec<(String, StoredType, Role)>,
    window: Option<WindowInfo>,
    read_only: bool,
    statement: String,
    key: StoredEncoding,
    value: StoredEncoding,
    /// The column, and its pattern.
    timestamp: Option<(String, Option<String>)>,
    ttl_ms: Option<i64>,
    pub(super) query_id: Option<String>,
    /// If set, there are no `columns`, so older servers reserve the name but do not use the source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    standard: Option<Box<Standard>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Standard {
    shape: Shape,
    columns: Vec<(String, StoredType, Role)>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct StoredEncoding {
    format: Format,
    wrap: Option<bool>,
    pinned: Option<RegistrySchema>,
}

impl StoredSource {
    pub(super) fn of(source: &Source) -> Self {
        let column =
            |it: &Column| (it.name.to_string(), StoredType(it.sql_type.clone()), it.role.clone());
        let encoding = |it: &Encoding| StoredEncoding {
            format: it.format.clone(),
            wrap: it.wrap,
            pinned: it.pinned.as_deref().cloned(),
        };
        let mut columns = source.columns.iter().map(column).collect();
        let standard = source
            .shape
            .as_deref()
            .cloned()
            .map(|shape| Box::new(Standard { shape, columns: std::mem::take(&mut columns) }));
        StoredSource {
            standard,
            name: source.name.to_string(),
            is_table: source.kind == SourceKind::Table,
            topic: source.topic.clone(),
            columns,
            window: source.window,
            read_only: source.read_only,
            statement: source.statement.clone(),
            key: encoding(&source.key),
            value: encoding(&source.value),
            timestamp: source.timestamp.clone().map(|it| (it.name.to_string(), it.pattern)),
            ttl_ms: source.ttl_ms,
            query_id: source.query_id.clone(),
        }
    }

    /// Returns it as a query with this id stores it.
    pub(crate) fn brief(source: &Source, id: &str) -> Self {
        let query_id = source.query_id.clone().filter(|it| it != id || source.shape.is_some());
        StoredSource { statement: String::new(), query_id, ..Self::of(source) }
    }

    pub(crate) fn load(&self) -> Arc<Source> {
        let standard = self.standard.as_deref();
        let columns = standard.map_or(&self.columns, |it| &it.columns).iter().cloned();
        let columns: Vec<_> = columns
            .map(|(name, ty, role)| Column { name: name.into(), sql_type: ty.0, role })
            .collect();
        let encoding = |it: &StoredEncoding, part, role| Encoding {
            part,
            format: it.format.clone(),
            fields: fields(&columns, &role),
            wrap: it.wrap,
            pinned: it.pinned.clone().map(Arc::new),
            is_guessed: false,
        };
        let timestamp = self.timestamp.clone();
        Arc::new(Source {
            name: self.name.as_str().into(),
            kind: if self.is_table { SourceKind::Table } else { SourceKind::Stream },
            topic: self.topic.clone(),
            window: self.window,
            read_only: self.read_only,
            statement: self.statement.clone(),
            key: encoding(&self.key, Part::Key, Role::Key),
            value: encoding(&self.value, Part::Value, Role::Value),
            timestamp: timestamp
                .map(|(name, pattern)| TimestampColumn { name: name.into(), pattern }),
            ttl_ms: self.ttl_ms,
            query_id: self.query_id.clone(),
            shape: standard.map(|it| Arc::new(it.shape.clone())),
            columns,
        })
    }
}
