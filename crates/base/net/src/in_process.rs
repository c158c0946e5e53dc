//! Accepts the connections of clients in this process. They have no socket, so no limit on the number
//! or rate of connections applies to them.

use std::io;
use std::sync::Arc;

use env::{Env, Executor};
use pipe::Halves;
use pipe::in_process::{self, BriefApis, Caller, Listener};

use crate::accept::{Origin, serve_halves};
use crate::open_connections::{Registration, Shard};
use crate::server::Shared;

pub(crate) struct InProcessListener {
    shared: Arc<Shared>,
    /// The listener's index.
    listener: usize,
    brief: BriefApis,
}

impl InProcessListener {
    pub(crate) fn new(shared: &Arc<Shared>, listener: usize) -> Self {
        let brief = BriefApis::new(|api_key| shared.handler.is_brief(api_key));
        Self { shared: Arc::clone(shared), listener, brief }
    }

    fn shard(&self) -> Arc<Shard> {
        self.shared.least_loaded(&self.shared.shards[0])
    }
}

impl Listener for InProcessListener {
    fn connect(&self, caller: &Caller<'_>) -> io::Result<Option<Halves>> {
        let tls = match (&self.shared.tls[self.listener], caller.tls) {
            (Some(acceptor), Some(client)) => Some(acceptor.identify(client, caller.host)?),
            (None, None) => None,
            _ => return Ok(None),
        };
        let origin = Origin { peer: caller.source_address(), local: Some(caller.address), tls };
        let shard = self.shard();
        let registration = Registration::take(&shard, self.shared.next_id(), self.listener, None);
        let member = Arc::clone(&registration.member);
        let serve = |halves| serve_halves(Arc::clone(&self.shared), registration, halves, origin);
        let (client, serving) = in_process::open(caller.env, &shard.executor, self.brief, serve);
        member.started(shard.executor.spawn("in-process connection", serving));
        Ok(Some(client))
    }

    fn data_thread(&self) -> (Executor, Env) {
        (self.shard().executor.clone(), self.shared.env.clone())
    }
}
