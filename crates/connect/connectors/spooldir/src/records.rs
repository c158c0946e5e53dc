//! What all formats of files have in common.

use std::io;
use std::sync::Arc;

use connector::{Data, Refused};
use env::File;

use crate::config::{Config, Format};
use crate::csv::Csv;
use crate::json::Json;
use crate::lines::Lines;
use crate::text::Text;
use crate::xml::Xml;

/// A longer record is refused.
pub(crate) const RECORD_BYTES_MAX: usize = 16 << 20;

/// The records of a file.
pub(crate) trait Records: Send {
    /// Returns the next one; `None` at the end. After an error the file is not read on.
    fn next(&mut self) -> Result<Option<Data>, String>;

    /// Finds the faults that [`Records::next`] would, and returns false at the end.
    fn check_next(&mut self) -> Result<bool, Refused> {
        Ok(self.next().map_err(Refused)?.is_some())
    }
}

/// Opens a file as the settings say.
pub(crate) fn open(file: File, config: &Arc<Config>) -> Result<Box<dyn Records>, String> {
    let text = Text::new(file, config).map_err(|error| reason(&error))?;
    Ok(match config.format {
        Format::Csv => Box::new(Csv::open(text, config)?),
        Format::Json => Box::new(Json::open(text, config, true)),
        Format::JsonTexts => Box::new(Json::open(text, config, false)),
        Format::Lines => Box::new(Lines::open(text)),
        Format::Xml => Box::new(Xml::open(text, config)),
    })
}

/// The text of an error; what libraries put around it says nothing to people.
pub(crate) fn reason(error: &io::Error) -> String {
    error.to_string()
}
