//! Result rows in Protobuf, as PROTOBUF_NOSR writes them.

use sql::ResultColumn;
use sql_format::{FormatKind, Layout, Writer};
use sql_types::{Field, Value};

use crate::error::{ApiError, Result};

pub(super) struct RowEncoder {
    schema: String,
    writer: Writer,
}

impl RowEncoder {
    pub(super) fn new(columns: &[ResultColumn]) -> Result<Self> {
        let columns = columns.iter().map(|it| Field::new(&*it.name, it.sql_type.clone())).collect();
        let layout = Layout { format: FormatKind::ProtobufNosr.into(), columns, is_wrapped: true };
        let schema = layout.protobuf_schema().map_err(ApiError::statement)?;
        Ok(Self { schema, writer: layout.writer(None).map_err(ApiError::statement)? })
    }

    pub(super) fn schema(&self) -> &str {
        &self.schema
    }

    pub(super) fn encode(&self, row: &[Value]) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.writer.write(row, &mut bytes).map_err(ApiError::server)?;
        Ok(bytes)
    }
}
