//! Lines of text.

use std::io::{BufRead as _, Read as _};
use std::sync::Arc;

use connector::{Data, Kind, Schema, Value};

use crate::records::{RECORD_BYTES_MAX, Records, reason};
use crate::text::Text;

pub(crate) struct Lines {
    text: Text,
    line: Vec<u8>,
    schema: Arc<Schema>,
}

impl Lines {
    pub(crate) fn open(text: Text) -> Self {
        Lines { text, line: Vec::new(), schema: Arc::new(Schema::new(Kind::String)) }
    }
}

impl Records for Lines {
    fn next(&mut self) -> Result<Option<Data>, String> {
        self.line.clear();
        self.text.restart();
        let mut limited = (&mut self.text).take(RECORD_BYTES_MAX as u64);
        let count = limited.read_until(b'\n', &mut self.line).map_err(|error| reason(&error))?;
        if count == RECORD_BYTES_MAX && !self.line.ends_with(b"\n") {
            return Err(format!("a line is longer than {RECORD_BYTES_MAX} bytes"));
        }
        if count == 0 {
            return Ok(None);
        }
        let line = self.line.strip_suffix(b"\n").unwrap_or(&self.line);
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let text = std::str::from_utf8(line).map_err(|error| error.to_string())?;
        Ok(Some(Data::new(Arc::clone(&self.schema), Value::text(text))))
    }
}
