//! The task of a tunnel: it moves frames between the socket and the channels.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use env::{Env, SocketReader, SocketWriter};

use super::Tunnel;
use super::channel::ChannelEnd;
use super::frame::Decoder;
use super::state::{BATCH_BYTES, State};
use crate::Halves;

/// A tunnel without channels ends after one to two times this long.
const IDLE: Duration = Duration::from_secs(30);

/// Takes the channels that the other side opens.
type Accept<'a> = &'a (dyn Fn(Halves) + Sync);

/// Ends the channels, also when the task is aborted.
struct Running<'a>(&'a Tunnel);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.change(State::end);
    }
}

impl Tunnel {
    /// Runs until the socket is closed or the tunnel is idle. The accepting side has `accept`.
    ///
    /// # Errors
    /// The socket fails, or the other side does not follow the protocol.
    pub async fn run(
        &self,
        env: &Env,
        reader: &mut SocketReader,
        writer: &mut SocketWriter,
        accept: Option<Accept<'_>>,
    ) -> io::Result<()> {
        let _running = Running(self);
        // The opening side ends first, so that no new channel meets a socket that is being closed.
        let idle = if accept.is_some() { 3 * IDLE } else { IDLE };
        tokio::select! {
            biased;
            ended = self.read(reader, accept) => ended,
            ended = self.write(writer) => ended,
            () = self.until_idle(env, idle) => Ok(()),
        }
    }

    async fn until_idle(&self, env: &Env, period: Duration) {
        env.tick(period).await;
        while !self.change(State::retire_if_idle) {
            env.tick(period).await;
        }
    }

    async fn write(&self, writer: &mut SocketWriter) -> io::Result<()> {
        loop {
            let batch = poll_fn(|cx| self.change(|state| state.poll_output(cx))).await;
            let mut pieces: Vec<_> = batch.iter().map(|frame| IoSlice::new(frame)).collect();
            writer.write_all_vectored(&mut pieces).await?;
            if batch.iter().map(|frame| frame.len()).sum::<usize>() >= BATCH_BYTES {
                tokio::task::yield_now().await;
            }
        }
    }

    async fn read(&self, reader: &mut SocketReader, accept: Option<Accept<'_>>) -> io::Result<()> {
        let mut decoder = Decoder::default();
        let mut buffer = BytesMut::new();
        let mut bytes_in_turn = 0;
        loop {
            buffer.reserve(BATCH_BYTES);
            let count = reader.read(&mut buffer).await?;
            if count == 0 {
                return Ok(());
            }
            let used = self.distribute(&mut decoder, &buffer, accept)?;
            buffer.advance(used);
            bytes_in_turn += count;
            if bytes_in_turn >= BATCH_BYTES {
                bytes_in_turn = 0;
                tokio::task::yield_now().await;
            }
        }
    }

    /// Gives the frames in `input` to their channels, and returns the number of bytes used.
    fn distribute(
        &self,
        decoder: &mut Decoder,
        input: &[u8],
        accept: Option<Accept<'_>>,
    ) -> io::Result<usize> {
        let mut rest = input;
        while let Some((id, event)) = decoder.decode(&mut rest)? {
            let is_new = self.change(|state| state.receive(id, event, accept.is_some()))?;
            if let Some(accept) = accept.filter(|_| is_new) {
                accept(env::layered(Box::new(ChannelEnd::new(self.clone(), id))));
            }
        }
        Ok(input.len() - rest.len())
    }
}
