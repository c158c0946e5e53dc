//! The Kubernetes operator: the driver of the controllers in `operator_core`.

mod api;
mod calls;
mod driver;
mod fetched;
mod finalizers;
mod health;
mod lease;
mod options;
mod state;
mod watch;

use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser as _;
use env::Env;
use tokio::signal::unix::{SignalKind, signal};

use crate::api::Api;
use crate::calls::Io;
use crate::driver::Driver;
use crate::lease::Lease;
use crate::options::Options;
use crate::state::Shared;

/// Why the operator ends.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("{0}")]
    Io(#[from] std::io::Error),
    #[error("invalid --log: {0}")]
    LogFilter(#[from] tracing_subscriber::filter::ParseError),
    #[error("cannot listen: {0}")]
    Listen(#[from] env::ListenError),
    #[error("cannot find the API server: {0}")]
    Config(#[from] kube::config::InferConfigError),
    #[error("cannot create a client for the API server: {0}")]
    Client(#[from] kube::Error),
    #[error("cannot remove the finalizers: {0}")]
    Finalizers(String),
    #[error("task \"{0}\" panicked; please report this bug in Ottla")]
    Panicked(String),
}

fn main() -> ExitCode {
    let options = Options::parse();
    let result = options.start_logging().map_err(Error::from).and_then(|()| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(Box::pin(run(options)))
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(options: Options) -> Result<(), Error> {
    let env = Env::current()?;
    // It fails only if a provider is installed already.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let config = kube::Config::infer().await?;
    let settings = options.settings(&config.default_namespace);
    let api = Arc::new(Api::new(&env, kube::Client::try_from(config)?));
    if options.remove_finalizers {
        let removed = finalizers::remove(&api, &options.watch_namespaces).await;
        return removed.map_err(|failure| Error::Finalizers(failure.message));
    }
    let namespace = settings.namespace.clone();
    let lease = Lease::new(&env, &api, &settings.namespace, &options.lease);
    let shared = Arc::new(Shared::new(&env, settings));
    health::serve(&env, options.listen, &shared, &api)?;
    let io = Io::new(&env, &shared);
    let driver = Arc::new(Driver::new(io, Arc::clone(&api), Arc::clone(&shared), &options));
    let work = async {
        loop {
            lease.acquire().await;
            tracing::info!("this operator is the leader");
            // Dropping the driver's future ends all its watches and passes.
            tokio::select! {
                biased;
                () = lease.hold() => {}
                () = driver.run() => {}
            }
            tracing::warn!("could not renew the lease; standing by");
            shared.reset();
        }
    };
    let result = tokio::select! {
        biased;
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
        task = env.task_panicked() => Err(Error::Panicked(task.to_string())),
        never = Box::pin(work) => never,
    };
    lease.release().await;
    if let Err(failure) = finalizers::remove_if_terminating(&api, &namespace).await {
        tracing::warn!("cannot tell whether finalizers remain: {}", failure.message);
    }
    result
}
