//! The output of tools: standard output and standard error.

use std::io::{self, Write};

/// The two outputs of a tool.
pub struct Terminal {
    out: Box<dyn Write + Send>,
    err: Box<dyn Write + Send>,
}

impl Terminal {
    /// Uses the outputs of the process. Standard output is written when a tool pauses, not line by
    /// line.
    pub fn process() -> Self {
        Self {
            out: Box::new(io::BufWriter::with_capacity(64 << 10, io::stdout())),
            err: Box::new(io::stderr()),
        }
    }

    pub fn new(out: Box<dyn Write + Send>, err: Box<dyn Write + Send>) -> Self {
        Self { out, err }
    }

    /// Prints a line to standard output.
    ///
    /// # Errors
    /// The output is closed.
    pub fn print(&mut self, line: impl AsRef<str>) -> io::Result<()> {
        self.out.write_all(line.as_ref().as_bytes())?;
        self.out.write_all(b"\n")
    }

    /// Returns standard output for writing bytes.
    pub fn out(&mut self) -> &mut dyn Write {
        &mut *self.out
    }

    /// Writes the buffered output.
    ///
    /// # Errors
    /// The output is closed.
    pub fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }

    /// Prints a line to standard error. Ignores errors, since they could not be reported.
    pub fn print_error(&mut self, line: impl AsRef<str>) {
        let _ = self.out.flush();
        let _ = writeln!(self.err, "{}", line.as_ref());
        let _ = self.err.flush();
    }
}

/// The recorded output of a tool in a test.
#[cfg(test)]
#[derive(Clone, Default)]
pub(crate) struct RecordedOutput(std::sync::Arc<std::sync::Mutex<Vec<u8>>>);

#[cfg(test)]
impl RecordedOutput {
    pub(crate) fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

#[cfg(test)]
impl Write for RecordedOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
impl Terminal {
    /// Creates a terminal that records its output.
    pub(crate) fn recording() -> (Self, RecordedOutput) {
        let heard = RecordedOutput::default();
        (Self { out: Box::new(heard.clone()), err: Box::new(io::sink()) }, heard)
    }
}
