//! The life of an instance: it prepares topics and group, runs the threads, and cleans up.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use client_core::Str;
use env::{Backoff, Task, TaskError};

use crate::config::GroupProtocol;
use crate::error::Fault;
use crate::global::GlobalThread;
use crate::instance::Instance;
use crate::state::ApplicationState;
use crate::thread::StreamThread;
use crate::{State, StreamsError, group, guarantee, retention, topics};

/// What the threads of a started instance share.
pub(crate) struct Session {
    pub(crate) instance: Arc<Instance>,
    pub(crate) state: Arc<ApplicationState>,
    /// New for each start. Member ids and transactional ids derive from it.
    pub(crate) process_id: Str,
    /// `None` without a group.
    pub(crate) protocol: Option<GroupProtocol>,
}

pub(crate) fn spawn(instance: &Arc<Instance>) {
    let supervisor = instance.env().spawn("streams", Box::pin(supervise(Arc::clone(instance))));
    let instance = Arc::clone(instance);
    drop(instance.env().clone().spawn("streams end", async move {
        join(&instance, supervisor).await;
        instance.lifecycle.finish();
    }));
}

pub(crate) fn fail(instance: &Instance, error: StreamsError) {
    tracing::error!("application {} stops: {error}", instance.id());
    instance.lifecycle.fail(error);
}

async fn join(instance: &Instance, task: Task<()>) {
    if let Err(TaskError::Panicked { message, .. }) = task.await {
        fail(instance, StreamsError::Panicked(message));
    }
}

async fn supervise(instance: Arc<Instance>) {
    let (env, claimer) = (instance.env(), Arc::clone(&instance));
    let claimed = env.blocking(move || claimer.local.claim(claimer.id(), !claimer.has_group()));
    let state = match claimed.await {
        Ok(state) => Arc::new(state),
        Err(error) => return fail(&instance, error),
    };
    match instance.unless_stopping(Box::pin(prepare(&instance, &state))).await {
        Some(Ok(session)) => Box::pin(run_threads(Arc::new(session))).await,
        Some(Err(error)) => fail(&instance, error),
        None => {}
    }
    let is_temporary = !instance.has_group();
    // The last owner closes the database.
    let released = env.blocking(move || if is_temporary { state.delete_all() } else { Ok(()) });
    if let Err(error) = released.await {
        fail(&instance, error);
    }
}

/// Retries while the cluster is unavailable, for at most `default.api.timeout.ms`.
async fn prepare(
    instance: &Arc<Instance>,
    state: &Arc<ApplicationState>,
) -> Result<Session, StreamsError> {
    let env = instance.env();
    let deadline = env.now() + instance.cluster.config().api_timeout;
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
    let process_id = Str::from(format!("{:032x}", u128::from_be_bytes(env.random().uuid())));
    let protocol = loop {
        let topics = async {
            topics::resolve(instance, true).await?;
            retention::check(instance).await
        };
        let guarantee = guarantee::check(instance, &process_id);
        match tokio::try_join!(biased; topics, guarantee, group::prepare(instance, state)) {
            Ok((_, (), protocol)) => break protocol,
            Err(Fault::Transient(error)) if env.now() < deadline => {
                tracing::warn!("application {} cannot start yet: {error}", instance.id());
                instance.lifecycle.set_transient_error(0, Some(error));
                env.sleep(backoff.next(env.random())).await;
            }
            Err(fault) => return Err(fault.into_error()),
        }
    };
    Ok(Session { instance: Arc::clone(instance), state: Arc::clone(state), process_id, protocol })
}

async fn run_threads(session: Arc<Session>) {
    let instance = &*session.instance;
    let env = instance.env();
    let mut threads = Vec::new();
    if !instance.topology.global.is_empty() {
        match instance.unless_stopping(Box::pin(GlobalThread::restore(&session))).await {
            Some(Ok(global)) => threads.push(env.spawn("global thread", Box::pin(global.run()))),
            Some(Err(error)) => return fail(instance, error),
            None => return,
        }
    }
    let note = session.protocol.map(|_| group::instance_note(&session));
    if let Err(error) = write_note(&session, note).await {
        fail(instance, error);
    } else if instance.topology.subtopologies.is_empty() {
        instance.lifecycle.set_running(0, true);
    } else {
        for index in 0..instance.config.threads {
            let work = StreamThread::new(Arc::clone(&session), index).run();
            let thread = env.spawn("stream thread", env.metered(&instance.config.account, work));
            let instance = Arc::clone(&session.instance);
            // The others must stop at once if it panics.
            threads
                .push(env.spawn("stream thread end", async move { join(&instance, thread).await }));
        }
    }
    let chores =
        async { tokio::join!(biased; delete_unused_state(&session), watch_topics(instance)) };
    instance.unless_stopping(Box::pin(chores)).await;
    for thread in threads {
        join(instance, thread).await;
    }
    if instance.lifecycle.control().state == State::PendingShutdown
        && let Err(error) = write_note(&session, session.protocol.map(|_| String::new())).await
    {
        fail(instance, error);
    }
}

async fn write_note(session: &Session, note: Option<String>) -> Result<(), StreamsError> {
    let Some(note) = note else { return Ok(()) };
    let state = Arc::clone(&session.state);
    session.instance.env().blocking(move || state.write_instance(Some(&note))).await
}

/// Looks for added partitions and deleted topics, every `metadata.max.age.ms`.
async fn watch_topics(instance: &Instance) {
    let interval = instance.config.main_consumer().metadata_age_max.max(Duration::from_secs(1));
    loop {
        instance.env().sleep(interval).await;
        if let Err(Fault::Fatal(error)) = topics::resolve(instance, false).await {
            return fail(instance, error);
        }
    }
}

/// Deletes the state of tasks that were elsewhere at two checks, `state.cleanup.delay.ms` apart.
async fn delete_unused_state(session: &Session) {
    let instance = &session.instance;
    let mut unused = BTreeSet::new();
    loop {
        instance.env().sleep(instance.config.cleanup_delay).await;
        if instance.lifecycle.control().state != State::Running {
            continue;
        }
        let (state, owner) = (Arc::clone(&session.state), Arc::clone(instance));
        let before = std::mem::take(&mut unused);
        let swept = instance.env().blocking(move || {
            let mut stored = state.stored_tasks()?;
            // While this is held, no thread can open a task.
            let open = owner.tasks.lock();
            open.keys().for_each(|task| _ = stored.remove(&task.to_string()));
            state.delete_tasks(&|task| stored.contains(task) && before.contains(task))?;
            Ok::<_, StreamsError>(stored)
        });
        match swept.await {
            Ok(stored) => unused = stored,
            Err(error) => tracing::warn!("application {}: {error}", instance.id()),
        }
    }
}
