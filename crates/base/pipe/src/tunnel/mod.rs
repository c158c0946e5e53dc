//! Many connections in one socket.
//!
//! A connection in a tunnel is a *channel*: a stream of bytes in each direction. The side that has
//! opened the socket opens the channels. A sender may have only as many bytes on their way as the
//! receiver has granted as *credit*. So the tunnel can always be read, and a channel whose reader
//! waits delays no other. A channel has little queued for the socket at a time, so a large response
//! does not hold up small ones either.
//!
//! One task, [`Tunnel::run`], reads and writes the socket. All channels end with it.

mod channel;
mod frame;
mod pump;
mod state;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use self::channel::ChannelEnd;
pub use self::frame::check_stream;
use self::state::State;
use crate::Halves;

/// One side of a tunnel. Clones are the same tunnel.
#[derive(Clone, Debug, Default)]
pub struct Tunnel(Arc<Mutex<State>>);

impl Tunnel {
    /// Opens a channel, and waits until the other side has accepted it.
    ///
    /// # Errors
    /// The tunnel has ended, or has too many channels. It opens no further ones.
    pub async fn open(&self) -> io::Result<Halves> {
        let id = self.change(State::open).ok_or(io::ErrorKind::BrokenPipe)?;
        let end = ChannelEnd::new(self.clone(), id);
        poll_fn(|cx| end.poll_room(cx)).await.inspect_err(|_| self.retire())?;
        Ok(env::layered(Box::new(end)))
    }

    /// Whether [`open`](Self::open) can succeed.
    #[must_use]
    pub fn takes_channels(&self) -> bool {
        self.0.lock().takes_channels()
    }

    /// Opens no further channels. The tunnel ends when its last one has closed.
    pub fn retire(&self) {
        self.0.lock().retire();
    }

    /// Changes the state, and wakes the tasks that this concerns once it is unlocked.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.0.lock();
        let result = change(&mut state);
        let woken = state.take_woken();
        drop(state);
        woken.into_iter().for_each(std::task::Waker::wake);
        result
    }
}
