//! Blocking connections that carry Kafka's frames.

use std::collections::VecDeque;
use std::io::{self, BufReader, IoSlice, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use wire::{ApiKey, ApiRequest, Message, Piece, Reader, ResponseHeader, Str, request_frame};

use crate::Result;

const TIMEOUT: Duration = Duration::from_secs(60);
/// A frame of this size takes one system call; most of a larger one bypasses the buffer.
const READ_BUFFER: usize = 4096;

/// The version of each API in use: what the Java client 4.3 sends for Produce and Fetch.
fn version(api: ApiKey) -> i16 {
    match api {
        ApiKey::Produce => 13,
        ApiKey::Fetch => 18,
        ApiKey::Metadata => 12,
        _ => 5,
    }
}

/// Reads frames, into the memory of earlier ones that nobody refers to any more.
pub(crate) struct Frames {
    input: BufReader<TcpStream>,
    earlier: VecDeque<Bytes>,
}

impl Frames {
    pub(crate) fn new(stream: TcpStream) -> Self {
        Self { input: BufReader::with_capacity(READ_BUFFER, stream), earlier: VecDeque::new() }
    }

    pub(crate) fn read(&mut self) -> io::Result<Reader> {
        let mut prefix = [0; 4];
        self.input.read_exact(&mut prefix)?;
        let length = usize::try_from(i32::from_be_bytes(prefix)).map_err(io::Error::other)?;
        let free = self.earlier.pop_front_if(|oldest| oldest.is_unique());
        let mut buffer = free.map(BytesMut::from).unwrap_or_default();
        // It never shrinks, so it is zeroed once.
        buffer.resize(length.max(buffer.len()), 0);
        self.input.read_exact(&mut buffer[..length])?;
        let buffer = buffer.freeze();
        let frame = buffer.slice(..length);
        self.earlier.push_back(buffer);
        Ok(Reader::new(frame))
    }
}

/// The pieces of a frame that are in memory, up to the first that is not.
pub(crate) fn slices(pieces: &[Piece]) -> Vec<IoSlice<'_>> {
    let in_memory = pieces.iter().map_while(|piece| match piece {
        Piece::Bytes(bytes) => Some(IoSlice::new(bytes)),
        Piece::File(_) => None,
    });
    in_memory.collect()
}

/// A client's connection.
pub(crate) struct Connection {
    output: TcpStream,
    frames: Frames,
}

impl Connection {
    pub(crate) fn open(address: &str) -> Result<Self> {
        let output = TcpStream::connect(address)?;
        output.set_nodelay(true)?;
        output.set_read_timeout(Some(TIMEOUT))?;
        Ok(Self { frames: Frames::new(output.try_clone()?), output })
    }

    pub(crate) fn send<R: ApiRequest>(&mut self, request: &R) -> Result<()> {
        let frame = request_frame(R::API, version(R::API), 0, Some(Str::from("load")), request)?;
        let mut slices = slices(&frame.pieces);
        let mut rest = &mut slices[..];
        while !rest.is_empty() {
            let written = self.output.write_vectored(rest)?;
            IoSlice::advance_slices(&mut rest, written);
        }
        Ok(())
    }

    pub(crate) fn receive<R: ApiRequest>(&mut self) -> Result<R::Response> {
        let (mut frame, version) = (self.frames.read()?, version(R::API));
        ResponseHeader::decode(&mut frame, R::API.response_header_version(version))?;
        Ok(Message::decode(&mut frame, version)?)
    }

    pub(crate) fn call<R: ApiRequest>(&mut self, request: &R) -> Result<R::Response> {
        self.send(request)?;
        self.receive::<R>()
    }
}

pub(crate) fn check(api: ApiKey, error_code: i16) -> Result<()> {
    match error_code {
        0 => Ok(()),
        code => Err(format!("{api} failed with error code {code}").into()),
    }
}

/// Repeats a step that fails until a new cluster or topic is ready.
pub(crate) fn retry<T>(mut step: impl FnMut() -> Result<T>) -> Result<T> {
    const PAUSE: Duration = Duration::from_millis(10);
    let deadline = std::time::Instant::now() + TIMEOUT;
    loop {
        match step() {
            Err(_) if std::time::Instant::now() < deadline => std::thread::sleep(PAUSE),
            result => return result,
        }
    }
}
