//! Sends responses: memory with `sendmsg`, file ranges with `sendfile`.

use std::any::Any;
use std::io::IoSlice;
use std::net::TcpStream;
use std::sync::Arc;

use rustix::net::{SendAncillaryBuffer, SendFlags, sendmsg};
use wire::{ApiKey, Encode, FileRange, Piece, response_frame};

use super::storage::LogFile;
use crate::Result;
use crate::connection::slices;

/// The kernel's limit on slices per call (`IOV_MAX`).
const SLICES_MAX: usize = 1024;

/// Answers one request, from any thread.
pub(super) struct Responder {
    pub(super) stream: Arc<TcpStream>,
    pub(super) api: ApiKey,
    pub(super) version: i16,
    pub(super) correlation_id: i32,
}

impl Responder {
    pub(super) fn send(&self, response: &impl Encode) -> Result<()> {
        let frame = response_frame(self.api, self.version, self.correlation_id, response)?;
        let mut rest = &frame.pieces[..];
        while let Some(first) = rest.first() {
            if let Piece::File(range) = first {
                self.send_file(range)?;
                rest = &rest[1..];
                continue;
            }
            let mut slices = slices(&rest[..rest.len().min(SLICES_MAX)]);
            rest = &rest[slices.len()..];
            let flags = if rest.is_empty() { SendFlags::empty() } else { SendFlags::MORE };
            let mut unsent = &mut slices[..];
            while !unsent.is_empty() {
                let sent =
                    sendmsg(&*self.stream, unsent, &mut SendAncillaryBuffer::default(), flags)?;
                IoSlice::advance_slices(&mut unsent, sent);
            }
        }
        Ok(())
    }

    fn send_file(&self, range: &FileRange) -> Result<()> {
        let source: &dyn Any = &*range.source;
        let LogFile(file) = source.downcast_ref().ok_or("the range is not in a log file")?;
        let (mut offset, end) = (range.offset, range.offset + range.len);
        while offset < end {
            let count = usize::try_from(end - offset)?;
            if rustix::fs::sendfile(&*self.stream, file, Some(&mut offset), count)? == 0 {
                return Err("the log file ends before the range".into());
            }
        }
        Ok(())
    }
}
