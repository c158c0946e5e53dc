//! The errors that stop a node, whether it is still starting or already serves.

use env::Env;
use tokio::sync::{Mutex, mpsc};

use crate::data_dirs::DataDirs;
use crate::error::StartError;

/// Lets a task of the node report an error that stops the node.
#[derive(Clone, Debug)]
pub(crate) struct Reporter(mpsc::Sender<StartError>);

impl Reporter {
    pub(crate) fn report(&self, error: StartError) {
        // Only the first error is needed.
        _ = self.0.try_send(error);
    }
}

pub(crate) struct Failures {
    env: Env,
    dirs: DataDirs,
    reporter: Reporter,
    reported: Mutex<mpsc::Receiver<StartError>>,
}

impl Failures {
    pub(crate) fn new(env: &Env, dirs: DataDirs) -> Self {
        let (sender, reported) = mpsc::channel(1);
        Self { env: env.clone(), dirs, reporter: Reporter(sender), reported: Mutex::new(reported) }
    }

    pub(crate) fn reporter(&self) -> Reporter {
        self.reporter.clone()
    }

    /// Waits until the node cannot continue: without its metadata or any log directory it can do
    /// nothing, and after a panic its shared state may be inconsistent.
    pub(crate) async fn first(&self) -> StartError {
        tokio::select! {
            biased;
            task = self.env.task_panicked() => StartError::Failed(format!(
                "task \"{task}\" panicked; please report this bug in Ottla"
            )),
            reason = self.dirs.all_failed() => StartError::Failed(reason),
            Some(error) = async { self.reported.lock().await.recv().await } => error,
        }
    }
}
