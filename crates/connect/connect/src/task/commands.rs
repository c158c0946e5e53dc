//! What a running task is told.

use tokio::sync::watch;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Run,
    Pause,
    Stop,
}

/// The last command counts. If whoever gives them is gone, the task stops.
#[derive(Clone, Debug)]
pub(crate) struct Commands(watch::Receiver<Command>);

impl Commands {
    pub(crate) fn new(command: Command) -> (watch::Sender<Command>, Self) {
        let (sender, receiver) = watch::channel(command);
        (sender, Commands(receiver))
    }

    /// Returns the command that holds now.
    pub(crate) fn next(&mut self) -> Command {
        let command = *self.0.borrow_and_update();
        if self.0.has_changed().is_err() { Command::Stop } else { command }
    }

    /// Waits for another command.
    pub(crate) async fn changed(&mut self) -> Command {
        match self.0.changed().await {
            Ok(()) => *self.0.borrow(),
            Err(_) => Command::Stop,
        }
    }
}

/// Waits until the task has to stop.
pub(crate) async fn stopped(commands: &mut Commands) {
    while commands.next() != Command::Stop {
        if commands.changed().await == Command::Stop {
            return;
        }
    }
}
