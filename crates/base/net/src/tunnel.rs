//! Serves a connection that has become a tunnel. Each channel is a new connection of the same listener,
//! with the address and certificate of the socket. It has to log in by itself, and no limit on the
//! number or rate of connections applies to it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use pipe::Halves;
use pipe::tunnel::Tunnel;

use crate::accept::{Origin, serve_halves};
use crate::connection::Served;
use crate::end::End;
use crate::open_connections::Registration;
use crate::server::Shared;

pub(crate) async fn serve_tunnel(shared: &Arc<Shared>, served: &mut Served) -> End {
    // This exempts it from the idle timeout. A tunnel ends by itself when it has no channels.
    served.member().is_polled.store(true, Ordering::Relaxed);
    let listener = served.member().listener;
    let context = Arc::clone(&served.context);
    let accept = |halves: Halves| {
        let origin = Origin { peer: context.peer, local: context.local, tls: context.tls.clone() };
        let shard = shared.least_loaded(&shared.shards[0]);
        let registration = Registration::take(&shard, shared.next_id(), listener, None);
        let member = Arc::clone(&registration.member);
        let serving = serve_halves(Arc::clone(shared), registration, halves, origin);
        member.started(shard.executor.spawn("channel", serving));
    };
    let tunnel = Tunnel::default();
    match tunnel.run(&shared.env, &mut served.reader, &mut served.writer, Some(&accept)).await {
        Ok(()) => End::ByPeer,
        Err(error) => End::Io(error),
    }
}
