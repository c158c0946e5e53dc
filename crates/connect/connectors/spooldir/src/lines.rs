//! Lines of text, which end with LF, CRLF or CR.

use std::io::BufRead as _;
use std::sync::Arc;

use connector::{Data, Kind, Schema, Value};

use crate::records::{RECORD_BYTES_MAX, Records, reason};
use crate::text::Text;

pub(crate) struct Lines {
    text: Text,
    line: Vec<u8>,
    /// Whether the last line has ended with a CR, to which an LF may belong.
    after_cr: bool,
    schema: Arc<Schema>,
}

impl Lines {
    pub(crate) fn open(text: Text) -> Self {
        Lines {
            text,
            line: Vec::new(),
            after_cr: false,
            schema: Arc::new(Schema::new(Kind::String)),
        }
    }
}

impl Records for Lines {
    fn next(&mut self) -> Result<Option<Data>, String> {
        self.line.clear();
        self.text.restart();
        loop {
            let piece = self.text.fill_buf().map_err(|error| reason(&error))?;
            if std::mem::take(&mut self.after_cr) && piece.starts_with(b"\n") {
                self.text.consume(1);
                continue;
            }
            if piece.is_empty() && self.line.is_empty() {
                return Ok(None);
            }
            let end = piece.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            let length = end.unwrap_or(piece.len());
            self.line.extend_from_slice(&piece[..length]);
            self.after_cr = piece.get(length) == Some(&b'\r');
            let is_complete = end.is_some() || piece.is_empty();
            self.text.consume(length + usize::from(end.is_some()));
            if self.line.len() > RECORD_BYTES_MAX {
                return Err(format!("a line is longer than {RECORD_BYTES_MAX} bytes"));
            }
            if is_complete {
                break;
            }
        }
        let text = std::str::from_utf8(&self.line).map_err(|error| error.to_string())?;
        Ok(Some(Data::new(Arc::clone(&self.schema), Value::text(text))))
    }
}
