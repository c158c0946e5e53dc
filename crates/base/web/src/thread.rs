//! A thread for a server that most nodes never use.

use std::sync::OnceLock;

use env::Env;

/// A [separate](Env::separate) thread that starts with its first use.
#[derive(Debug)]
pub struct LazyThread {
    parent: Env,
    name: &'static str,
    own: OnceLock<Env>,
}

impl LazyThread {
    pub fn new(parent: &Env, name: &'static str) -> Self {
        Self { parent: parent.clone(), name, own: OnceLock::new() }
    }

    /// Returns the thread's environment, or the parent's if no thread can be started.
    pub fn env(&self) -> &Env {
        self.own.get_or_init(|| {
            self.parent.separate(self.name).unwrap_or_else(|error| {
                tracing::warn!("cannot start thread {}: {error}", self.name);
                self.parent.clone()
            })
        })
    }
}
