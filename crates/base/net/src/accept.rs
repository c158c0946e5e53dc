//! Accepts connections and assigns each to a data thread.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use env::{Listener, Socket};
use pipe::Halves;

use crate::admission::Refusal;
use crate::connection::Served;
use crate::end::{End, report};
use crate::foreign::{Foreign, answer_http};
use crate::handler::{Connection, Transfers};
use crate::open_connections::{Registration, Shard};
use crate::server::Shared;
use crate::tunnel::serve_tunnel;
use crate::unauthenticated::Slot;

/// The backoff after `accept` fails.
const PAUSE: Duration = Duration::from_millis(100);
/// The maximum number of rejected connections that are held open for their throttle time.
const REFUSED_OPEN_MAX: usize = 1_000;
/// The time that a client has to authenticate.
const LOGIN_MAX: Duration = Duration::from_secs(30);

/// Accepts on one listener of one data thread until it is aborted.
pub(crate) async fn accept(
    shared: Arc<Shared>,
    shard: Arc<Shard>,
    listener: usize,
    socket: Listener,
) {
    loop {
        match socket.accept().await {
            Ok((connection, peer)) => admit(&shared, &shard, listener, connection, peer).await,
            Err(error) => {
                let name = &shared.listeners[listener];
                if let Some(more) = shared.gate.pass(shared.env.clock()) {
                    tracing::error!(listener = %name, more, "cannot accept connections: {error}");
                }
                shared.env.sleep(PAUSE).await;
            }
        }
    }
}

async fn admit(
    shared: &Arc<Shared>,
    shard: &Arc<Shard>,
    listener: usize,
    socket: Socket,
    peer: SocketAddr,
) {
    if shared.admission.is_full(listener)
        && let Some(more) = shared.gate.pass(shared.env.clock())
    {
        tracing::warn!(
            listener = %shared.listeners[listener], more,
            "connection limit reached (max.connections); new connections wait until one closes"
        );
    }
    let arrived = shared.env.now();
    let admitted = shared.admission.admit(listener, peer.ip()).await;
    let waited = shared.env.now().saturating_duration_since(arrived);
    shard.counters[listener].accept_wait_ns.add(u64::try_from(waited.as_nanos()).unwrap_or(0));
    let admitted = match admitted {
        Ok(admitted) => admitted,
        Err(refusal) => {
            shard.counters[listener].connections_refused.add(1);
            return refuse(shared, shard, listener, socket, refusal);
        }
    };
    shared.close_excess();
    let target = shared.least_loaded(shard);
    let registration = Registration::take(&target, shared.next_id(), listener, Some(admitted));
    let (member, shared) = (Arc::clone(&registration.member), Arc::clone(shared));
    let task = if Arc::ptr_eq(&target, shard) {
        target.executor.spawn("connection", run(shared, registration, socket))
    } else {
        let detached = match socket.detach() {
            Ok(detached) => detached,
            Err(error) => {
                return tracing::debug!(%peer, "cannot set up an accepted connection: {error}");
            }
        };
        target.executor.spawn("connection", async move {
            match detached.attach() {
                Ok(socket) => run(shared, registration, socket).await,
                Err(error) => {
                    tracing::debug!(%peer, "cannot set up an accepted connection: {error}")
                }
            }
        })
    };
    member.started(task);
}

fn refuse(shared: &Arc<Shared>, shard: &Shard, listener: usize, socket: Socket, refusal: Refusal) {
    if let Some(more) = shared.gate.pass(shared.env.clock()) {
        let (name, peer) = (&shared.listeners[listener], socket.peer_address());
        match refusal {
            Refusal::TooMany(bound) => tracing::info!(
                listener = %name, %peer, more,
                "closed a connection: its IP address already has {bound} connections \
                 (max.connections.per.ip)"
            ),
            Refusal::TooFast(_) => tracing::info!(
                listener = %name, %peer, more,
                "closed a connection: its IP address exceeded the connection_creation_rate quota"
            ),
        }
    }
    if let Refusal::TooFast(pause) = refusal
        && Arc::strong_count(&shared.refused) <= REFUSED_OPEN_MAX
    {
        let (env, open) = (shared.env.clone(), Arc::clone(&shared.refused));
        shard.executor.spawn("refused connection", async move {
            env.sleep(pause).await;
            drop((socket, open));
        });
    }
}

/// Where a connection comes from.
pub(crate) struct Origin {
    pub(crate) peer: SocketAddr,
    pub(crate) local: Option<SocketAddr>,
    pub(crate) tls: Option<tls::Peer>,
}

async fn run(shared: Arc<Shared>, registration: Registration, socket: Socket) {
    let peer = socket.peer_address();
    let local = socket.local_address().ok();
    let name = Arc::clone(&shared.listeners[registration.member.listener]);
    let (halves, tls) = match &shared.tls[registration.member.listener] {
        None => (socket.split(), None),
        Some(acceptor) => match acceptor.accept(socket) {
            Ok((reader, writer, tls)) => ((reader, writer), Some(tls)),
            Err(error) => {
                return tracing::warn!(listener = %name, %peer, "cannot start TLS: {error}");
            }
        },
    };
    let mut served = begin(&shared, registration, halves, Origin { peer, local, tls });
    let end = match serve(&shared, &mut served).await {
        End::Tunnel => Box::pin(serve_tunnel(&shared, &mut served)).await,
        end => end,
    };
    report(&shared, &served, &end);
    if let End::Foreign(Foreign::Http) = end {
        answer_http(&shared.env, &name, &mut served.reader, &mut served.writer).await;
    }
}

/// Serves a connection that has no socket of its own.
pub(crate) async fn serve_halves(
    shared: Arc<Shared>,
    registration: Registration,
    halves: Halves,
    origin: Origin,
) {
    let mut served = begin(&shared, registration, halves, origin);
    let end = serve(&shared, &mut served).await;
    report(&shared, &served, &end);
}

fn begin(
    shared: &Arc<Shared>,
    registration: Registration,
    halves: Halves,
    Origin { peer, local, tls }: Origin,
) -> Served {
    let listener = Arc::clone(&shared.listeners[registration.member.listener]);
    let context = Arc::new(Connection {
        id: registration.id,
        state: shared.handler.connected(peer, &listener),
        listener,
        peer,
        local,
        tls,
        requests: Arc::clone(&shared.requests),
        deadlines: Arc::clone(&registration.shard.deadlines),
        transfers: Transfers::default(),
        member: Arc::clone(&registration.member),
        is_tunnel: AtomicBool::new(false),
    });
    Served::new(halves, context, Arc::clone(shared), registration)
}

/// Serves a connection until it closes or its client fails to authenticate in time.
async fn serve(shared: &Shared, served: &mut Served) -> End {
    let is_known = |context: &Connection| {
        context.tls.as_ref().is_none_or(tls::Peer::is_known) && shared.handler.is_known(context)
    };
    let context = Arc::clone(&served.context);
    if !is_known(&context) {
        let place = place(shared, served);
        // Only unauthenticated connections have this timer.
        let mut over = Box::pin(shared.env.sleep(LOGIN_MAX));
        tokio::select! {
            biased;
            end = served.serve_until(|| is_known(&context)) => {
                if let Some(end) = end {
                    return end;
                }
            }
            () = &mut over => {
                served.counters().strangers_closed.add(1);
                let seconds = LOGIN_MAX.as_secs();
                return End::ByHandler(format!("not authenticated within {seconds} s"));
            }
        }
        drop(place);
    }
    served.serve().await
}

/// Registers an unauthenticated connection, and closes the oldest one if there are too many.
fn place<'a>(shared: &'a Shared, served: &Served) -> Slot<'a> {
    let member = served.member();
    let max = shared.admission.limits().strangers_max;
    let (place, is_full) = shared.strangers.enter(served.context.id, member, max);
    if is_full {
        served.counters().strangers_closed.add(1);
        if let Some(more) = shared.gate.pass(shared.env.clock()) {
            tracing::warn!(
                more,
                "closed the oldest unauthenticated connection: more than {max} are waiting to \
                 authenticate"
            );
        }
    }
    place
}
